"""Identifies which service is listening on a port that does not speak the expected protocol.

Each member listens on three ports that are easy to mix up: the etcd API port, the native port and the peer port.
"""

from __future__ import annotations

import contextlib
import socket
import threading
import time
from collections.abc import Callable, Sequence
from enum import Enum
from typing import Final, NamedTuple
lazy import ssl

lazy from zetcd.api.http2.frames import PREFACE

ENCRYPTED: Final = (
    "the endpoint requires encryption: specify a file containing the members' public keys (cacert)"
)
CLEAR: Final = "the endpoint is unencrypted, but keys were specified (cacert): omit them if you trust the network"

#: The timeout for establishing a connection.
_TIMEOUT_SECONDS: Final = 1.0
#: The total time allowed for probing a reachable endpoint. Probes usually finish much sooner.
_PROBE_SECONDS: Final = 3.0
#: How long to wait for a probe response, on top of the time needed for two round trips.
_SILENCE_SECONDS: Final = 0.3
_READ_BYTES: Final = 4096
#: The signature that starts a ZMTP 3.0 greeting (RFC 23). It is followed by the version, the security mechanism and
#: padding.
_ZMTP_SIGNATURE: Final = b"\xff" + bytes(8) + b"\x7f"
#: ZeroMQ ignores the padding. Ours ends like an HTTP request, so that a web server rejects the greeting at once instead
#: of waiting for the rest of the line.
_ZMTP_GREETING: Final = (_ZMTP_SIGNATURE + b"\x03\x00NULL").ljust(
    49, b"\0"
) + b" / HTTP/1.1\r\n\r\n"
_ZMTP_READY: Final = b"\x05READY"
#: The number of greeting bytes that a peer must receive before it sends its security mechanism.
_ZMTP_VERSION_BYTES: Final = 12
#: The padding at the end of a ZMTP greeting.
_ZMTP_FILLER: Final = bytes(31)


class PortService(Enum):
    """The type of service listening on a port."""

    UNKNOWN = "unknown"
    ETCD = "etcd API"
    ETCD_TLS = "etcd API over TLS"
    NATIVE = "native protocol"
    PEERS = "other members"


class _ProbeResponse(NamedTuple):
    """A server's response to a probe."""

    data: bytes
    #: Whether the server closed the connection, which indicates that it speaks a different protocol.
    is_ended: bool


class PortDiagnoser:
    """Diagnoses native endpoints whose connections close before the handshake completes.

    The probes run in the background.
    """

    def __init__(self) -> None:
        #: The endpoints where the latest connection attempt was not refused, but the handshake never completed.
        self._suspects: set[str] = set()
        #: The probe result for each endpoint, or "" if the probe found no problem or is still running.
        self._results: dict[str, str] = {}

    def connecting(self, endpoint: str) -> str:
        """Record a connection attempt, and describe any known problem with the endpoint. Return "" if there is none."""
        if self._results.get(endpoint):
            self._suspects.discard(endpoint)
            return self._results.pop(endpoint)
        if endpoint in self._suspects and endpoint not in self._results:
            self._results[endpoint] = ""
            threading.Thread(target=self._probe, args=(endpoint,), daemon=True).start()
        self._suspects.add(endpoint)
        return ""

    def skip_probe(self, endpoint: str) -> None:
        """Record that an endpoint does not need probing, because it speaks ZeroMQ or nothing is listening on it."""
        self._suspects.discard(endpoint)

    def _probe(self, endpoint: str) -> None:
        with contextlib.suppress(ValueError):
            self._results[endpoint] = advice("tcp", *address_of(endpoint))


def service_at(host: str, port: int, patience: float = 0.0) -> PortService:
    """Identify the service listening at an address.

    This usually takes milliseconds. A slow server gets ``patience`` more seconds for each HTTP or TLS response.
    """
    try:
        return _service(_zmtp_response(host, port), host, port, patience)
    except OSError:
        return PortService.UNKNOWN  # Nothing is listening.


def _service(zmtp_answer: bytes, host: str, port: int, patience: float = 0.0) -> PortService:
    """Identify the service at an address based on how it responded to a ZeroMQ greeting.

    Raises:
        OSError: the connection could not be established.
    """
    if zmtp_answer.startswith(_ZMTP_SIGNATURE[:1]):
        # Only peer ports use a PULL socket. ZeroMQ sends the socket type after its greeting.
        return PortService.PEERS if b"PULL" in zmtp_answer else PortService.NATIVE
    answer = zmtp_answer
    if not answer.startswith(b"HTTP/"):
        question = f"GET /version HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n".encode()
        answer = _send_probe(host, port, question, b"\n", patience=patience).data
    if answer.startswith(b"HTTP/") and b"HTTPS" not in answer:
        return PortService.ETCD
    return PortService.ETCD_TLS if _speaks_tls(host, port, patience) else PortService.UNKNOWN


def address_of(endpoint: str) -> tuple[str, int]:
    """Return the host and port of a native endpoint.

    Raises:
        ValueError: the endpoint does not contain a host and port.
    """
    host, _, port = endpoint.removeprefix("tcp://").rpartition(":")
    return host.strip("[]"), int(port)


def is_encrypted(host: str, port: int) -> bool | None:
    """Return whether a native port accepts only encrypted connections.

    Return None if no greeting is received, for example because the member behind a proxy is down.

    Raises:
        OSError: the connection could not be established.
    """
    question = _ZMTP_GREETING[:_ZMTP_VERSION_BYTES]
    greeting = _send_probe(host, port, question, _ZMTP_FILLER).data
    if b"CURVE" in greeting:
        return True
    return False if b"NULL" in greeting else None


