"""Tests `zetcd.client` authentication against zetcd, over both the native protocol and the etcd API."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.integration.cluster import Cluster, Node, wait_until
from tests.integration.signals import stopped
from zetcd.client import Client, LeaseSession, prefix_end
from zetcd.errors import AuthFailed, InvalidAuthToken, PermissionDenied, UserEmpty, ZetcdError
from zetcd.messages.auth import PermissionType

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

MINE = b"/r/"
TIMEOUT_SECONDS = 30


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """Yield a member on which the user ``al`` has access to the prefix ``/r/``."""
    # A test suspends the password actor, which the supervisor must not replace.
    extra = "bcrypt-cost = 4\n[supervisor]\nsilent-seconds-max = 60\n"
    with Cluster(tmp_path_factory.mktemp("users"), size=1, extra=extra) as cluster:
        (node,) = cluster.nodes
        with as_root(node.endpoint) as root:
            root.user_add("root", "pw")
            root.user_add("al", "secret")
            root.role_add("r")
            root.role_grant_permission("r", PermissionType.READWRITE, MINE, prefix_end(MINE))
            root.user_grant_role("root", "root")
            root.user_grant_role("al", "r")
            root.auth_enable()
        yield node


@pytest.fixture(params=["etcd", "native"])
def url(node: Node, request: pytest.FixtureRequest) -> str:
    return node.endpoint if request.param == "native" else f"http://127.0.0.1:{node.client_port}"


def as_root(url: str) -> Client:
    return Client(url, user="root", password="pw", timeout=TIMEOUT_SECONDS)


def as_al(url: str) -> Client:
    return Client(url, user="al", password="secret", timeout=TIMEOUT_SECONDS)


def forget_tokens(url: str) -> None:
    """Invalidate all tokens."""
    with as_root(url) as root:
        root.auth_disable()
        root.auth_enable()


def test_nobody_may_do_nothing_until_he_logs_in(url: str) -> None:
    with Client(url, timeout=TIMEOUT_SECONDS) as client:
        with pytest.raises(UserEmpty):
            client.put(b"/r/1")
        with pytest.raises(UserEmpty):
            client.watch_prefix(MINE)
        with pytest.raises(AuthFailed):
            client.authenticate("al", "wrong")
        token = client.authenticate("al", "secret").token
        client.put(b"/r/1")
        with pytest.raises(PermissionDenied):
            client.get(b"/s")
        with Client(url, token=token, timeout=TIMEOUT_SECONDS) as other:
            assert other.get(b"/r/1").kvs
            forget_tokens(url)
            with pytest.raises(InvalidAuthToken):
                other.get(b"/r/1")


def test_a_user_with_an_empty_password_logs_in_only_after_getting_another(url: str) -> None:
    with as_root(url) as root, Client(url, timeout=TIMEOUT_SECONDS) as client:
        root.user_add("bo", "")
        with pytest.raises(AuthFailed):
            client.authenticate("bo", "")
        root.user_change_password("bo", "later")
        assert client.authenticate("bo", "later").token
        root.user_delete("bo")


def test_a_client_with_a_password_stays_logged_in(url: str) -> None:
    with as_al(url) as al:
        al.put(b"/r/1", b"1")
        lease = al.lease_grant(60).id
        al.put(b"/r/lease", lease=lease)
        forget_tokens(url)
        al.put(b"/r/1", b"2")
        assert al.keep_alive_once(lease).ttl == 60
        watch = al.watch_prefix(MINE)
        with as_root(url) as root:
            root.put(b"/r/1", b"3")
        response = watch.next(TIMEOUT_SECONDS)
        assert response is not None
        assert response.events[0].kv.value == b"3"
        with pytest.raises(PermissionDenied):
            al.watch(b"/s")


def expect_renewal(session: LeaseSession) -> None:
    expiry = session._clock._expiry
    wait_until(lambda: session.is_lost or session._clock._expiry > expiry, "a renewal")
    assert not session.is_lost


def test_renewals_do_not_wait_for_another_login(node: Node, url: str) -> None:
    """A login can take longer than a lease lasts, for example while many clients start."""
    password_actor = node.actors()["password-0"]
    with as_al(url) as al, LeaseSession(al, 15) as session, stopped(password_actor):
        expect_renewal(session)


def test_renewals_replace_an_invalid_token(url: str) -> None:
    with as_al(url) as al, LeaseSession(al, 15) as session:
        forget_tokens(url)
        expect_renewal(session)


def test_a_watch_ends_with_the_right_to_read(url: str) -> None:
    with as_root(url) as root, as_al(url) as al:
        root.role_grant_permission("r", PermissionType.READ, b"/t")
        watch = al.watch(b"/t")
        root.role_revoke_permission("r", b"/t")
        root.put(b"/t")
        refused: list[ZetcdError] = []

        def has_ended() -> bool:
            try:
                response = watch.next(0.1)
            except ZetcdError as error:
                refused.append(error)
                return True
            assert response is None or not response.events
            return False

        wait_until(has_ended, "the watch ends")
        assert isinstance(refused[0], PermissionDenied)
