"""Tests that connect both clients to the etcd API over real sockets.

They cover TLS, plaintext, refused connections, and reconnecting after a connection is lost.
"""

from __future__ import annotations

import asyncio
import select
import socket
import ssl
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest
from cryptography.x509.oid import ExtendedKeyUsageOID

from tests.certificates import Authority, client_context, shake_hands
from tests.ports import free_port
from tests.unit.client.listeners import HOST, stream
from zetcd.client import AsyncClient, Client, ClientOptions
from zetcd.client.grpc.transport import GrpcTransport, tls_context
from zetcd.client.web import TlsOptions
from zetcd.config import Config, TransportSecurity
from zetcd.errors import NotConnected, UnknownOutcome
from zetcd.gateway.etcd.methods import etcd_methods
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.transport.grpc import Call, Head, Transport
from zetcd.gateway.transport.grpc.head import is_own_client
from zetcd.messages.client import FrameType, pack_frame, unpack_header
from zetcd.messages.cluster import SnapshotReadRequest
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutTTLRequest
from zetcd.runtime.tls.contexts import server_side

HEADER = pb.ResponseHeader(cluster_id=1, member_id=2, revision=3, raft_term=4)


class EtcdLike:
    """A fake single-key server for Status, Put and Range. The key ``break`` makes it drop the connection."""

    def __init__(self, context: ssl.SSLContext | None = None) -> None:
        self._context = context
        self.value = b""
        self.heads: list[Head] = []

    def serve(self, plain: socket.socket) -> None:
        transport = Transport(etcd_methods().values())
        number = transport.connect(0.0)
        assert number is not None
        secure = self._context and self._context.wrap_socket(plain, server_side=True)
        with secure or plain as connection:
            while data := connection.recv(65_536):
                transport.receive(number, data, 0.0)
                for event in transport.take_events():
                    assert isinstance(event, Call)
                    if b"break" in event.message:
                        return
                    transport.respond_unary(event.token, self.answer(event))
                while transport.has_output:
                    for output in transport.take_output():
                        connection.sendall(output.data)

    def answer(self, call: Call) -> bytes:
        self.heads.append(call.head)
        if call.head.method.path.endswith("/Put"):
            self.value = pb.PutRequest.FromString(call.message).value
            return pb.PutResponse(header=HEADER).SerializeToString()
        if call.head.method.path.endswith("/Range"):
            response = pb.RangeResponse(header=HEADER, count=1)
            response.kvs.add(key=b"k", value=self.value)
            return response.SerializeToString()
        return pb.StatusResponse(header=HEADER).SerializeToString()


def test_the_synchronous_client() -> None:
    value = bytes(1_000_000)
    with stream(EtcdLike().serve) as port, Client(f"http://{HOST}:{port}") as client:
        client.put(b"k", value)
        assert client.get(b"k").kvs[0].value == value
        assert (client.cluster_id, client.member_id) == (1, 2)


def test_a_member_recognizes_a_client_with_a_name_of_its_own() -> None:
    server = EtcdLike()
    with stream(server.serve) as port:
        options = ClientOptions(endpoints=(f"http://{HOST}:{port}",), client="billing")
        with Client(options=options) as client:
            client.status()
    assert is_own_client(server.heads[0])
    assert "billing/" in str(server.heads[0].get("user-agent"))


def test_the_asyncio_client() -> None:
    async def use(url: str) -> list[int]:
        async with AsyncClient(url) as client:
            responses = await asyncio.gather(*(client.put(b"k", b"v") for _ in range(300)))
            return [each.header.revision for each in responses]

    with stream(EtcdLike().serve) as port:
        assert asyncio.run(use(f"http://{HOST}:{port}")) == [3] * 300


def test_a_lost_connection_is_followed_by_another() -> None:
    with stream(EtcdLike().serve) as port, Client(f"http://{HOST}:{port}") as client:
        with pytest.raises(UnknownOutcome):
            client.put(b"break", b"")
        assert client.put(b"k", b"v").header.revision == 3


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


def context_of(authority: Authority, *, wants_certificate: bool) -> ssl.SSLContext:
    issued = authority.issue("server", addresses=(HOST,))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.set_alpn_protocols(["h2"])
    context.load_cert_chain(issued.certificate, issued.key)
    if wants_certificate:
        context.load_verify_locations(authority.file)
        context.verify_mode = ssl.CERT_REQUIRED
    return context


