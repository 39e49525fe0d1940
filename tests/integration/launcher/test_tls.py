"""Tests TLS on a member's client port with valid, missing, revoked, renewed and self-signed certificates."""

from __future__ import annotations

import contextlib
import hashlib
import json
import re
import shutil
import ssl
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from http.client import HTTPSConnection, IncompleteRead
from pathlib import Path

import grpc
import pytest
from cryptography import x509

from tests.certificates import Authority, Issued, client_context
from tests.integration.cluster import wait_until
from tests.integration.etcd_api.stubs import EtcdClient, refusal
from tests.integration.launcher.members import READY, Member, cluster_arguments
from tests.ports import free_ports
from zetcd.commands.zetcdctl.main import run
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


@dataclass(frozen=True)
class Secured:
    """A member that requires client certificates."""

    member: Member
    authority: Authority
    target: str
    metrics_url: str
    certificate: Path
    key: Path
    revoked: Path


@pytest.fixture(name="secured", scope="module")
def make_secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    directory = tmp_path_factory.mktemp("tls")
    authority = Authority(directory / "authority")
    server = authority.issue("server", hosts=("localhost",), addresses=("127.0.0.1",))
    certificate, key = directory / "server.pem", directory / "server-key.pem"
    shutil.copy(server.certificate, certificate)
    shutil.copy(server.key, key)
    revoked = authority.revoke(directory / "revoked.pem", authority.issue("old").serial)
    (metrics_port,) = free_ports(1)
    metrics_url = f"http://127.0.0.1:{metrics_port}"
    arguments, (url,) = cluster_arguments("https", size=1)
    arguments[0] += [
        f"--cert-file={certificate}",
        f"--key-file={key}",
        "--client-cert-auth",
        f"--trusted-ca-file={authority.file}",
        f"--client-crl-file={revoked}",
        f"--listen-metrics-urls={metrics_url}",
    ]
    with Member(directory / "member", arguments[0]) as member:
        member.wait_for(READY)
        target = url.partition("://")[2]
        yield Secured(member, authority, target, metrics_url, certificate, key, revoked)


@contextlib.contextmanager
def client_of(
    target: str, authority: Path, certificate: Issued | None = None
) -> Iterator[EtcdClient]:
    credentials = grpc.ssl_channel_credentials(
        authority.read_bytes(),
        certificate.key.read_bytes() if certificate else None,
        certificate.certificate.read_bytes() if certificate else None,
    )
    client = EtcdClient(target, credentials)
    yield client
    client.close()


def put(client: EtcdClient) -> pb.PutResponse:
    return client.call("KV.Put", pb.PutRequest(key=b"a"), pb.PutResponse, timeout=10)


def test_a_client_with_a_certificate_is_served(secured: Secured) -> None:
    with client_of(secured.target, secured.authority.file, secured.authority.issue("a")) as client:
        assert put(client).header.revision > 1
    assert "serving client traffic securely" in secured.member.messages()


def test_a_client_without_one_or_with_that_of_a_stranger_is_not(
    secured: Secured, tmp_path: Path
) -> None:
    stranger = Authority(tmp_path, "stranger").issue("a")
    for certificate in (None, stranger):
        with client_of(secured.target, secured.authority.file, certificate) as client:
            code, _ = refusal(lambda client=client: put(client))  # type: ignore[misc]
        assert code in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)
    plain = EtcdClient(secured.target)
    assert refusal(lambda: put(plain))[0] is grpc.StatusCode.UNAVAILABLE
    plain.close()


