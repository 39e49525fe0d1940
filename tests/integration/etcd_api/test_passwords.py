"""Tests the cost of bcrypt and which requests have to wait for it."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import psutil
import pytest

from tests.integration.cluster import wait_until
from tests.integration.etcd_api.auth_cases import (
    BAD_LOGIN,
    DENIED,
    NOT_LOGGED_IN,
    OK,
    WITHOUT_PASSWORD,
)
from tests.integration.etcd_api.auth_etcdctl import Etcdctl
from tests.integration.etcd_api.auth_scene import (
    MARKS,
    Scene,
    caller,
    case,
    rounds,
    without_login,
)
from tests.integration.etcd_api.auth_ways import (
    Way,
    Who,
)
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = MARKS


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    """Yield a member that uses the default bcrypt cost and does not restart actors that a test suspends."""
    extra = "[supervisor]\nsilent-seconds-max = 3600\npassword-silent-seconds-max = 3600"
    with Scene(tmp_path_factory.mktemp("passwords"), extra=extra, cost=10).running() as scene:
        yield scene


@pytest.fixture
def actor(scene: Scene) -> Iterator[psutil.Process]:
    """Yield the process that runs bcrypt."""
    actor = psutil.Process(scene.node.actor("password-0").pid)
    yield actor
    actor.resume()


@case(48)
def test_every_refused_login_costs_the_same(way: Way, actor: psutil.Process) -> None:
    """Compare CPU time, because it is barely affected by other load on the machine."""
    seconds = dict.fromkeys(("al", "nope", WITHOUT_PASSWORD), 0.0)
    for name in [*seconds] * 5:
        before = sum(actor.cpu_times()[:2])
        assert way.try_login(name, "wrong") == BAD_LOGIN
        seconds[name] += sum(actor.cpu_times()[:2]) - before
    assert max(seconds.values()) < 2 * min(seconds.values()), seconds


@case(52)
def test_only_admins_have_a_password_hashed(way: Way, actor: psutil.Process) -> None:
    al = without_login(way, "al", caller(way, "al").token)
    request = pb.AuthUserAddRequest(name="other", password="x")
    actor.suspend()
    assert way.ask(Who(), "Auth.UserAdd", request) == NOT_LOGGED_IN
    assert way.ask(al, "Auth.UserAdd", request) == DENIED


@case(90)
def test_puts_do_not_wait_for_logins(way: Way, actor: psutil.Process) -> None:
    """The password actor is suspended, so a put that waited for bcrypt would never finish."""
    al = without_login(way, "al", caller(way, "al").token)
    count = len(rounds(10 if isinstance(way, Etcdctl) else 100, 100))

    def log_in() -> None:
        wait_until(lambda: way.try_login("bo", "bo") == OK, "bo logs in")

    with ThreadPoolExecutor(count) as pool:
        actor.suspend()
        logins = [pool.submit(log_in) for _ in range(count)]
        assert {way.put(al, b"foo") for _ in range(10)} == {OK}
        assert not any(each.done() for each in logins)
        actor.resume()
    for each in logins:
        each.result()
