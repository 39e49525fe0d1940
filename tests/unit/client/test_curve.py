"""Tests that clients either connect to encrypted native endpoints or fail immediately with a clear error."""

from __future__ import annotations

import asyncio
import socketserver
import threading
from pathlib import Path

import pytest
import zmq

from tests.unit.client.scripted_server import ScriptedServer
from zetcd.client import AsyncClient, Client, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.client.ports import CLEAR, ENCRYPTED, diagnose_endpoints
from zetcd.common.keys.curve import write_keys
from zetcd.errors import InvalidArgument, NotConnected, ZetcdError
from zetcd.runtime.native_keys import NativeKeys

#: A timeout that no test should ever reach.
FOR_EVER = 3600.0


@pytest.fixture
def files(tmp_path: Path) -> Path:
    """Return a directory of key files. The members accept only alice as a client."""
    for name in ("node1", "node2", "alice", "bob"):
        write_keys(tmp_path, name)
    return tmp_path


def server(files: Path, name: str = "node1") -> ScriptedServer:
    return ScriptedServer(keys=NativeKeys(str(files / f"{name}.key"), str(files / "alice.pub")))


def options(files: Path, key: str = "alice", member: str = "node1") -> ClientOptions:
    curve = CurveOptions(
        server_keys_file=str(files / f"{member}.pub") if member else "",
        key_file=str(files / f"{key}.key") if key else "",
    )
    return ClientOptions(timeout=FOR_EVER, curve=curve)


def test_a_client_with_the_right_keys(files: Path) -> None:
    with server(files) as member, Client(member.endpoint, options=options(files)) as client:
        client.put(b"k", b"v")
        assert client.get(b"k").kvs[0].value == b"v"
        assert diagnose_endpoints([member.endpoint], has_keys=True) == {}


@pytest.mark.parametrize(
    ("key", "member", "told"),
    [
        (
            "bob",
            "node1",
            r'bob\.key \(the key option\): add "curve-public .{40} NAME" to the member\'s native-client-',
        ),
        ("", "node1", r"known key.*the key option"),
        ("alice", "node2", r"does not match any key in .*node2\.pub \(cacert\)"),
        (
            "",
            "",
            r"requires encryption: specify a file containing the members' public keys \(cacert\)",
        ),
    ],
)
def test_clients_that_cannot_connect_are_told_why_at_once(
    files: Path, key: str, member: str, told: str
) -> None:
    with server(files) as other, Client(other.endpoint, options=options(files, key, member)) as one:
        for _ in range(2):
            with pytest.raises(NotConnected, match=told) as caught:
                one.put(b"k", b"v")
            assert other.endpoint in str(caught.value)


def test_an_asyncio_client_is_told_too(files: Path) -> None:
    async def put(endpoint: str) -> None:
        async with AsyncClient(endpoint, options=options(files, "bob")) as client:
            await client.put(b"k", b"v")

    with server(files) as member, pytest.raises(NotConnected, match=r"bob\.key"):
        asyncio.run(put(member.endpoint))


def test_keys_at_a_port_that_speaks_clear_text(files: Path) -> None:
    with ScriptedServer() as member, Client(member.endpoint, options=options(files)) as client:
        with pytest.raises(NotConnected, match=r"unencrypted, but keys were specified \(cacert\)"):
            client.put(b"k", b"v")
        assert diagnose_endpoints([member.endpoint], has_keys=True) == {member.endpoint: CLEAR}


def test_keys_are_not_blamed_at_a_proxy_whose_member_is_down(files: Path) -> None:
    with socketserver.TCPServer(("127.0.0.1", 0), socketserver.BaseRequestHandler) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        endpoint = f"tcp://127.0.0.1:{proxy.server_address[1]}"
        try:
            with (
                Client(endpoint, options=options(files)) as client,
                pytest.raises(NotConnected) as caught,
            ):
                client.get(b"k", timeout=2)
        finally:
            proxy.shutdown()
    assert "cacert" not in str(caught.value)


