"""Checks that clients and peers trust the system's CAs, even on a Python that has a bundle of its own."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys

import pytest
from cryptography import x509

from tests.certificates import Authority
from tests.integration.name_server import has_namespaces

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(not has_namespaces(), reason="it takes mounts of its own (unshare, ip)"),
]

PRINT_TRUSTED = """
from zetcd.client.grpc.transport import TlsOptions, tls_context
from zetcd.config import Config, TransportSecurity
from zetcd.runtime.tls.contexts import client_side
for context in (tls_context(TlsOptions()), client_side(Config(), TransportSecurity())):
    print(*(each["serialNumber"] for each in context.get_ca_certs()))
"""


def trusted(system, **variables):
    """Return the serial numbers that a client and a peer trust if ``system`` is the system's only CA."""
    folder = system.file.parent / "certs"
    folder.mkdir(exist_ok=True)
    shutil.copy(system.file, folder / "ca-certificates.crt")
    script = 'mount --bind "$0" /etc/ssl/certs && exec "$@"'
    command = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, folder]
    clean = {name: value for name, value in os.environ.items() if not name.startswith("SSL_CERT_")}
    printed = subprocess.check_output(
        [*command, sys.executable, "-c", PRINT_TRUSTED], env=clean | variables, text=True
    )
    return [[int(each, 16) for each in line.split()] for line in printed.splitlines()]


def serial_of(authority):
    return x509.load_pem_x509_certificate(authority.file.read_bytes()).serial_number


def test_only_the_systems_authorities_are_trusted_unless_a_variable_names_others(tmp_path):
    for name in ("system", "other"):
        (tmp_path / name).mkdir()
    system, other = Authority(tmp_path / "system"), Authority(tmp_path / "other")
    assert trusted(system) == [[serial_of(system)]] * 2
    assert trusted(system, SSL_CERT_FILE=str(other.file)) == [[serial_of(other)]] * 2
