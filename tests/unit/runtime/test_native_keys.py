"""Tests for client authentication and key identification on an encrypted native port, using real sockets."""

from __future__ import annotations

from collections.abc import Iterator, MutableMapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import structlog.testing
import zmq

from tests.unit.runtime.client_frames import receive
from tests.waiting import wait_until
from zetcd.common.keys.curve import KeyOwner, KeyPair, read_pair, write_keys
from zetcd.errors import ConfigError
from zetcd.messages.client import FrameType, pack_frame
from zetcd.runtime.client_socket import ClientFrame, SendResult, ZmqClientSocket
from zetcd.runtime.native_keys import NativeKeys

HELLO = pack_frame(FrameType.HELLO, 0)
PING = pack_frame(FrameType.PING, 0)


class Port:
    """An encrypted native port, along with its keys and client sockets."""

    def __init__(self, directory: Path, *, asks_clients: bool = True) -> None:
        self.directory = directory
        key_file, _ = write_keys(directory, "node1")
        self.clients_file = directory / "clients"
        self.clients_file.write_text("")
        self.pair = read_pair(str(key_file))
        self.keys = NativeKeys(str(key_file), str(self.clients_file) if asks_clients else "")
        self.context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self.clients: list[zmq.Socket[bytes]] = []
        self.socket = ZmqClientSocket(
            self.context, ["tcp://127.0.0.1:0"], frame_bytes_max=1000, keys=self.keys
        )

    def allow(self, name: str) -> KeyPair:
        """Generate a client key pair and add it to the allowed keys."""
        pair = KeyPair.new(name)
        with self.clients_file.open("a") as file:
            file.write(f"curve-public {pair.public.decode()} {name}\n")
        self.keys.reload_if_changed()
        return pair

    def connect(self, pair: KeyPair | None, server: bytes = b"") -> zmq.Socket[bytes]:
        socket = self.context.socket(zmq.DEALER)
        self.clients.append(socket)
        if pair is not None:
            socket.setsockopt(zmq.CURVE_SERVERKEY, server or self.pair.public)
            socket.setsockopt(zmq.CURVE_PUBLICKEY, pair.public)
            socket.setsockopt(zmq.CURVE_SECRETKEY, pair.secret)
        socket.connect(self.socket.endpoints[0])
        socket.send(HELLO)
        return socket


@contextmanager
def opened(directory: Path, *, asks_clients: bool = True) -> Iterator[Port]:
    port = Port(directory, asks_clients=asks_clients)
    try:
        yield port
    finally:
        port.socket.close()
        for client in port.clients:
            client.close(0)
        port.context.term()


def test_a_session_begins_with_the_name_of_its_user(tmp_path: Path) -> None:
    with opened(tmp_path) as port:
        # A name may be non-ASCII or empty.
        pairs = {name: port.allow(name) for name in ("älice", "")}
        for name, pair in pairs.items():
            port.connect(pair).send(PING)
            hello, ping = receive(port.socket, 2)
            assert (hello.frame, hello.owner) == (HELLO, KeyOwner(pair.public, name))
            assert (ping.frame, ping.owner) == (PING, None)


def reasons_in(logs: Sequence[MutableMapping[str, Any]]) -> list[str]:
    return [line["error"] for line in logs if line["event"] == "a client was refused"]


def test_keys_that_nobody_knows_are_refused_and_told_once(tmp_path: Path) -> None:
    with opened(tmp_path) as port, structlog.testing.capture_logs() as logs:
        known = port.allow("alice")
        strangers = [KeyPair.new() for _ in range(3)]
        for stranger in strangers:
            port.connect(stranger)
        port.connect(None)
        port.connect(known, server=strangers[0].public)
        port.connect(known)
        assert [each.owner for each in receive(port.socket)] == [KeyOwner(known.public, "alice")]
        assert port.socket.receive(10) == []
        wait_until(lambda: port.socket.receive(10) or len(set(reasons_in(logs))) >= 2)
    reasons = reasons_in(logs)
    assert len(reasons) == len(set(reasons))
    assert {
        "the client's key is not listed in native-client-keys-file",
        "the client has the wrong public key for this member",
    } <= {*reasons}
    told = {line["public_key"] for line in logs if "public_key" in line}
    assert told <= {each.public.decode() for each in strangers}
    assert not any(each.secret.decode() in str(logs) for each in (*strangers, known, port.pair))


def test_without_a_file_of_clients_everybody_may_connect_and_is_nobody(tmp_path: Path) -> None:
    with opened(tmp_path, asks_clients=False) as port:
        pair = KeyPair.new("alice")
        port.connect(pair)
        assert [each.owner for each in receive(port.socket)] == [KeyOwner(pair.public, "")]