def diagnose_endpoints(endpoints: Sequence[str], *, has_keys: bool = False) -> dict[str, str]:
    """Return the problem of each endpoint that cannot work as it is written. One that is merely down has none.

    Without this check, ZeroMQ would wait indefinitely for a response and the call would time out.

    Args:
        endpoints: the endpoints to check, in the form ``tcp://host:port``.
        has_keys: whether the client is configured to use encryption.
    """
    found = dict.fromkeys(endpoints, "")
    is_reached = threading.Event()

    def probe(endpoint: str) -> None:
        with contextlib.suppress(OSError):
            found[endpoint] = _diagnosis(*address_of(endpoint), has_keys, is_reached.set)

    probers = [threading.Thread(target=probe, args=(each,), daemon=True) for each in found]
    for prober in probers:
        prober.start()
    # Wait only briefly, because the client detects an unresponsive DNS server or host on its own.
    if is_reached.wait(_TIMEOUT_SECONDS / 2):
        for prober in probers:
            prober.join(_PROBE_SECONDS)
    return {each: problem for each, problem in found.items() if problem}


def _diagnosis(host: str, port: int, has_keys: bool, on_reached: Callable[[], object]) -> str:
    """Describe what is wrong with a native endpoint, or return "" if no problem is detected.

    Raises:
        OSError: the connection could not be established.
    """
    if has_keys and is_encrypted(host, port):
        return ""
    answer = _zmtp_response(host, port, on_reached)
    if b"ROUTER" in answer:
        return CLEAR if has_keys else ""
    if answer.startswith(_ZMTP_SIGNATURE[:1]) and is_encrypted(host, port):
        return ENCRYPTED
    return _advice("tcp", host, port, _service(answer, host, port))


def advice(scheme: str, host: str, port: int) -> str:
    """Suggest a fix if an endpoint's scheme does not match the service on its port. Otherwise, return ""."""
    return _advice(scheme, host, port, service_at(host, port))


def _advice(scheme: str, host: str, port: int, service: PortService) -> str:
    shown = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    if service is PortService.PEERS:
        return f"port {port} is a peer port, not a client port: use the member's client URL, such as http://{host}:2379"
    if service is PortService.NATIVE and scheme != "tcp":
        return f"port {port} serves zetcd's native protocol: use tcp://{shown}"
    if service is PortService.ETCD and scheme != "http":
        return f"port {port} serves the etcd API: use http://{shown} (unencrypted)"
    if service is PortService.ETCD_TLS and scheme != "https":
        return f"port {port} requires TLS: if it is a client port, use https://{shown}"
    if service is PortService.ETCD and _refuses_http2(host, port):
        return f"port {port} serves HTTP but not gRPC: use the member's client URL"
    return ""


def _refuses_http2(host: str, port: int) -> bool:
    """Return whether the server rejects HTTP/2 on a new connection.

    HTTP/2 support is checked again because an earlier rejection may have come from a load balancer with no available
    backend.
    """
    try:
        answer = _send_probe(host, port, PREFACE, b"\0")
    except OSError:
        return False
    return answer.data.startswith(b"HTTP/") or (answer.is_ended and not answer.data)


def _zmtp_response(host: str, port: int, on_reached: Callable[[], object] = bool) -> bytes:
    """Return the handshake bytes sent by a ZeroMQ server, or whatever another kind of server answers.

    A server that requires encryption closes the connection as soon as it has read our full greeting, so its own
    greeting may be lost. The connection remains open as long as we have not sent our security mechanism.

    Raises:
        OSError: the connection could not be established.
    """
    answer = _send_probe(host, port, _ZMTP_GREETING, _ZMTP_READY, on_reached)
    if answer.data or not answer.is_ended:
        return answer.data
    return _send_probe(host, port, _ZMTP_GREETING[:_ZMTP_VERSION_BYTES], _ZMTP_FILLER).data


def _send_probe(
    host: str,
    port: int,
    question: bytes,
    end: bytes,
    on_reached: Callable[[], object] = bool,
    *,
    patience: float = 0.0,
) -> _ProbeResponse:
    """Send a probe and return the response, reading until ``end``, an HTTP status line, or silence.

    Raises:
        OSError: the connection could not be established.
    """
    answer, began = b"", time.monotonic()
    with socket.create_connection((host, port), _TIMEOUT_SECONDS) as connection:
        on_reached()
        silence = _SILENCE_SECONDS + 2 * (time.monotonic() - began)
        connection.settimeout(silence + patience)
        try:
            connection.sendall(question)
            while (b"\n" if answer.startswith(b"HTTP/") else end) not in answer:
                data = connection.recv(_READ_BYTES)
                if not data:
                    return _ProbeResponse(answer, is_ended=True)
                answer += data
                connection.settimeout(silence)
        except TimeoutError:
            return _ProbeResponse(answer, is_ended=False)
        except OSError:
            return _ProbeResponse(answer, is_ended=True)
    return _ProbeResponse(answer, is_ended=False)


def _speaks_tls(host: str, port: int, patience: float) -> bool:
    # The probe only performs a handshake, so there is no need to verify the server's identity.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.set_alpn_protocols(["h2", "http/1.1"])
    try:
        with (
            socket.create_connection((host, port), _TIMEOUT_SECONDS + patience) as connection,
            context.wrap_socket(connection, server_hostname=host),
        ):
            return True
    except ssl.SSLError as error:
        # A TLS server that requires a client certificate may respond with an alert.
        return "ALERT" in (error.reason or "")
    except OSError:
        return False
