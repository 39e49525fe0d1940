"""Tests that connect ZeroMQ sockets through two in-process TLS relays."""

from __future__ import annotations

import asyncio
import socket
import tempfile
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

import pytest
import structlog
import uvloop
import zmq
from structlog.testing import capture_logs

from tests import waiting
from tests.certificates import Authority
from tests.peer_security import member_certificate, peer_security, replace_certificate
from tests.ports import free_port
from zetcd.config import Config, parse_config
from zetcd.errors import PortInUse
from zetcd.runtime.peers.names import NameCache
from zetcd.runtime.peers.routes import Channel, Destination, PeerRoutes, inbound_path
from zetcd.runtime.peers.snapshot_socket import ZmqSnapshotFetcher
from zetcd.runtime.peers.times import PeerTimeouts
from zetcd.runtime.peers.tunnel import with_tunnel
from zetcd.runtime.tls.contexts import certificate_policy, client_side
from zetcd.runtime.tls.peer_connector import PeerConnector
from zetcd.runtime.tls.peer_hosts import PROTOCOL, PeerHosts
from zetcd.runtime.tls.relay import PeerRelay

_MS = 20_000


class Member:
    """A fake member with a relay thread and the sockets that the raft and snapshot actors would use."""

    def __init__(
        self, security: str, context: zmq.Context[zmq.Socket[bytes]], host: str = "127.0.0.1"
    ) -> None:
        # A Unix socket path is limited to 107 characters, and pytest's temporary directory alone may be that long.
        self._stack = ExitStack()
        directory = self._stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp"))
        self.url = f"https://127.0.0.1:{free_port()}"
        self.advertised = self.url.replace("127.0.0.1", host)
        urls = f'listen-peer-urls = "{self.url}"\ninitial-advertise-peer-urls = "{self.advertised}"'
        config = parse_config(f"{urls}\n{security}")
        prepared = self._stack.enter_context(with_tunnel(config))
        self.config: Config = replace(prepared, runtime_dir=directory)
        self.routes = PeerRoutes.of(self.config)
        self.relay = PeerRelay(self.config)
        self._loop = uvloop.new_event_loop()
        self._serving: asyncio.Task[None]
        self.raft = self._socket(context, zmq.PULL, Channel.RAFT)
        self.snapshot = self._socket(context, zmq.ROUTER, Channel.SNAPSHOT)
        self._is_listening = threading.Event()
        self._thread = threading.Thread(target=self._serve)
        self._thread.start()
        assert self._is_listening.wait(_MS / 1000)

    def _socket(
        self, context: zmq.Context[zmq.Socket[bytes]], kind: int, channel: Channel
    ) -> zmq.Socket[bytes]:
        found = self._stack.enter_context(context.socket(kind))
        found.setsockopt(zmq.RCVTIMEO, _MS)
        found.setsockopt(zmq.LINGER, 0)
        self.routes.bind(found, self.config.listen_peer_urls, channel)
        return found

    def _serve(self) -> None:
        async def serve() -> None:
            self._serving = asyncio.ensure_future(self.relay.serve())
            self._loop.call_soon(self._is_listening.set)
            await asyncio.wait((self._serving,))
            await self.relay.close()

        self._loop.run_until_complete(serve())
        self._loop.close()

    def close(self) -> None:
        self._loop.call_soon_threadsafe(self._serving.cancel)
        self._thread.join()
        self._stack.close()


@pytest.fixture(name="members")
def make_members(tmp_path: Path) -> Iterator[tuple[Member, Member]]:
    authority = Authority(tmp_path / "authority")
    security = peer_security(authority, member_certificate(authority))
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    members = [Member(security, context) for _ in range(2)]
    yield members[0], members[1]
    for member in members:
        member.close()
    context.term()


def pushing(
    member: Member, to: Member, context: zmq.Context[zmq.Socket[bytes]]
) -> zmq.Socket[bytes]:
    push = context.socket(zmq.PUSH)
    push.setsockopt(zmq.LINGER, 0)
    push.setsockopt(zmq.SNDTIMEO, _MS)
    member.routes.connect(push, (to.url,))
    return push


def test_frames_of_any_size_arrive_in_order(members: tuple[Member, Member]) -> None:
    here, there = members
    frames = [b"a", b"b" * 70_000, b"c" * 5_000_000, b"d"]
    with pushing(here, there, here.raft.context) as push:
        for frame in frames:
            push.send(frame)
        assert [there.raft.recv() for _ in frames] == frames