def test_files_are_followed_and_damage_changes_nothing(tmp_path: Path) -> None:
    with opened(tmp_path) as port:
        keys, alice = port.keys, port.allow("alice")
        assert keys.user_of(alice.public) == "alice"
        port.clients_file.write_text("curve-public half")
        with structlog.testing.capture_logs() as logs:
            keys.reload_if_changed()
        assert keys.user_of(alice.public) == "alice"
        assert "clients: line 1 is not" in logs[0]["error"]
        port.clients_file.write_text("")
        keys.reload_if_changed()
        assert keys.user_of(alice.public) == "alice"
        assert keys.take_revoked() == set()
        keys.reload_if_changed()
        assert keys.user_of(alice.public) is None
        assert keys.take_revoked() == {alice.public}
        assert keys.take_revoked() == set()


def test_a_file_that_is_read_while_it_is_rewritten_withdraws_only_the_removed_key(tmp_path):
    with opened(tmp_path) as port:
        alice, bob = port.allow("alice"), port.allow("bob")
        with port.clients_file.open("w") as file:
            port.keys.reload_if_changed()
            assert port.keys.user_of(bob.public) == "bob"
            file.write(f"curve-public {bob.public.decode()} bob\n")
        port.keys.reload_if_changed()
        assert port.keys.take_revoked() == {alice.public}


def test_a_rewrite_that_leaves_the_file_invalid_withdraws_no_key(tmp_path):
    with opened(tmp_path) as port:
        alice = port.allow("alice")
        with port.clients_file.open("w") as file:
            port.keys.reload_if_changed()
            file.write("not a key\n")
        port.keys.reload_if_changed()
        port.keys.reload_if_changed()
        assert port.keys.take_revoked() == set()
        assert port.keys.user_of(alice.public) == "alice"


def test_a_key_that_is_withdrawn_after_the_handshake_opens_no_session(tmp_path: Path) -> None:
    with opened(tmp_path) as port:
        alice, bob = port.allow("alice"), port.allow("bob")
        client = port.connect(alice)
        receive(port.socket)
        port.clients_file.write_text(f"curve-public {bob.public.decode()} bob\n")
        port.keys.reload_if_changed()
        port.keys.reload_if_changed()
        # A second HELLO starts a new session.
        client.send(HELLO)
        client.send(PING)
        assert [each.frame for each in receive(port.socket)] == [PING]


def test_a_new_key_of_the_member_is_noticed(tmp_path: Path) -> None:
    secret, _ = write_keys(tmp_path, "node1")
    (tmp_path / "new").mkdir()
    newer, _ = write_keys(tmp_path / "new", "node1")
    keys = NativeKeys(str(secret), "")
    texts = {"half": False, secret.read_text() + "\n": False, newer.read_text(): True}
    for text, is_outdated in texts.items():
        secret.write_text(text)
        keys.reload_if_changed()
        assert keys.is_outdated == is_outdated


@pytest.mark.parametrize("setting", ["native-key-file", "native-client-keys-file"])
def test_files_that_cannot_be_used_are_named_with_their_setting(
    tmp_path: Path, setting: str
) -> None:
    secret, _ = write_keys(tmp_path, "node1")
    missing = str(tmp_path / "missing")
    files = (missing, "") if setting == "native-key-file" else (str(secret), missing)
    with pytest.raises(ConfigError) as caught:
        NativeKeys(*files)
    (problem,) = caught.value.problems
    assert (problem.key, problem.value) == (setting, f'"{missing}"')


def test_a_port_that_is_taken_leaves_nothing_open(tmp_path: Path) -> None:
    with opened(tmp_path) as port:
        taken = port.socket.endpoints
        other: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        with pytest.raises(zmq.ZMQError):
            ZmqClientSocket(other, taken, frame_bytes_max=1000, keys=port.keys)
        # This would block if a socket had been left open.
        other.term()


def test_the_routing_id_of_a_closed_connection_serves_no_other_one(tmp_path: Path) -> None:
    def connect(pair: KeyPair, frame: bytes) -> zmq.Socket[bytes]:
        socket = port.context.socket(zmq.DEALER)
        port.clients.append(socket)
        socket.curve_serverkey, socket.curve_publickey = port.pair.public, pair.public
        socket.curve_secretkey, socket.routing_id = pair.secret, b"\0same"
        socket.connect(port.socket.endpoints[0])
        socket.send(frame)
        return socket

    def read() -> list[ClientFrame]:
        frames.extend(port.socket.receive(10))
        return frames

    frames: list[ClientFrame] = []
    with opened(tmp_path) as port:
        first, second = port.allow("first"), port.allow("second")
        owner = connect(first, HELLO)
        wait_until(lambda: bool(read()), "the HELLO arrives")
        assert frames.pop().address == "127.0.0.1"
        owner.close(0)
        wait_until(lambda: not read() and port.socket.has_closed, "the close is noticed")
        other = connect(second, b"a request")
        # The new connection gets its routing id once ZeroMQ has released the old connection, and is ignored from then
        # on.
        for _ in range(50):
            assert read() == []
            assert port.socket.send(b"\0same", b"an event") is SendResult.GONE
            assert not other.poll(10)
        assert port.socket.take_closed() == [b"\0same"]
