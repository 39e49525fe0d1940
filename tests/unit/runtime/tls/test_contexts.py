"""Tests for loading TLS contexts from files, admitting clients and detecting file changes."""

from __future__ import annotations

import dataclasses
import os
import ssl
from collections.abc import Callable
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from tests.certificates import Authority, Issued, client_context, shake_hands
from zetcd.config import Config, ConfigError, TransportSecurity
from zetcd.runtime.tls.contexts import (
    HTTP_PROTOCOLS,
    CertificatePolicy,
    PeerCertificate,
    WatchedFiles,
    check_files,
    client_side,
    common_name,
    files_of,
    is_for_host,
    server_side,
)
from zetcd.runtime.tls.revocation_lists import Revocations


@pytest.fixture(name="authority", scope="module")
def make_authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(name="server", scope="module")
def make_server(authority: Authority) -> Issued:
    return authority.issue("server", hosts=("localhost",), addresses=("127.0.0.1",))


def security_of(server: Issued, **more: object) -> TransportSecurity:
    plain = TransportSecurity(cert_file=str(server.certificate), key_file=str(server.key))
    return dataclasses.replace(plain, **more)  # type: ignore[arg-type]


def context_of(authority: Authority, certificate: Issued | None = None) -> ssl.SSLContext:
    context = client_context(authority.file)
    context.set_alpn_protocols(["h2"])
    if certificate is not None:
        context.load_cert_chain(certificate.certificate, certificate.key)
    return context


def test_http2_is_agreed_upon(authority: Authority, server: Issued) -> None:
    side = server_side(Config(), security_of(server))
    ours, _ = shake_hands(side.context, context_of(authority))
    assert ours.selected_alpn_protocol() == "h2"
    assert not side.policy.is_certificate_needed


def test_who_can_speak_both_is_answered_in_http_2(authority: Authority, server: Issued) -> None:
    both = context_of(authority)
    both.set_alpn_protocols(["h2", "http/1.1"])
    ours, _ = shake_hands(server_side(Config(), security_of(server)).context, both)
    assert ours.selected_alpn_protocol() == "h2"
    without_grpc = server_side(Config(), security_of(server), HTTP_PROTOCOLS)
    ours, _ = shake_hands(without_grpc.context, both)
    assert ours.selected_alpn_protocol() == "http/1.1"


def test_authorities_demand_certificates(
    authority: Authority, server: Issued, tmp_path: Path
) -> None:
    side = server_side(Config(), security_of(server, trusted_ca_file=str(authority.file)))
    ours, theirs = shake_hands(side.context, context_of(authority))
    assert side.policy.refusal_of(ours) == "tls: client didn't provide a certificate"
    with pytest.raises(ssl.SSLError, match="alert certificate required"):
        theirs.read()
    stranger = Authority(tmp_path, "stranger").issue("client")
    ours, theirs = shake_hands(side.context, context_of(authority, stranger))
    assert side.policy.refusal_of(ours).startswith("tls: failed to verify certificate")
    with pytest.raises(ssl.SSLError, match="alert unknown ca"):
        theirs.read()
    ours, _ = shake_hands(side.context, context_of(authority, authority.issue("client")))
    certificate = ours.getpeercert()
    assert certificate is not None
    assert common_name(dict(certificate)) == "client"
    assert not side.policy.refusal_of(ours)


def test_the_systems_authorities_admit_nobody(
    authority: Authority, server: Issued, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.file))
    side = server_side(Config(), security_of(server, client_cert_auth=True))
    ours, _ = shake_hands(side.context, context_of(authority, authority.issue("client")))
    assert side.policy.refusal_of(ours).startswith("tls: failed to verify certificate")


def chained(issued: Issued, *above: Authority) -> Issued:
    """Return a certificate whose file also contains the chain of issuing CAs."""
    files = (issued.certificate, *(each.file for each in above))
    chain = issued.certificate.with_suffix(".chain")
    chain.write_bytes(b"".join(each.read_bytes() for each in files))
    return dataclasses.replace(issued, certificate=chain)