@pytest.mark.parametrize("scheme", ["unix", "unixs"])
def test_a_unix_socket(scheme, authority, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    context = context_of(authority, wants_certificate=False) if scheme == "unixs" else None
    options = ClientOptions(tls=TlsOptions(ca_file=str(authority.file)))
    path = f"{HOST}:1"
    with (
        stream(EtcdLike(context).serve, path),
        Client(f"{scheme}://{path}", options=options) as client,
    ):
        assert client.put(b"k", b"v").header.revision == 3


def test_tls_with_certificates_on_both_sides(authority: Authority) -> None:
    own = authority.issue("client")
    complete = TlsOptions(
        ca_file=str(authority.file), cert_file=str(own.certificate), key_file=str(own.key)
    )
    with stream(EtcdLike(context_of(authority, wants_certificate=True)).serve) as port:
        url = (f"https://{HOST}:{port}",)
        with Client(options=ClientOptions(endpoints=url, tls=complete)) as client:
            assert client.put(b"k", bytes(300_000)).header.revision == 3
        for tls, reason in (
            (TlsOptions(ca_file=str(authority.file)), "specify --cert and --key"),
            (TlsOptions(), "the server's certificate failed verification"),
            (TlsOptions(ca_file=str(authority.file), server_name="other"), "not valid for 'other'"),
        ):
            options = ClientOptions(endpoints=url, tls=tls, timeout=30)
            with Client(options=options) as client, pytest.raises(NotConnected, match=reason):
                client.put(b"k")


@pytest.mark.parametrize("addresses", [(), (HOST,)])
def test_a_common_name_does_not_name_a_host(authority: Authority, addresses: tuple[str]) -> None:
    issued = authority.issue("localhost", addresses=addresses)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.certificate, issued.key)
    tls = TlsOptions(ca_file=str(authority.file), server_name="localhost")
    with (
        stream(EtcdLike(context).serve) as port,
        Client(f"https://{HOST}:{port}", options=ClientOptions(tls=tls, timeout=30)) as client,
        pytest.raises(NotConnected, match=r"'localhost'.*subject alternative names"),
    ):
        client.put(b"k")


def member_context(issued) -> ssl.SSLContext:
    files = TransportSecurity(cert_file=str(issued.certificate), key_file=str(issued.key))
    return server_side(Config(), files).context


@pytest.mark.parametrize(
    "oddity",
    [{"uses": (ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE,)}, {"rsa_bits": 1024}, {}],
    ids=["any usage", "a short key", "only two authorities of one name"],
)
def test_the_client_accepts_the_certificates_that_members_accept(oddity, tmp_path):
    authorities = [Authority(tmp_path / each) for each in ("old", "new")]
    trusted = tmp_path / "trusted.pem"
    trusted.write_text("".join(each.file.read_text() for each in authorities))
    for each in authorities:
        issued = each.issue("both", addresses=(HOST,), **oddity)
        tls = TlsOptions(
            ca_file=str(trusted), cert_file=str(issued.certificate), key_file=str(issued.key)
        )
        with (
            stream(EtcdLike(member_context(issued)).serve) as port,
            Client(f"https://{HOST}:{port}", options=ClientOptions(tls=tls, timeout=30)) as client,
        ):
            assert client.put(b"k").header.revision == 3


def test_a_certificate_for_clients_does_not_pass_for_a_server(authority: Authority) -> None:
    uses = (ExtendedKeyUsageOID.CLIENT_AUTH,)
    server = member_context(
        authority.issue("a", hosts=("localhost",), addresses=(HOST,), uses=uses)
    )
    tls = TlsOptions(ca_file=str(authority.file))
    with (
        stream(EtcdLike(server).serve) as port,
        Client(f"https://{HOST}:{port}", options=ClientOptions(tls=tls, timeout=30)) as client,
        pytest.raises(NotConnected, match="certificate purpose"),
    ):
        client.put(b"k")
    # The second context stands for the other connections of the program that uses the client.
    for context in (tls_context(tls), client_context(authority.file)):
        with pytest.raises(ssl.SSLCertVerificationError) as refusal:
            shake_hands(server, context)
        assert "purpose" in refusal.value.verify_message
    assert shake_hands(server, tls_context(TlsOptions(skips_verification=True)))[1].cipher()


def test_a_client_is_told_to_renew_its_expired_certificate(authority: Authority) -> None:
    own = authority.issue("client", days=-0.001)
    tls = TlsOptions(
        ca_file=str(authority.file), cert_file=str(own.certificate), key_file=str(own.key)
    )
    with (
        stream(EtcdLike(context_of(authority, wants_certificate=True)).serve) as port,
        Client(f"https://{HOST}:{port}", options=ClientOptions(tls=tls, timeout=30)) as client,
        pytest.raises(NotConnected, match="renew the client certificate"),
    ):
        client.put(b"k")


def test_nobody_listens_and_a_name_that_does_not_exist(monkeypatch) -> None:
    # The machine's name server may take longer than the timeout.
    monkeypatch.setattr(
        socket, "getaddrinfo", partial(socket.getaddrinfo, flags=socket.AI_NUMERICHOST)
    )
    port = free_port()
    for url, reason in (
        (f"http://{HOST}:{port}", "connection refused"),
        ("http://nobody.invalid:1", "name"),
    ):
        with Client(url, timeout=0.5) as client, pytest.raises(NotConnected, match=reason):
            client.get(b"k")


def test_an_answer_that_needs_no_server_wakes_the_client() -> None:
    requests = (PutTTLRequest(b"k", b"", 9), SnapshotReadRequest(id=7))
    dialogue = [(pack_frame(FrameType.REQ, 1, encode(each)), FrameType.ERR) for each in requests]
    dialogue.append((pack_frame(FrameType.PING, 0), FrameType.PONG))
    with socket.create_server((HOST, 0)) as silent:
        endpoint = f"http://{HOST}:{silent.getsockname()[1]}"
        with closing(GrpcTransport(ClientOptions(endpoints=(endpoint,)))) as transport:
            transport.open(1, endpoint)
            for frame, answer in dialogue:
                transport.send([frame])
                assert select.select(transport.sockets, (), (), 0)[0]
                assert [unpack_header(each).type for each in transport.receive()] == [answer]
                assert not select.select(transport.sockets, (), (), 0)[0]
