"""Tests each client, with and without credentials, against members that require encryption and a login."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from protocol.conformance.driver import Driver
from protocol.conformance.matrix import clients_here
from tests.integration.cluster import Cluster, wait_until
from tests.integration.monitoring import metrics
from tests.integration.signals import stopped
from zetcd.client import Client, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.common.keys.curve import write_keys
from zetcd.messages.auth import PermissionType

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(900),
    pytest.mark.parametrize("language", ["python", *clients_here()]),
]
Ask = Callable[..., dict[str, Any]]


@pytest.fixture(scope="module")
def keys(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("keys")
    for name in ("open", "strict", "alice", "stranger"):
        write_keys(folder, name)
    # List the keys in the opposite order from the members, so that the first key that a client tries is wrong.
    both = (folder / "strict.pub").read_text() + (folder / "open.pub").read_text()
    (folder / "members.pub").write_text(both)
    return folder


@pytest.fixture(scope="module")
def members(keys: Path) -> Iterator[list[str]]:
    """Yield the endpoints of two members, each with its own key.

    The second member only accepts alice's key. The user alice has access to the key range from a to b.
    """
    settings = {
        0: f'native-key-file = "{keys}/open.key"',
        1: f'native-key-file = "{keys}/strict.key"\nnative-client-keys-file = "{keys}/alice.pub"',
    }
    cluster = Cluster(keys, size=2, extra="bcrypt-cost = 4\n", extra_of=settings)
    curve = CurveOptions(server_keys_file=f"{keys}/members.pub", key_file=f"{keys}/alice.key")
    try:
        for node in cluster.nodes:
            node.start()
        with Client(cluster.endpoints[0], timeout=60, options=ClientOptions(curve=curve)) as client:
            client.get(b"health")
            for name in ("root", "alice"):
                client.user_add(name, "sécret")
                client.role_add(name)
                client.user_grant_role(name, name)
            client.role_grant_permission("alice", PermissionType.READWRITE, b"a", b"b")
            client.auth_enable()
        yield cluster.endpoints
    finally:
        cluster.__exit__(None, None, None)


@pytest.fixture
def ask(command: Sequence[str]) -> Iterator[Ask]:
    """Yield a function that sends a command to the driver and returns the response."""

    async def answer(do: str, **arguments: object) -> dict[str, Any]:
        return await asyncio.wait_for(driver.tell(do, **arguments), 120)

    with asyncio.Runner() as runner:
        driver = runner.run(Driver.start(command))
        yield lambda do, **arguments: runner.run(answer(do, **arguments))
        runner.run(driver.stop())


def ok(answer: dict[str, Any]) -> dict[str, Any]:
    assert "ok" in answer, answer["error"]["text"]
    return dict(answer["ok"])


def assert_works_as_alice(ask: Ask, key: str) -> None:
    value = "v" * 300_000
    ok(ask("watch", key=key))
    revision = ok(ask("put", key=key, value=value))["revision"]
    assert ok(ask("get", key=key))["kvs"] == [{"key": key, "value": value}]
    assert ok(ask("events", count=1))["events"][0]["revision"] == revision
    assert int(ok(ask("lock", key=key))["token"]) > int(revision)
    assert "permission denied" in ask("put", key="b", value="1")["error"]["text"]


def test_a_password_or_a_key_names_the_user(
    language: str, ask: Ask, members: list[str], keys: Path
) -> None:
    usual = {"timeout_ms": 30_000, "server_keys_file": f"{keys}/members.pub"}
    ok(ask("open", endpoints=members[:1], user="alice", password="sécret", **usual))
    assert_works_as_alice(ask, f"a/{language}/password")
    ok(ask("open", endpoints=members[1:], key_file=f"{keys}/alice.key", **usual))
    assert_works_as_alice(ask, f"a/{language}/key")
    ok(ask("open", endpoints=members[:1], user="alice", password="wrong", **usual))
    assert "authentication failed" in ask("get", key="a")["error"]["text"]

    # A client that advanced to the next member and the next key together would always try the wrong key.
    login = {"user": "alice", "password": "sécret", "key_file": f"{keys}/alice.key"}
    ok(ask("open", endpoints=members, **login, **usual))
    ok(ask("get", key="a"))


def test_nothing_is_written_with_wrong_keys(ask: Ask, members: list[str], keys: Path) -> None:
    for files in (
        {},
        {"server_keys_file": f"{keys}/stranger.pub", "key_file": f"{keys}/alice.key"},
        {"server_keys_file": f"{keys}/strict.pub", "key_file": f"{keys}/stranger.key"},
    ):
        ok(ask("open", endpoints=members[1:], timeout_ms=500, **files))
        error = ask("put", key="a", value="1")["error"]
        assert error.get("outcome") == "none", error


def test_renewals_do_not_wait_for_another_login(ask: Ask, tmp_path: Path) -> None:
    extra = "bcrypt-cost = 4\n[supervisor]\nsilent-seconds-max = 300\n"
    with Cluster(tmp_path, size=1, extra=extra) as cluster:
        (node,) = cluster.nodes
        with Client(node.endpoint, timeout=60) as client:
            client.user_add("root", "pw")
            client.user_grant_role("root", "root")
            client.auth_enable()
        ok(ask("open", endpoints=[node.endpoint], user="root", password="pw", timeout_ms=30_000))
        ok(ask("get", key="a"))
        with stopped(node.actors()["password-0"]):
            ok(ask("lock", key="a", ttl=12))
            renewed = re.compile(r"^etcd_debugging_lease_renewed_total [1-9]", re.MULTILINE)
            wait_until(lambda: renewed.search(metrics(node)), "a renewal")
        ok(ask("unlock", key="a"))
