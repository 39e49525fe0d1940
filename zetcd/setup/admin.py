"""Connects to the cluster as root, with a certificate that exists only in this process's memory.

Using an in-memory certificate allows a command to inspect the cluster before writing any files, even if the machine's
own certificates have expired.
"""

from __future__ import annotations

import os
import socket
import ssl
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Final

from msgspec.structs import replace

from zetcd.client import Client, ClientOptions
from zetcd.client.web import TlsOptions, parse_web_address
from zetcd.common.keys import authority
from zetcd.config.urls import HostPort
from zetcd.errors import ExitCode, NotConnected, ZetcdError
from zetcd.messages.cluster import Member
from zetcd.runtime.files.memory_file import create_memory_file
from zetcd.setup.report import SetupError
from zetcd.setup.secret import Authority, ClusterSecret, Generation

#: Each of these timeouts allows for more than ten round trips of 300 ms.
_CONNECT_SECONDS: Final = 5.0
_CALL_SECONDS: Final = 10.0
#: OpenSSL's error codes for a certificate that is not yet valid or has expired.
_OUT_OF_TIME: Final = (9, 10)
#: OpenSSL's error codes for a certificate that was issued for another host name or IP address.
_OTHER_HOST: Final = (62, 64)


@contextmanager
def _memory_file(content: str) -> Iterator[str]:
    """Yield the path of an in-memory file that disappears when the process exits."""
    with os.fdopen(create_memory_file(content.encode()), "rb") as file:
        yield f"/proc/self/fd/{file.fileno()}"


def _temporary_identity(issuer: Authority, subject: authority.Subject) -> str:
    """Issue a certificate and return it with its private key, in PEM format.

    The validity period is copied from the CA, so it does not depend on the local clock.
    """
    pair = issuer.pair()
    times = pair.certificate.not_valid_before_utc.timestamp(), authority.expiry(pair.certificate)
    certificate, key = authority.issue(pair, subject, authority.new_key(), *times)
    return (authority.certificate_pem(certificate) + authority.key_pem(key)).decode()


def client_authorities(generations: Iterable[Generation]) -> str:
    """Return the CA certificates for verifying the server certificate on a member's client port."""
    return "".join(each.clients.certificate for each in generations)


@contextmanager
def _root_client(endpoints: Sequence[str], signer: Generation, trusted: str) -> Iterator[Client]:
    """Yield a client that logs in as root with a certificate issued by ``signer``.

    The client verifies servers against the CA certificates in ``trusted``.
    """
    identity = _temporary_identity(signer.clients, authority.Subject("root"))
    with _memory_file(identity) as own, _memory_file(trusted) as ca_file:
        tls = TlsOptions(ca_file=ca_file, cert_file=own, key_file=own)
        options = ClientOptions(endpoints=tuple(endpoints), timeout=_CALL_SECONDS, tls=tls)
        with Client(options=options) as client:
            yield client


@contextmanager
def connect_as_root(secret: ClusterSecret) -> Iterator[Client]:
    """Yield a client connected to the cluster's voting members, or raise `SetupError` if that fails."""
    trusted = client_authorities(secret.generations)
    with _root_client(_voters(secret), secret.active_generation, trusted) as client:
        yield client


def _voters(secret: ClusterSecret) -> list[str]:
    """Return the voting members' client URLs, as reported by the first endpoint that responds."""
    trusted, causes = client_authorities(secret.generations), []
    advice = "If these members no longer exist, copy join.secret from a running member."
    for endpoint in secret.endpoints:
        cause = why_unreachable(
            endpoint, root_context(secret.active_generation, secret.generations)
        )
        if not cause:
            try:
                with _root_client([endpoint], secret.active_generation, trusted) as client:
                    voters = [e for e in client.member_list().members if not e.is_learner]
                    if client.cluster_id == secret.cluster_id:
                        return list(dict.fromkeys([endpoint, *client_urls(voters)]))
                cause = "this endpoint belongs to a different cluster, possibly one restored from a backup"
            except ZetcdError as error:
                cause = f"the member list request failed ({error})"
                advice = "The cluster may have lost quorum. To check, run this on a member: zetcdctl status"
        causes.append(f"\n  {endpoint}: {cause}")
    raise SetupError(
        f"cannot access the cluster through any endpoint listed in the join secret:{''.join(causes)}\n{advice}",
        ExitCode.JOIN,
    )