def test_zetcdctl_checks_and_is_checked(
    secured: Secured, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """zetcdctl takes the same TLS flags as etcdctl, and each error message explains what is missing."""
    own = secured.authority.issue("ctl")
    stranger = Authority(tmp_path, "stranger")
    at = f"--endpoints=https://{secured.target}"
    cacert = f"--cacert={secured.authority.file}"
    pair = [f"--cert={own.certificate}", f"--key={own.key}"]
    for flags, code, said in (
        ([at, cacert, *pair], 0, "OK"),
        # If the endpoint has no scheme, the certificate flags imply TLS.
        ([f"--endpoints={secured.target}", cacert, *pair], 0, "OK"),
        ([at, "--insecure-skip-tls-verify", *pair], 0, "OK"),
        ([at, cacert], 2, "--cert and --key"),
        (
            [at, f"--cacert={stranger.file}", *pair],
            2,
            "the server's certificate failed verification",
        ),
        ([f"--endpoints=http://{secured.target}"], 2, f"use https://{secured.target}"),
        ([f"--endpoints=tcp://{secured.target}"], 2, f"use https://{secured.target}"),
        ([at, cacert, pair[0]], 1, "key is missing"),
    ):
        assert run([*flags, "put", "ctl", "1"]) == code, flags
        captured = capsys.readouterr()
        assert said in captured.out + captured.err


def test_http_is_served_with_tls_too_and_metrics_without(secured: Secured) -> None:
    issued = secured.authority.issue("web")
    context = client_context(secured.authority.file)
    context.load_cert_chain(issued.certificate, issued.key)
    with urllib.request.urlopen(f"https://{secured.target}/version", context=context) as answer:
        assert "etcdserver" in json.load(answer)
    with urllib.request.urlopen(f"{secured.metrics_url}/health") as answer:
        assert json.load(answer)["health"] == "true"
    anybody = client_context(secured.authority.file)
    with pytest.raises((urllib.error.URLError, OSError)):
        urllib.request.urlopen(f"https://{secured.target}/version", context=anybody)


def test_a_certificate_that_spells_out_a_default_is_served(secured: Secured) -> None:
    no_authority = x509.UnrecognizedExtension(
        x509.OID_BASIC_CONSTRAINTS, bytes.fromhex("3003010100")
    )
    issued = secured.authority.issue("old-issuer", extensions=(no_authority,))
    with client_of(secured.target, secured.authority.file, issued) as client:
        put(client)
    assert "actor died" not in secured.member.messages()


def test_the_certificates_in_use_and_their_expiry_are_metrics(secured: Secured) -> None:
    renewed = secured.authority.issue(
        "renewed", hosts=("localhost",), addresses=("127.0.0.1",), days=30
    )
    ends = x509.load_pem_x509_certificate(renewed.certificate.read_bytes()).not_valid_after_utc
    sample = '_expiry_time_seconds{file="cert-file",listener="client"} '

    def metrics() -> str:
        with urllib.request.urlopen(f"{secured.metrics_url}/metrics", timeout=60) as answer:
            return answer.read().decode()

    wait_until(lambda: sample in metrics(), "the expiry is reported")
    shutil.copy(renewed.key, secured.key)
    shutil.copy(renewed.certificate, secured.certificate)
    wait_until(lambda: f"{sample}{ends.timestamp():.0f}\n" in metrics(), "it follows the renewal")
    for setting, file in (
        ("cert-file", renewed.certificate),
        ("trusted-ca-file", secured.authority.file),
    ):
        digest = hashlib.sha256(ssl.PEM_cert_to_DER_cert(file.read_text())).hexdigest()
        listed = re.findall(
            rf'_info{{file="{setting}",listener="client",sha256="(\w+)"}} 1', metrics()
        )
        assert listed == [digest]


def verdict_at(metrics_url: str) -> dict:
    try:
        with urllib.request.urlopen(f"{metrics_url}/health/cluster", timeout=10) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        with error:
            return json.load(error)


def test_only_the_port_that_checks_certificates_shows_addresses(secured: Secured) -> None:
    wait_until(lambda: verdict_at(secured.metrics_url)["members"], "the member has a verdict")
    assert "127.0.0.1" not in str(verdict_at(secured.metrics_url))
    context, issued = (
        client_context(secured.authority.file),
        secured.authority.issue("nameless", subject="O=a"),
    )
    context.load_cert_chain(issued.certificate, issued.key)
    with urllib.request.urlopen(
        f"https://{secured.target}/health/cluster", context=context
    ) as response:
        assert json.load(response)["members"][0]["peer_urls"]


def test_a_damaged_revocation_list_readmits_nobody(tmp_path: Path) -> None:
    authority, file = Authority(tmp_path / "authority"), tmp_path / "lists"
    server = authority.issue("server", addresses=("127.0.0.1",))
    good, old, new = map(authority.issue, ("good", "old", "new"))
    olds, news = (authority.revoke(file, each.serial).read_bytes() for each in (old, new))
    metrics = f"http://127.0.0.1:{free_ports(1)[0]}"
    (arguments,), (url,) = cluster_arguments("https", size=1)
    arguments += [f"--cert-file={server.certificate}", f"--key-file={server.key}"]
    arguments += [f"--trusted-ca-file={authority.file}", f"--client-crl-file={file}"]
    arguments += [f"--listen-metrics-urls={metrics}"]

    def admitted() -> list[Issued]:
        found = []
        for each in (good, old, new):
            context = client_context(authority.file)
            context.load_cert_chain(each.certificate, each.key)
            with (
                contextlib.suppress(OSError),
                urllib.request.urlopen(f"{url}/version", context=context),
            ):
                found.append(each)
        return found

    def wait_for_finding(*, is_raised: bool) -> None:
        wait_until(
            lambda: ("revocation-list-damaged" in str(verdict_at(metrics))) == is_raised,
            "the verdict follows the file",
        )

    file.write_bytes(news + olds[:-80])
    with Member(tmp_path / "member", arguments) as member:
        member.wait_for(READY)
        wait_for_finding(is_raised=True)
        wait_until(lambda: verdict_at(metrics)["leader"], "the member votes")
        assert admitted() == []
        file.write_bytes(olds)
        wait_for_finding(is_raised=False)
        assert admitted() == [good, new]
        (tmp_path / "next").write_bytes(news + olds[:-80])
        (tmp_path / "next").replace(file)
        wait_for_finding(is_raised=True)
        assert admitted() == [good]


def test_removing_an_authority_closes_only_its_connections(tmp_path: Path) -> None:
    old, new, file = Authority(tmp_path, "old"), Authority(tmp_path, "new"), tmp_path / "trusted"
    server = new.issue("server", addresses=("127.0.0.1",))
    (arguments,), (url,) = cluster_arguments("https", size=1)
    arguments += [f"--cert-file={server.certificate}", f"--key-file={server.key}"]
    file.write_bytes(old.file.read_bytes() + new.file.read_bytes())

    def connect(authority: Authority) -> contextlib.closing[HTTPSConnection]:
        context, issued = client_context(new.file), authority.issue("client")
        context.load_cert_chain(issued.certificate, issued.key)
        return contextlib.closing(HTTPSConnection(url.partition("://")[2], context=context))

    def is_served(connection: HTTPSConnection) -> bool:
        with contextlib.suppress(OSError):
            connection.request("GET", "/version")
            return bool(connection.getresponse().read())
        return False

    with Member(tmp_path / "member", [*arguments, f"--trusted-ca-file={file}"]) as member:
        member.wait_for(READY)
        with connect(old) as stolen, connect(new) as kept:
            assert is_served(stolen)
            assert is_served(kept)
            shutil.copy(new.file, file)
            wait_until(lambda: not is_served(stolen), "the open connection is closed")
            assert is_served(kept)


def test_replacing_the_only_authority_ends_its_watches(tmp_path: Path) -> None:
    old, new, file = Authority(tmp_path, "old"), Authority(tmp_path, "new"), tmp_path / "trusted"
    server, stolen = new.issue("server", addresses=("127.0.0.1",)), old.issue("stolen")
    (arguments,), (url,) = cluster_arguments("https", size=1)
    arguments += [f"--cert-file={server.certificate}", f"--key-file={server.key}"]
    shutil.copy(old.file, file)
    context = client_context(new.file)
    context.load_cert_chain(stolen.certificate, stolen.key)
    request = b'{"create_request": {"key": "YQ=="}}'
    with Member(tmp_path / "member", [*arguments, f"--trusted-ca-file={file}"]) as member:
        member.wait_for(READY)
        with urllib.request.urlopen(f"{url}/v3/watch", request, 60, context=context) as watch:
            assert b'"created"' in watch.readline()
            shutil.copy(new.file, file)
            with pytest.raises((IncompleteRead, ConnectionError)):
                watch.read()


def test_revoking_a_certificate_closes_its_open_connections(secured: Secured) -> None:
    issued = secured.authority.issue("stolen")
    with client_of(secured.target, secured.authority.file, issued) as client:
        put(client)
        secured.authority.revoke(secured.revoked, issued.serial)

        def is_refused() -> bool:
            try:
                put(client)
            except grpc.RpcError:
                return True
            return False

        wait_until(is_refused, "the open connection is closed")


def test_certificates_are_revoked_and_renewed_while_it_runs(
    secured: Secured, tmp_path: Path
) -> None:
    issued = secured.authority.issue("revoked")
    with client_of(secured.target, secured.authority.file, issued) as client:
        put(client)
    secured.authority.revoke(secured.revoked, issued.serial)

    def is_refused() -> bool:
        with client_of(secured.target, secured.authority.file, issued) as client:
            try:
                put(client)
            except grpc.RpcError:
                return True
        return False

    wait_until(is_refused, "a revoked certificate is refused")
    assert "rejected connection on client endpoint" in secured.member.messages()

    # Switch to a server certificate from another CA. Once it is reloaded, a client that trusts only that CA can
    # connect.
    other = Authority(tmp_path, "next")
    server = other.issue("server", hosts=("localhost",), addresses=("127.0.0.1",))
    shutil.copy(server.key, secured.key)
    shutil.copy(server.certificate, secured.certificate)
    mine = secured.authority.issue("mine")

    def is_served() -> bool:
        with client_of(secured.target, other.file, mine) as client:
            try:
                put(client)
            except grpc.RpcError:
                return False
        return True

    wait_until(is_served, "the new certificate is used")

    def is_warned_of() -> bool:
        with urllib.request.urlopen(f"{secured.metrics_url}/health/cluster", timeout=60) as answer:
            return b"certificate-authority-changed" in answer.read()

    wait_until(is_warned_of, "the verdict names the changed authority")


def test_a_certificate_of_its_own(tmp_path: Path) -> None:
    arguments, (url,) = cluster_arguments("https", size=1)
    with Member(tmp_path / "member", [*arguments[0], "--auto-tls"]) as member:
        member.wait_for(READY)
        own = tmp_path / "member" / "infra0.etcd" / "fixtures" / "client" / "cert.pem"
        with client_of(url.partition("://")[2], own) as client:
            assert put(client).header.revision == 2
