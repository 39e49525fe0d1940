"""Provides the certificates and keys with which benchmarks use mutual TLS.

They are created on first use, and removed when the process exits. The endpoint of a member that uses them starts with
``https://``, which tells every client to present its certificate.
"""

from __future__ import annotations

import argparse
import atexit
import http.client
import shutil
import ssl
import tempfile
import time
from functools import cache
from pathlib import Path

from zetcd.client import ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.client.web import TlsOptions
from zetcd.common.keys import authority
from zetcd.common.keys.curve import write_keys

_LOOPBACK = "127.0.0.1"
_VALID_SECONDS = 30 * 86_400


def add_argument(parser: argparse.ArgumentParser) -> None:
    """Add ``--no-tls``, which clears ``is_tls``."""
    about = "use no encryption; default: mutual TLS for clients and peers"
    parser.add_argument("--no-tls", dest="is_tls", action="store_false", help=about)


def endpoint_at(port: int, host: str = _LOOPBACK, *, is_tls: bool) -> str:
    """Return an endpoint, which has a scheme only if it uses TLS."""
    return f"{'https://' if is_tls else ''}{host}:{port}"


def is_secure(endpoint: str) -> bool:
    """Return whether an endpoint or URL uses TLS."""
    return endpoint.startswith("https://")


def address_of(endpoint: str) -> str:
    """Return the host and port of an endpoint or URL."""
    return endpoint.rpartition("/")[2]


def url_of(endpoint: str) -> str:
    """Return an endpoint with its scheme."""
    return endpoint if is_secure(endpoint) else f"http://{endpoint}"


@cache
def _directory() -> Path:
    path = tempfile.mkdtemp(prefix="zetcd-bench-keys-")
    atexit.register(shutil.rmtree, path, ignore_errors=True)
    return Path(path)


@cache
def _issuer() -> authority.CertificatePair:
    return authority.new_authority("bench-ca", time.time(), time.time() + _VALID_SECONDS)


@cache
def certificates(host: str = _LOOPBACK) -> TlsOptions:
    """Return the files of a server or client on ``host``. Its key is of the kind that ``zetcd init`` creates."""
    now, subject = time.time(), authority.Subject("bench", [host])
    own = authority.issue(_issuer(), subject, authority.new_key(), now, now + _VALID_SECONDS)
    home = Path(tempfile.mkdtemp(dir=_directory()))
    contents = {
        home / "ca.crt": authority.certificate_pem(_issuer().certificate),
        home / "own.crt": authority.certificate_pem(own.certificate),
        home / "own.key": authority.key_pem(own.key),
    }
    for file, content in contents.items():
        file.touch(0o600)
        file.write_bytes(content)
    ca_file, cert_file, key_file = map(str, contents)
    return TlsOptions(ca_file=ca_file, cert_file=cert_file, key_file=key_file)


@cache
def native_keys() -> CurveOptions:
    """Return the key pair that members and native clients share. ZeroMQ uses CURVE instead of TLS."""
    secret, public = write_keys(_directory(), "bench")
    return CurveOptions(server_keys_file=str(public), key_file=str(secret))


def member_flags(endpoint: str) -> list[str]:
    """Return etcd's flags with which the member at an endpoint requires certificates of clients and peers."""
    if not is_secure(endpoint):
        return []
    own = certificates(address_of(endpoint).rpartition(":")[0])
    flags = (
        f"trusted-ca-file={own.ca_file}",
        f"cert-file={own.cert_file}",
        f"key-file={own.key_file}",
        "client-cert-auth",
    )
    return [f"--{side}{flag}" for side in ("", "peer-") for flag in flags]


def client_files(
    endpoint: str, authority_name: str, cert_name: str, key_name: str
) -> dict[str, str]:
    """Return the files that a client needs for an endpoint, keyed by the names that its program gives them."""
    if not is_secure(endpoint):
        return {}
    own = certificates()
    return {authority_name: own.ca_file, cert_name: own.cert_file, key_name: own.key_file}


def client_flags(endpoint: str, *names: str) -> list[str]:
    """Return `client_files` as command-line flags."""
    return [f"--{name}={file}" for name, file in client_files(endpoint, *names).items()]


def client_options(endpoint: str) -> ClientOptions:
    """Return the options with which zetcd's Python client reaches an endpoint of the etcd API."""
    return ClientOptions(tls=certificates()) if is_secure(endpoint) else ClientOptions()


@cache
def _context() -> ssl.SSLContext:
    own = certificates()
    context = ssl.create_default_context(cafile=own.ca_file)
    context.load_cert_chain(own.cert_file, own.key_file)
    return context


def http_connection(endpoint: str, timeout: float) -> http.client.HTTPConnection:
    """Return an unopened HTTP connection to an endpoint or URL."""
    address = address_of(endpoint)
    if is_secure(endpoint):
        return http.client.HTTPSConnection(address, timeout=timeout, context=_context())
    return http.client.HTTPConnection(address, timeout=timeout)