def with_current_endpoints(secret: ClusterSecret) -> ClusterSecret:
    """Return the secret with the members that this machine's member knows, or unchanged if it does not respond."""
    own, trusted = secret.endpoints[:1], client_authorities(secret.generations)
    if why_unreachable(own[0], root_context(secret.active_generation, secret.generations)):
        return secret
    with suppress(ZetcdError), _root_client(own, secret.active_generation, trusted) as client:
        urls = client_urls(client.member_list().members)
        return replace(secret, endpoints=tuple(dict.fromkeys([*own, *urls])))
    return secret


def client_urls(members: Iterable[Member]) -> list[str]:
    """Return the URLs on which the given members serve the etcd API over TLS."""
    return [url for each in members for url in each.client_urls if url.startswith("https://")]


def tls_context(
    issuer: Authority, subject: authority.Subject, trusted: str, protocols: Sequence[str] = ()
) -> ssl.SSLContext:
    """Return a mutual TLS context for ``subject``.

    The result is a server context if the subject lists any hosts, and a client context otherwise.
    """
    purpose = ssl.Purpose.CLIENT_AUTH if subject.hosts else ssl.Purpose.SERVER_AUTH
    context = ssl.create_default_context(purpose, cadata=trusted)
    context.verify_mode = ssl.CERT_REQUIRED
    context.hostname_checks_common_name = False
    context.set_alpn_protocols(protocols)
    with _memory_file(_temporary_identity(issuer, subject)) as path:
        context.load_cert_chain(path)
    return context


def root_context(signer: Generation, trusted: Iterable[Generation]) -> ssl.SSLContext:
    """Return a TLS context for connecting to the members' client ports as root."""
    return tls_context(signer.clients, authority.Subject("root"), client_authorities(trusted))


def why_unreachable(url: str, context: ssl.SSLContext) -> str:
    """Attempt a TLS connection to ``url``. Return the reason for any failure, or an empty string on success."""
    address = parse_web_address(url)
    try:
        with socket.create_connection((address.host, address.port), _CONNECT_SECONDS) as plain:
            context.wrap_socket(plain, server_hostname=address.host).close()
    except ssl.SSLCertVerificationError as error:
        if error.verify_code in _OUT_OF_TIME:
            return f"{error.verify_message} according to this machine's clock. Check the clocks on both machines"
        if error.verify_code in _OTHER_HOST:
            return (
                f"the member's certificate was not issued for {address.host}. If the member's address has changed, "
                "update its config.toml and run zetcd renew there, then copy its join.secret again"
            )
        return (
            f"the member's certificate does not match the join secret ({error.verify_message}). The secret "
            "either belongs to another cluster or predates a key rotation"
        )
    except socket.gaierror:
        return f"this machine cannot resolve {address.host}. Add it to DNS or /etc/hosts"
    except OSError as error:
        if HostPort(address.host, address.port).is_loopback:
            return (
                f"{error.strerror or error}. Start the member at this endpoint. The endpoint is a loopback "
                "address, so it is reachable only from that member's machine"
            )
        return f"{error.strerror or error}. Make sure that the member is running and port {address.port} is open"
    return ""


def accepts(endpoint: str, signer: Generation, trusted: str) -> bool:
    """Return whether a member accepts a client certificate issued by ``signer``."""
    try:
        with _root_client([endpoint], signer, trusted) as client:
            client.status()
    except NotConnected:
        return False
    return True