def test_a_snapshot_has_its_own_connection(members: tuple[Member, Member]) -> None:
    here, there = members
    fetcher = ZmqSnapshotFetcher(here.raft.context, 1 << 20, here.routes)
    try:
        fetcher.connect(there.url)
        fetcher.inbox.send(b"ask")
        receiver, asked = there.snapshot.recv_multipart()
        assert asked == b"ask"
        there.snapshot.send_multipart((receiver, b"x" * 1_000_000))
        assert fetcher.inbox.poll(_MS)
        assert len(fetcher.inbox.recv()) == 1_000_000
        facts = there.relay.facts()
        assert (facts["connections_in"], facts["connections_refused"]) == ("1", "0")
    finally:
        fetcher.destroy()


@pytest.mark.parametrize(
    ("lines", "is_welcome"),
    [
        ((), False),
        (("skip-client-san-verification = true",), True),
        (("skip-client-san-verification = true", "client-crl-file = '{crl}'"), False),
    ],
)
def test_a_certificate_for_clients_is_asked_where_it_comes_from_and_whether_it_is_revoked(
    tmp_path: Path, lines: tuple[str, ...], is_welcome: bool
) -> None:
    authority = Authority(tmp_path / "authority")
    server = member_certificate(authority)
    elsewhere = authority.issue("elsewhere", addresses=("127.0.0.9",))
    crl = authority.revoke(tmp_path / "revoked.pem", elsewhere.serial)
    asking = (
        f'client-cert-file = "{elsewhere.certificate}"',
        f'client-key-file = "{elsewhere.key}"',
    )
    asked = tuple(line.format(crl=crl) for line in lines)
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    here = Member(peer_security(authority, server, *asking), context)
    there = Member(peer_security(authority, server, *asked), context)
    try:
        with pushing(here, there, context) as push:
            push.send(b"a")
            if is_welcome:
                assert there.raft.recv() == b"a"
            else:
                wait_for(there, "connections_refused")
                assert there.relay.facts()["connections_in"] == "0"
    finally:
        here.close()
        there.close()
        context.term()


@pytest.mark.parametrize("change", ["authority removed", "revoked in a damaged file"])
def test_a_peer_that_is_no_longer_trusted_is_disconnected(tmp_path: Path, change: str) -> None:
    old, new = Authority(tmp_path / "old", "old"), Authority(tmp_path / "new", "new")
    own = member_certificate(old)
    kept = new.file.read_bytes()
    for each in (old, new):
        each.file.write_bytes(old.file.read_bytes() + kept)
    lists = old.revoke(tmp_path / "revoked.pem", old.issue("other").serial)
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    here = Member(peer_security(old, own), context)
    there = Member(
        peer_security(new, member_certificate(new), f"client-crl-file = '{lists}'"), context
    )
    try:
        with pushing(here, there, context) as push:
            push.send(b"a")
            assert there.raft.recv() == b"a"
            if change == "authority removed":
                (tmp_path / "next").write_bytes(kept)
                (tmp_path / "next").replace(new.file)
            else:
                added = old.revoke(tmp_path / "next", own.serial)
                added.write_bytes(added.read_bytes() + lists.read_bytes()[:-80])
                added.replace(lists)
            wait_for(there, "connections_refused")
            assert there.relay.facts()["connections_in"] == "0"
    finally:
        here.close()
        there.close()
        context.term()


@pytest.mark.parametrize("was_listed", [False, True], ids=["replaced", "half written"])
def test_peers_of_a_removed_authority_stay_until_the_own_certificate_is_replaced(
    tmp_path: Path, was_listed: bool
) -> None:
    old, new = Authority(tmp_path / "old"), Authority(tmp_path / "new")
    own, file, kept = member_certificate(old, "own"), tmp_path / "next", new.file.read_bytes()
    new.file.write_bytes(kept * was_listed + old.file.read_bytes())
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    # libzmq can abort if the relay closes in the middle of a SOCKS5 request.
    context.setsockopt(zmq.RECONNECT_IVL, -1)
    with (
        context,
        closing(Member(peer_security(old, member_certificate(old)), context)) as here,
        closing(Member(peer_security(new, own), context)) as there,
        pushing(here, there, context) as push,
    ):
        push.send(b"a")
        assert there.raft.recv() == b"a"
        before = there.relay.certificates()
        file.write_bytes(kept)
        file.replace(new.file)
        waiting.wait_until(lambda: there.relay.certificates() != before, "the CA file is read")
        push.send(b"b")
        assert there.raft.recv() == b"b"
        replace_certificate(own, member_certificate(new))
        waiting.wait_until(lambda: there.relay.facts()["connections_in"] == "0", "the peer is cut")