def test_no_keys_at_an_encrypted_port_are_noticed_before_connecting(files: Path) -> None:
    with server(files) as member, ScriptedServer() as other:
        assert diagnose_endpoints([member.endpoint, other.endpoint]) == {member.endpoint: ENCRYPTED}


def test_one_endpoint_that_takes_the_client_is_enough(files: Path) -> None:
    with server(files, "node2") as other, server(files) as member:
        endpoints = f"{other.endpoint},{member.endpoint}"
        with Client(endpoints, options=options(files)) as client:
            client.put(b"k", b"v")
            assert client.endpoint == member.endpoint


def test_members_change_their_keys_one_after_the_other(files: Path) -> None:
    known = files / "members.pub"
    known.write_text((files / "node1.pub").read_text() + (files / "node2.pub").read_text())
    settings = options(files, member="members")
    with server(files) as member, Client(member.endpoint, options=settings) as client:
        client.put(b"k", b"v")
        port = int(member.endpoint.rpartition(":")[2])
        member.stop()
        keys = NativeKeys(str(files / "node2.key"), str(files / "alice.pub"))
        with ScriptedServer(port=port, keys=keys):
            client.put(b"k", b"v")


def test_files_are_read_for_each_connection(files: Path) -> None:
    with (
        server(files, "node2") as member,
        Client(member.endpoint, options=options(files)) as client,
    ):
        with pytest.raises(NotConnected, match=r"does not match any key in .*node1\.pub"):
            client.put(b"k", b"v")
        (files / "node2.pub").replace(files / "node1.pub")
        client.put(b"k", b"v")
        member.stop()
        (files / "node1.pub").unlink()
        # Let the client notice the loss, or the put could be sent on the old connection and have an unknown outcome.
        with pytest.raises(ZetcdError):
            client.get(b"k")
        with pytest.raises(NotConnected, match=r"cacert .*node1\.pub: cannot be read"):
            client.put(b"k", b"v")


def test_a_client_in_clear_needs_no_encryption(monkeypatch: pytest.MonkeyPatch) -> None:
    # ZeroMQ can be built without CURVE support.
    monkeypatch.delattr(zmq, "curve_keypair")
    with ScriptedServer() as member, Client(member.endpoint) as client:
        client.put(b"k", b"v")


def test_files_that_cannot_be_used_are_named_with_their_option(files: Path) -> None:
    public, secret = str(files / "alice.pub"), str(files / "alice.key")
    empty = files / "empty"
    empty.touch()
    for given, told in (
        (CurveOptions(key_file=secret), "key option also requires the cacert"),
        (
            CurveOptions(server_keys_file=public, public_key_file=public),
            "cert option also requires the key",
        ),
        (
            CurveOptions(server_keys_file=public, key_file=public),
            r"key .*alice\.pub: contains only",
        ),
        (
            CurveOptions(server_keys_file=secret),
            r"cacert .*alice\.key: line 2 contains a secret key",
        ),
        (
            CurveOptions(server_keys_file=str(empty)),
            "empty: contains no keys; add the contents of the members' .pub",
        ),
        (
            CurveOptions(
                server_keys_file=public, key_file=secret, public_key_file=str(files / "bob.pub")
            ),
            r"cert .*bob\.pub: does not match key .*alice\.key",
        ),
    ):
        with pytest.raises(InvalidArgument, match=told):
            Client("tcp://127.0.0.1:9", options=ClientOptions(curve=given))


def test_relative_key_files_are_found_after_the_directory_changes(
    files: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(files)
    with server(files) as member, Client(member.endpoint, options=options(Path())) as client:
        monkeypatch.chdir(files.parent)
        client.put(b"k", b"v")
        with Client(options=client.options) as second:
            assert second.get(b"k").kvs[0].value == b"v"