def test_an_intermediate_authority_may_be_the_only_one_that_is_known(
    authority: Authority, server: Issued, tmp_path: Path
) -> None:
    between = Authority(tmp_path, "between", authority)
    side = server_side(Config(), security_of(server, trusted_ca_file=str(between.file)))
    ours, _ = shake_hands(side.context, context_of(authority, between.issue("client")))
    assert not side.policy.refusal_of(ours)
    # Outgoing connections follow the same trust rules.
    security = security_of(server, trusted_ca_file=str(between.file))
    theirs = security_of(between.issue("member", hosts=("localhost",)))
    shake_hands(server_side(Config(), theirs).context, client_side(Config(), security))


def test_what_a_revoked_authority_has_signed_is_refused(
    authority: Authority, server: Issued, tmp_path: Path
) -> None:
    between = Authority(tmp_path, "between", authority)
    revoked = authority.revoke(tmp_path / "revoked.pem", between.serial)
    trusts = {"trusted_ca_file": str(authority.file), "client_crl_file": str(revoked)}
    side = server_side(Config(), security_of(server, **trusts))
    client = chained(between.issue("client"), between)
    ours, _ = shake_hands(side.context, context_of(authority, client))
    assert "revoked" in side.policy.refusal_of(ours)
    ours, _ = shake_hands(side.context, context_of(authority, authority.issue("other")))
    assert not side.policy.refusal_of(ours)


@pytest.mark.parametrize(
    ("use", "is_refused"),
    [
        (ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE, False),
        (ExtendedKeyUsageOID.CLIENT_AUTH, False),
        (ExtendedKeyUsageOID.SERVER_AUTH, True),
    ],
)
def test_certificates_are_for_what_they_say(
    authority: Authority, server: Issued, use: x509.ObjectIdentifier, is_refused: bool
) -> None:
    side = server_side(Config(), security_of(server, trusted_ca_file=str(authority.file)))
    ours, _ = shake_hands(
        side.context, context_of(authority, authority.issue("client", uses=(use,)))
    )
    assert bool(side.policy.refusal_of(ours)) == is_refused


