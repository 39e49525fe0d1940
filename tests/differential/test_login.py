"""Checks that `zetcd.client` logs in to a real etcd automatically, and again if its token is invalid."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path

import pytest

from bench.peers.build import BuildUnavailable, build_program
from tests.differential.servers import started_etcd
from tests.integration.snapshot_files import make_member
from tests.ports import free_ports
from zetcd.client import AsyncClient, Client, prefix_end
from zetcd.errors import AuthFailed, InvalidAuthToken, PermissionDenied, UserEmpty
from zetcd.messages.auth import PermissionType

# Building etcd for the first time takes minutes.
pytestmark = [pytest.mark.integration, pytest.mark.timeout(2400)]


@pytest.fixture
def url(tmp_path: Path) -> Iterator[str]:
    """Yield the URL of an etcd in which the user ``al`` has access to the prefix ``/r/``."""
    try:
        build_program("etcd")
    except BuildUnavailable as error:
        pytest.skip(f"no etcd: {error}")
    with started_etcd(tmp_path) as target:
        url = f"http://{target}"
        with Client(url, user="root", password="pw", timeout=30) as root:
            root.user_add("root", "pw")
            root.user_add("al", "secret")
            root.user_add("cn", no_password=True)
            root.role_add("root")
            root.role_add("r")
            end = prefix_end(b"/r/")
            root.role_grant_permission("r", PermissionType.READWRITE, b"/r/", end)
            root.user_grant_role("root", "root")
            root.user_grant_role("al", "r")
            root.auth_enable()
        yield url


def forget_tokens(url: str) -> None:
    """Invalidate all tokens."""
    with Client(url, user="root", password="pw", timeout=30) as root:
        root.auth_disable()
        root.auth_enable()


def test_a_client_with_a_password_stays_logged_in(url: str) -> None:
    with Client(url, user="al", password="secret", timeout=30) as al:
        al.put(b"/r/1", b"1")
        watch = al.watch_prefix(b"/r/")
        forget_tokens(url)
        al.put(b"/r/1", b"2")
        again = al.watch_prefix(b"/r/", start_revision=watch.created_revision + 1)
        response = again.next(30)
        assert response is not None
        assert response.events[0].kv.value == b"2"
        with pytest.raises(PermissionDenied):
            al.get(b"/s")
        with pytest.raises(PermissionDenied):
            al.watch(b"/s")


def test_a_token_serves_others_until_it_is_void(url: str) -> None:
    with Client(url, timeout=30) as client:
        with pytest.raises(UserEmpty):
            client.get(b"/r/1")
        with pytest.raises(AuthFailed):
            client.authenticate("al", "wrong")
        token = client.authenticate("al", "secret").token
        client.put(b"/r/1", b"1")
        with Client(url, token=token, timeout=30) as other:
            assert other.get(b"/r/1").kvs
            forget_tokens(url)
            with pytest.raises(InvalidAuthToken):
                other.get(b"/r/1")
        assert client.get(b"/r/1").kvs


def test_many_tasks_log_in_once(url: str) -> None:
    async def run() -> None:
        async with AsyncClient(url, user="al", password="secret", timeout=30) as al:
            await al.put(b"/r/1")
            await asyncio.to_thread(forget_tokens, url)
            await asyncio.gather(*(al.put(b"/r/%d" % number) for number in range(200)))
            assert (await al.get_prefix(b"/r/", count_only=True)).count == 200

    asyncio.run(run())


def test_what_is_asked_about_users_and_roles(url: str) -> None:
    with Client(url, user="root", password="pw", timeout=30) as root:
        assert root.auth_status().is_enabled
        assert root.user_list().users == ("al", "cn", "root")
        assert root.user_get("al").roles == ("r",)
        assert root.role_list().roles == ("r", "root")
        (permission,) = root.role_get("r").permissions
        assert (permission.type, permission.key) == (PermissionType.READWRITE, b"/r/")
        root.role_revoke_permission("r", b"/r/", b"/r0")
        assert root.role_get("r").permissions == ()
        root.user_change_password("al", "other")
        root.user_revoke_role("al", "r")
        root.role_delete("r")
        root.user_delete("al")
        assert root.user_list().users == ("cn", "root")


def test_a_client_with_a_password_reconnects_after_a_restore(url, tmp_path):
    def restore(node):
        node.client_port, node.peer_port = ports
        make_member(node, "snapshot", "restore", snapshot, program=build_program("etcdutl"))

    snapshot, ports = tmp_path / "snapshot.db", free_ports(2)
    with Client(url, user="root", password="pw", timeout=30) as root:
        root.put(b"/r/1", b"saved")
        with snapshot.open("wb") as file:
            root.save_snapshot(file.write)
    with Client(f"http://127.0.0.1:{ports[0]}", user="al", password="secret", timeout=30) as al:
        with started_etcd(tmp_path / "first", restore):
            # The next token names a log index that the second cluster does not reach.
            for _ in range(50):
                al.put(b"/r/1", b"later")
            al.authenticate("al", "secret")
        with started_etcd(tmp_path / "second", restore):
            assert al.get(b"/r/1").kvs[0].value == b"saved"