def test_a_member_of_another_authority_is_refused_and_both_say_why(tmp_path: Path) -> None:
    authority = Authority(tmp_path / "authority")
    wrong = member_certificate(Authority(tmp_path / "other", "other"))
    structlog.reset_defaults()
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    with capture_logs() as logs:
        here = Member(peer_security(authority, wrong), context)
        there = Member(peer_security(authority, member_certificate(authority)), context)
        try:
            with pushing(here, there, context) as push, pushing(there, here, context) as back:
                push.send(b"a")
                back.send(b"b")
                with socket.create_connection(("127.0.0.1", port_of(there)), _MS / 1000) as plain:
                    plain.sendall(b"in clear, and no greeting of TLS at all")
                    wait_until_told(logs, *_REFUSALS)
        finally:
            here.close()
            there.close()
            context.term()


_REFUSALS = (
    "tls: failed to verify certificate",
    "tls: first record does not look like a TLS handshake",
    "possibly because it rejected this member's certificate",
    "CERTIFICATE_VERIFY_FAILED",
)


def port_of(member: Member) -> int:
    return int(member.url.rpartition(":")[2])


def wait_until_told(logs, *texts):
    waiting.wait_until(
        lambda: all(any(text in str(each.get("error")) for each in logs) for text in texts),
        f"log lines with {texts}",
    )


def wait_for(member, fact):
    waiting.wait_until(lambda: member.relay.facts()[fact] != "0", f"a count of {fact}")


def test_whoever_does_not_know_the_key_gets_nothing_from_the_tunnel(
    members: tuple[Member, Member],
) -> None:
    here, there = members
    tunnel = here.config.peer_tunnel
    assert tunnel is not None
    port = int(there.url.rpartition(":")[2])
    with socket.create_connection(("127.0.0.1", tunnel.port), 20) as connection:
        connection.sendall(bytes((5, 1, 0)))
        assert connection.recv(2, socket.MSG_WAITALL) == bytes((5, 0))
        name = b"0" * len(tunnel.key) + b".raft.127.0.0.1"
        connection.sendall(bytes((5, 1, 0, 3, len(name))) + name + port.to_bytes(2, "big"))
        answer = connection.recv(100)
        assert answer[:2] == bytes((5, 2))
        assert connection.recv(1) == b""
    assert there.relay.facts()["connections_in"] == "0"


def test_what_is_no_socks_is_ended(members: tuple[Member, Member]) -> None:
    tunnel = members[0].config.peer_tunnel
    assert tunnel is not None
    with socket.create_connection(("127.0.0.1", tunnel.port), 20) as connection:
        connection.sendall(b"GET / HTTP/1.1\r\n\r\n")
        assert connection.recv(1) == b""


def test_a_handshake_that_never_ends_is_ended(members: tuple[Member, Member]) -> None:
    host, port = members[0].url.removeprefix("https://").split(":")
    with socket.create_connection((host, int(port)), 20) as connection:
        assert connection.recv(1) == b""


def test_the_port_may_be_somebody_elses(tmp_path: Path) -> None:
    authority = Authority(tmp_path / "authority")
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        other.listen()
        url = f"https://127.0.0.1:{other.getsockname()[1]}"
        security = peer_security(authority, member_certificate(authority))
        config = parse_config(f'listen-peer-urls = "{url}"\n{security}')
        with with_tunnel(config) as prepared, pytest.raises(PortInUse, match="listen-peer-urls"):
            PeerRelay(prepared)


def test_members_without_tls_have_no_tunnel() -> None:
    with with_tunnel(parse_config("")) as config:
        assert config.peer_tunnel is None


def test_a_member_without_tls_is_reached_in_clear(members: tuple[Member, Member]) -> None:
    here = members[0]
    fetcher = ZmqSnapshotFetcher(here.raft.context, 1 << 20, here.routes)
    with here.raft.context.socket(zmq.ROUTER) as router:
        router.setsockopt(zmq.RCVTIMEO, _MS)
        port = router.bind_to_random_port("tcp://127.0.0.1")
        try:
            fetcher.connect(f"tcp://127.0.0.1:{port}")
            fetcher.inbox.send(b"ask")
            assert router.recv_multipart()[1] == b"ask"
        finally:
            fetcher.destroy()


