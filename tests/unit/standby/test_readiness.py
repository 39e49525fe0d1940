"""Tests for checking that etcd's clients could complete a TLS handshake with this member after a cutover."""

from __future__ import annotations

import pytest

from tests.certificates import Authority
from zetcd.client.web import TlsOptions, parse_web_address
from zetcd.config import Config, TransportSecurity
from zetcd.standby.readiness import EtcdEndpoints
from zetcd.standby.source import SourceOptions

URL = "https://127.0.0.1:2379"


@pytest.mark.parametrize(
    ("trusted", "has_certificate", "allowed_cn", "is_refused"),
    [
        ("", False, (), False),
        ("authority", True, (), False),
        ("authority", False, (), True),
        ("other", True, (), True),
        ("authority", True, ("somebody",), True),
    ],
)
def test_the_member_must_admit_the_clients_of_etcd(
    tmp_path, trusted, has_certificate, allowed_cn, is_refused
):
    authority, _ = Authority(tmp_path), Authority(tmp_path, "other")
    server, client = authority.issue("server", addresses=("127.0.0.1",)), authority.issue("client")
    security = TransportSecurity(
        cert_file=str(server.certificate),
        key_file=str(server.key),
        trusted_ca_file=trusted and str(tmp_path / f"{trusted}.pem"),
        allowed_cn=allowed_cn,
    )
    own = {"cert_file": str(client.certificate), "key_file": str(client.key)}
    tls = TlsOptions(ca_file=str(authority.file), **(own if has_certificate else {}))
    entrances = EtcdEndpoints(
        Config(client_transport_security=security), SourceOptions((URL,), tls)
    )
    problems = list(entrances.check_certificates(parse_web_address(URL)))
    assert ["would also reject clients" in each for each in problems] == [True] * is_refused