@pytest.mark.parametrize(
    ("settings", "is_refused"),
    [
        ({"tls_min_version": "TLS1.3"}, True),
        ({"tls_max_version": "TLS1.2"}, False),
        ({"cipher_suites": ("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",)}, False),
        ({"cipher_suites": ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",)}, True),
    ],
)
def test_versions_and_suites(
    authority: Authority, server: Issued, settings: dict[str, object], is_refused: bool
) -> None:
    config = dataclasses.replace(Config(), **settings)  # type: ignore[arg-type]
    context = context_of(authority)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    side = server_side(config, security_of(server))
    if is_refused:
        with pytest.raises(ssl.SSLError, match="alert"):
            shake_hands(side.context, context)
    else:
        ours, _ = shake_hands(side.context, context)
        assert ours.version() == "TLSv1.2"


def test_a_client_side_knows_the_server(authority: Authority, server: Issued) -> None:
    security = security_of(server, trusted_ca_file=str(authority.file))
    shake_hands(server_side(Config(), security).context, client_side(Config(), security))


def test_files_that_cannot_be_used_are_a_problem_of_the_configuration(
    server: Issued, authority: Authority
) -> None:
    other = authority.issue("other")
    mixed = security_of(server, key_file=str(other.key))
    with pytest.raises(ConfigError) as caught:
        check_files(Config(), mixed, "client-transport-security")
    (problem,) = caught.value.problems
    assert problem.key == "client-transport-security.key-file"
    assert problem.value == f'"{other.key}"'
    assert problem.why == f"does not match cert-file {server.certificate}"
    with pytest.raises(ConfigError, match="No such file"):
        check_files(Config(), security_of(server, trusted_ca_file="/no/such"), "x")


CERTIFICATE: PeerCertificate = {
    "subject": ((("organizationName", "o"),), (("commonName", "alice"),)),
    "subjectAltName": (("DNS", "*.example.com"), ("DNS", "host"), ("IP Address", "10.0.0.1")),
    "serialNumber": "11",
}
EVERYBODY = CertificatePolicy(True, (), (), Revocations())


@pytest.mark.parametrize(
    ("admission", "certificate", "part"),
    [
        (EVERYBODY, CERTIFICATE, ""),
        (EVERYBODY, None, "no certificate"),
        (dataclasses.replace(EVERYBODY, is_certificate_needed=False), None, ""),
        (
            dataclasses.replace(EVERYBODY, revocations=Revocations(frozenset({0x11}))),
            CERTIFICATE,
            "has been revoked",
        ),
        (dataclasses.replace(EVERYBODY, revocations=Revocations(frozenset({11}))), CERTIFICATE, ""),
        (dataclasses.replace(EVERYBODY, allowed_cn=("alice",)), CERTIFICATE, ""),
        (dataclasses.replace(EVERYBODY, allowed_cn=("bob",)), CERTIFICATE, "common name"),
        (dataclasses.replace(EVERYBODY, allowed_hostname=("x", "host")), CERTIFICATE, ""),
        (dataclasses.replace(EVERYBODY, allowed_hostname=("x",)), CERTIFICATE, "allowed host"),
    ],
)
def test_admission(
    admission: CertificatePolicy, certificate: PeerCertificate | None, part: str
) -> None:
    refusal = admission.refusal(certificate)
    assert part in refusal
    assert bool(refusal) == bool(part)


@pytest.mark.parametrize(
    ("host", "is_for"),
    [
        ("host", True),
        ("HOST", True),
        ("a.example.com", True),
        ("a.b.example.com", False),
        (".example.com", False),
        ("example.com", False),
        ("10.0.0.1", True),
        ("10.0.0.2", False),
    ],
)
def test_hosts_of_a_certificate(host: str, is_for: bool) -> None:
    assert is_for_host(CERTIFICATE, host) is is_for


def replace_file(path: Path) -> None:
    new = path.with_suffix(".new")
    new.write_text("as long")
    new.rename(path)


@pytest.mark.parametrize(
    "change",
    [
        lambda path: path.write_text("longer than before"),
        lambda path: os.utime(path, ns=(1, 1)),
        replace_file,
        lambda path: path.unlink(),
    ],
    ids=["written", "touched", "replaced", "removed"],
)
def test_a_change_is_noticed_once(tmp_path: Path, change: Callable[[Path], object]) -> None:
    path = tmp_path / "file"
    path.write_text("as long")
    files = WatchedFiles((str(path),))
    assert not files.have_changed()
    change(path)
    assert files.have_changed()
    assert not files.have_changed()


def test_the_files_of_a_section() -> None:
    security = TransportSecurity(cert_file="c", key_file="k", client_crl_file="r")
    assert files_of(security) == ("c", "k", "r")


def test_a_certificate_with_several_common_names_is_nobodys() -> None:
    """Go uses the last common name, whereas other implementations use the first."""
    several = ((("commonName", "alice"),), (("commonName", "root"),))
    assert common_name(CERTIFICATE) == "alice"
    assert common_name({"subject": several}) == ""
    assert common_name({}) == ""


def test_a_change_of_permissions_counts_as_a_change(tmp_path: Path) -> None:
    file = tmp_path / "renewed.pem"
    file.touch(mode=0o200)
    files, before = WatchedFiles((str(file),)), file.stat().st_ctime_ns
    # File timestamps have a coarse resolution.
    while file.stat().st_ctime_ns == before:
        file.chmod(0o640)
    assert files.have_changed()