def test_a_member_that_comes_up_later_is_reached(
    members: tuple[Member, Member],
) -> None:
    here, there = members
    port = free_port()
    push = here.raft.context.socket(zmq.PUSH)
    with push, socket.socket() as listener:
        push.setsockopt(zmq.LINGER, 0)
        here.routes.connect(push, (f"https://127.0.0.1:{port}",))
        wait_for(here, "connects_failed")
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(("127.0.0.1", port))
        listener.listen()
        listener.settimeout(_MS / 1000)
        listener.accept()[0].close()
        # The socket is closed while it is waiting to reconnect. This must not affect anything else.
    assert there.relay.facts()["connections_in"] == "0"


@pytest.fixture(name="named")
def make_named_members(tmp_path):
    """Return two members that share a certificate and have unresolvable host names."""
    authority = Authority(tmp_path / "authority")
    shared = authority.issue("shared", hosts=("*.pods.invalid",), addresses=("127.0.0.1",))
    security = peer_security(authority, shared, "skip-client-san-verification = true")
    context = zmq.Context()
    members = [Member(security, context, f"{name}.pods.invalid") for name in "ab"]
    yield members
    for member in members:
        member.close()
    context.term()


def test_a_member_is_answered_where_it_came_from_before_its_name_is_known(named):
    here, there = named
    with (
        pushing(there, here, here.raft.context) as push,
        here.raft.context.socket(zmq.PUSH) as back,
    ):
        push.send(b"question")
        assert here.raft.recv() == b"question"
        back.setsockopt(zmq.LINGER, 0)
        here.routes.connect(back, (there.advertised,))
        back.send(b"answer")
        assert there.raft.recv() == b"answer"


@pytest.mark.parametrize(("host", "is_used"), [("b.pods.invalid", True), ("c.pods.invalid", False)])
def test_an_address_is_used_only_if_the_member_there_names_the_host(named, host, is_used):
    here, there = named
    security = here.config.peer_transport_security
    context = client_side(here.config, security, (PROTOCOL,))
    hosts = PeerHosts(here.config)
    hosts.record_address([host], "127.0.0.1")

    async def connect():
        # The name still resolves to an address on which nothing is listening.
        names = NameCache(lambda _name: ("127.0.0.9",))
        destination = Destination(Channel.RAFT, host, port_of(there))
        try:
            far = await PeerConnector(names, hosts, PeerTimeouts()).connect(
                destination, context, certificate_policy(security)
            )
        except ConnectionRefusedError:
            return False
        finally:
            names.close()
        far.transport.abort()
        return True

    assert uvloop.run(connect()) is is_used
    assert bool(hosts.address_of(host)) is is_used


@pytest.mark.parametrize(
    ("protocol", "sent", "answer"),
    [
        pytest.param(Channel.RAFT.protocol, b"", b"\xff", id="an earlier version gets no line"),
        pytest.param(PROTOCOL, b"x" * 2000, b"a.pods.invalid\n", id="an endless line is refused"),
    ],
)
def test_the_first_bytes_of_a_member_with_a_name(named, protocol, sent, answer):
    member = named[0]
    context = client_side(member.config, member.config.peer_transport_security, (protocol,))
    with (
        socket.create_connection(("127.0.0.1", port_of(member)), _MS / 1000) as plain,
        context.wrap_socket(plain, server_hostname="a.pods.invalid") as connection,
    ):
        assert connection.recv(len(answer)) == answer
        connection.sendall(sent)
        wait_for(member, "connections_refused" if sent else "connections_in")


def test_a_peer_whose_actor_is_not_there_yet_is_not_suspected_of_a_rejection(tmp_path):
    authority = Authority(tmp_path / "authority")
    security = peer_security(authority, member_certificate(authority))
    structlog.reset_defaults()
    with capture_logs() as logs, zmq.Context() as context, ExitStack() as stack:
        here, there = (stack.enter_context(closing(Member(security, context))) for _ in range(2))
        path = Path(inbound_path(there.config.pipe_dir(), Channel.RAFT))
        hidden = path.rename(path.with_name("hidden"))
        with pushing(here, there, context) as push:
            waiting.wait_until(lambda: here.relay._backoff._pauses, "a connection is closed")
            hidden.rename(path)
            push.send(b"a")
            assert there.raft.recv() == b"a"
    assert not [each for each in logs if each["log_level"] == "warning"]
