"""Tests that certificates accepted by Go are accepted, and that rejections report the actual cause."""

from __future__ import annotations

import ctypes
import shutil
import ssl
import subprocess

import pytest
from cryptography import x509
from cryptography.x509.oid import ExtensionOID
from structlog.testing import capture_logs

from tests.certificates import Authority, shake_hands
from zetcd.common.openssl import allow_any_usage, is_handle_of
from zetcd.config import Config, ConfigError, TransportSecurity
from zetcd.runtime.tls.certificate_files import (
    certificate_files,
    certificate_metrics,
    warn_of_weak_keys,
)
from zetcd.runtime.tls.contexts import check_files, client_side, server_side

needs_calls = pytest.mark.skipif(
    not allow_any_usage(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)),
    reason="OpenSSL is built into this Python",
)
needs_command = pytest.mark.skipif(not shutil.which("openssl"), reason="needs the command openssl")


def security_of(issued, trusted, **more):
    files = {"cert_file": str(issued.certificate), "key_file": str(issued.key)}
    return TransportSecurity(**files, trusted_ca_file=str(trusted), **more)


def refusal(authority, client, trusted=None, **more):
    """Return the reason that a server with a certificate from ``authority`` rejects the client.

    Both sides trust the same CA file.
    """
    trusted = trusted or authority.file
    server = authority.issue("server", hosts=("localhost",))
    side = server_side(Config(), security_of(server, trusted, **more))
    ours, _ = shake_hands(side.context, client_side(Config(), security_of(client, trusted)))
    return side.policy.refusal_of(ours)


def self_signed(directory, *options):
    files = directory / "own.pem", directory / "own.key"
    command = ["openssl", "req", "-x509", "-nodes", "-subj", "/CN=own", *options]
    subprocess.run(
        [*command, "-out", files[0], "-keyout", files[1]], check=True, capture_output=True
    )
    return TransportSecurity(cert_file=str(files[0]), key_file=str(files[1]))


@pytest.mark.parametrize(
    ("oid", "der"),
    [
        (ExtensionOID.BASIC_CONSTRAINTS, "3003010100"),
        (ExtensionOID.CERTIFICATE_POLICIES, "3000"),
        (ExtensionOID.SUBJECT_ALTERNATIVE_NAME, "30058703010203"),
    ],
    ids=["CA:FALSE spelled out", "no policy", "an address of three bytes"],
)
def test_an_extension_that_only_a_strict_parser_refuses_is_served(tmp_path, oid, der):
    authority = Authority(tmp_path)
    odd = x509.UnrecognizedExtension(oid, bytes.fromhex(der))
    client = authority.issue("client", extensions=(odd,))
    revoked = str(authority.revoke(tmp_path / "crl", 1))
    assert refusal(authority, client, client_crl_file=revoked) == ""
    assert "allowed host" in refusal(authority, client, allowed_hostname=("127.0.0.1",))


def test_a_name_that_cannot_be_decoded_ends_its_connection(tmp_path):
    authority = Authority(tmp_path)
    odd = x509.UnrecognizedExtension(
        ExtensionOID.SUBJECT_ALTERNATIVE_NAME, bytes.fromhex("30048202fffe")
    )
    client = authority.issue("client", extensions=(odd,))
    assert "failed to parse certificate" in refusal(authority, client)


@needs_calls
def test_both_authorities_of_one_name_are_tried_and_a_third_is_not_trusted(tmp_path):
    old, new, stranger = (Authority(tmp_path / each) for each in ("old", "new", "stranger"))
    trusted = tmp_path / "trusted.pem"
    trusted.write_text(old.file.read_text() + new.file.read_text())
    for server in (old, new):
        assert refusal(server, old.issue("client"), trusted) == ""
        assert refusal(server, new.issue("client"), trusted) == ""
        assert "failed to verify" in refusal(server, stranger.issue("client"), trusted)


def test_a_field_that_is_not_the_contexts_handle_is_recognized_without_a_crash():
    context, other = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ctypes.create_string_buffer(4096)
    for field in (0, 1, 1 << 62, ctypes.addressof(other)):
        assert not is_handle_of(context, field)


def test_a_certificate_with_the_subject_of_its_authority_is_told_so(tmp_path):
    authority = Authority(tmp_path)
    client = authority.issue("client", subject="CN=authority")
    assert "the same subject as its CA" in refusal(authority, client)


@pytest.mark.skipif(ssl.OPENSSL_VERSION_INFO < (3,), reason="keeps its own security level")
def test_a_key_of_1024_bits_is_accepted_with_a_warning(tmp_path):
    authority = Authority(tmp_path)
    weak = authority.issue("client", rsa_bits=1024)
    assert refusal(authority, weak) == ""
    with capture_logs() as logs:
        warn_of_weak_keys(security_of(weak, authority.file))
    assert [each["file"] for each in logs] == [str(weak.certificate)]


@needs_command
def test_a_key_that_is_too_short_is_called_so(tmp_path):
    with pytest.raises(ConfigError, match="key is too short"):
        check_files(Config(), self_signed(tmp_path, "-newkey", "rsa:768"), "section")


@needs_command
def test_serial_number_0_is_read_without_a_warning(tmp_path):
    security = self_signed(tmp_path, "-newkey", "ed25519", "-set_serial", "0")
    assert certificate_metrics(certificate_files(security, "peer"))[0].labels == (
        "peer",
        "cert-file",
    )
