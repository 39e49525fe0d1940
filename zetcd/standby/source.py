"""Provides an etcd API client for a standby's source cluster, which can be etcd or zetcd.

All calls are blocking, and `SourceClient` is not thread-safe.

This module does not use `zetcd.client`, because that client hides details that a standby needs: watch fragments,
cluster ids, and which member responded.
"""

from __future__ import annotations

import os
import select
import ssl
import time
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, Self
from urllib.parse import urlsplit

from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import DecodeError, Message

from zetcd import __version__
from zetcd.api.calls import CALLS
from zetcd.api.http2.codes import ConnectionFault
from zetcd.api.protobuf import decode, encode
from zetcd.client.grpc.carrier import Relay
from zetcd.client.grpc.connection import (
    NOT_GRPC,
    CallEnded,
    Connection,
    GoAwayReceived,
    MessageReceived,
)
from zetcd.client.grpc.translation import SNAPSHOT, part_timeout
from zetcd.client.grpc.transport import tls_context
from zetcd.client.web import TlsOptions, WebAddress, parse_web_address
from zetcd.errors import (
    AuthFailed,
    AuthNotEnabled,
    AuthOldRevision,
    Code,
    InvalidArgument,
    InvalidAuthToken,
    UserEmpty,
    UserNotFound,
)
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.base import Message as Struct

#: The default timeout for calls to the source.
CALL_SECONDS: Final = 5.0
_CONNECT_SECONDS: Final = 2.0
#: The maximum number of concurrent requests in `SourceClient.calls`. With an 80 ms round trip time, this allows 6,400
#: requests per second.
_WINDOW: Final = 512
_READ_BYTES: Final = 1024 * 1024
#: Errors that can be resolved by logging in again.
_NEEDS_LOGIN: Final = (InvalidAuthToken.text, AuthOldRevision.text, UserEmpty.text)


@dataclass(frozen=True, slots=True)
class SourceOptions:
    """The endpoints and credentials for connecting to the source cluster."""

    #: The ``http://`` or ``https://`` URLs of the source's members.
    endpoints: tuple[str, ...]
    tls: TlsOptions = field(default_factory=TlsOptions)
    user: str = ""
    password: str = field(default="", repr=False)

    def host_of(self, advertised: Sequence[str]) -> str:
        """Return the host name that the source member at ``pass-to`` should have in its certificate.

        ``advertised`` contains the client URLs that the standby has taken over from that member.
        """
        named = [parse_web_address(each).host for each in self.endpoints]
        own = [urlsplit(each).hostname or "" for each in advertised if each.startswith("https://")]
        return next(each for each in [*filter(named.__contains__, own), *own, *named] if each)


class SourceError(Exception):
    """Raised when a call to the source fails.

    If the code is UNAVAILABLE or DEADLINE_EXCEEDED, the outcome of the call is unknown.
    """

    def __init__(self, endpoint: str, code: Code, text: str) -> None:
        super().__init__(f"{endpoint}: {text}")
        self.endpoint = endpoint
        self.code = code
        self.text = text

    @property
    def is_unknown_call(self) -> bool:
        """Whether the source itself does not know the call. A proxy's 404 says nothing about what is behind it."""
        return self.code is Code.UNIMPLEMENTED and not self.text.startswith(NOT_GRPC)

    @property
    def is_denial(self) -> bool:
        """Whether the source denied access to the caller."""
        is_denied = self.code in (Code.PERMISSION_DENIED, Code.UNAUTHENTICATED)
        return is_denied or self.text in (AuthFailed.text, UserEmpty.text, UserNotFound.text)


class _Certificates:
    """Provides the TLS context for new connections, rebuilding it when a certificate or key file changes."""

    def __init__(self, options: TlsOptions) -> None:
        self._options = options
        self._context = tls_context(options)
        self._stamps: list[tuple[int, int]] = []

    def context(self) -> ssl.SSLContext:
        """Return the current TLS context.

        If a certificate renewal has replaced only some of the files so far, return the last valid context.
        """
        options = self._options
        paths = filter(None, (options.ca_file, options.cert_file, options.key_file))
        with suppress(OSError, InvalidArgument):
            stamps = [(each.st_ino, each.st_ctime_ns) for each in map(os.stat, paths)]
            if stamps != self._stamps:
                self._context = tls_context(options)
                self._stamps = stamps
        return self._context


def _check_encryption(addresses: Sequence[WebAddress], tls: TlsOptions) -> None:
    """Refuse certificates that would be ignored, because their owner counts on encryption."""
    clear = [each for each in addresses if each.scheme != "https"]
    files = {"CACERT": tls.ca_file, "CERT": tls.cert_file, "KEY": tls.key_file}
    given = [name for name, file in files.items() if file]
    if clear and given:
        spellings = (f"--{name.lower()}, ZETCD_STANDBY_{name}, ETCDCTL_{name}" for name in given)
        raise InvalidArgument(
            f"the TLS options would be ignored for the source {clear[0]}: use https://, or remove these from the "
            f"command, the environment and standby.env: {', '.join(spellings)}"
        )


class SourceClient:
    """A connection to the source cluster, opened on first use.

    If the connection is lost, the next call fails over to the next member.
    """

    def __init__(self, options: SourceOptions, pass_to: str = "", host: str = "") -> None:
        """Store the options without connecting.

        Args:
            options: the source's endpoints and credentials.
            pass_to: the ``host:port`` of the source member on this machine. This address is tried first, and again
                after each other one, because all other routes to the source are closed while clients are paused.
            host: the host name in the local source member's certificate; see `SourceOptions.host_of`.

        Raises:
            InvalidArgument: ``options`` specifies an invalid endpoint, or a file that is unusable or would be ignored.
        """
        self._options = options
        self.pass_to = pass_to
        addresses = [parse_web_address(each) for each in options.endpoints]
        _check_encryption(addresses, options.tls)
        has_tls = any(each.scheme == "https" for each in addresses)
        self._tls = _Certificates(options.tls) if has_tls else None
        #: The addresses to try, in order, each paired with the host name expected in its certificate.
        self._addresses: deque[tuple[WebAddress, str]] = deque()
        for each in addresses:
            if pass_to:
                direct = parse_web_address(f"{addresses[0].scheme}://{pass_to}")
                self._addresses.append((direct, host or addresses[0].host))
            self._addresses.append((each, each.host))
        self._link: tuple[Relay, Connection] | None = None
        self._arrived: dict[int, deque[MessageReceived | CallEnded]] = {}
        self._token: str | None = None
        #: The request types that the connected member has rejected as unimplemented.
        self._unimplemented: set[type[Struct]] = set()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def endpoint(self) -> str:
        """The endpoint of the source member that is currently in use."""
        return str(self._addresses[0][0])

    @property
    def is_verified(self) -> bool:
        """Whether the current source member's identity is verified with a certificate."""
        return self._addresses[0][0].scheme == "https" and not self._options.tls.skips_verification

    def close(self) -> None:
        """Close the connection and its streams. The next call reconnects automatically."""
        if self._link is not None:
            self._link[0].close()
        self._link = None
        self._arrived.clear()
        self._unimplemented.clear()

    def fail_over(self) -> None:
        """Close the connection and switch to another member for the next call."""
        self.close()
        self._addresses.rotate(-1)

    # --- calls ------------------------------------------------------------------------------------

    def login(self, seconds: float = CALL_SECONDS) -> None:
        """Fetch a new auth token if a user is configured and the source has authentication enabled.

        `call` and `calls` do this automatically when necessary.
        """
        self._token = None
        token = ""
        if self._options.user:
            request = pb.AuthenticateRequest(
                name=self._options.user, password=self._options.password
            )
            try:
                stream = self._begin("Auth/Authenticate", request, pb.AuthenticateResponse)
                token = stream.only(seconds).token
            except SourceError as error:
                if error.text != AuthNotEnabled.text:
                    raise
        self._token = token

    def call[R: Message](
        self, method: str, request: Message, kind: type[R], seconds: float = CALL_SECONDS
    ) -> R:
        """Call a gRPC method and return its response.

        ``method`` is either a short name, such as ``KV/Range``, or a full path.

        Raises:
            SourceError: the call was rejected or did not complete within ``seconds``.
        """
        return self.calls(method, [request], kind, seconds)[0]

    def call_zetcd[S: Struct](
        self, request: Struct, kind: type[S], seconds: float = CALL_SECONDS
    ) -> tuple[int, S]:
        """Make a zetcd-specific call and return the cluster id and response. Raise the same errors as `call`."""
        # These calls have no generated protobuf classes, so their payloads are carried as unknown fields of an `Empty`
        # message.
        carried = self.call(
            CALLS[type(request)].grpc_path, Empty.FromString(encode(request)), Empty, seconds
        )
        data = carried.SerializeToString()
        try:
            return pb.CompactionResponse.FromString(data).header.cluster_id, decode(kind, data)
        except DecodeError, ValueError:
            raise self.failure(Code.UNAVAILABLE, "cannot decode the response") from None

    def call_if_served[S: Struct](
        self, request: Struct, kind: type[S], seconds: float = CALL_SECONDS
    ) -> tuple[int, S] | None:
        """Make a call like `call_zetcd`, but return None if the source does not implement it.

        This happens when the source is etcd.
        """
        if type(request) not in self._unimplemented:
            try:
                return self.call_zetcd(request, kind, seconds)
            except SourceError as error:
                if error.code is not Code.UNIMPLEMENTED:
                    raise
                if error.is_unknown_call:
                    self._unimplemented.add(type(request))
        return None

    def calls[R: Message](
        self, method: str, requests: Sequence[Message], kind: type[R], seconds: float = CALL_SECONDS
    ) -> list[R]:
        """Send idempotent requests, each with a timeout of ``seconds``, and return the responses in order."""
        try:
            return list(self._responses(method, requests, kind, seconds))
        except SourceError as error:
            # Also log in if a request without a token was denied. The source may have just enabled authentication and
            # taken the user name from the client certificate.
            needs_login = error.text in _NEEDS_LOGIN or (error.is_denial and self._token == "")
            if not needs_login or not self._options.user:
                raise
        self.login(seconds)
        return list(self._responses(method, requests, kind, seconds))

    def _responses[R: Message](
        self, method: str, requests: Sequence[Message], kind: type[R], seconds: float
    ) -> Iterator[R]:
        if self._token is None:
            self.login(seconds)
        waiting: deque[Stream[R]] = deque()
        try:
            for request in requests:
                waiting.append(self._begin(method, request, kind))
                if len(waiting) >= _WINDOW:
                    yield waiting.popleft().only(seconds)
            while waiting:
                yield waiting.popleft().only(seconds)
        finally:
            for each in waiting:
                each.close()

    def stream[R: Message](
        self, method: str, request: Message, kind: type[R], *, ends: bool = True
    ) -> Stream[R]:
        """Start a streaming call that is canceled if the source member loses its leader.

        Pass ``ends=False`` for a watch.

        This method does not refresh the auth token, so use `call` first to get a valid one.
        """
        return self._begin(method, request, kind, {"hasleader": "true"}, ends=ends)

    def snapshot(self, seconds: float) -> Iterator[pb.SnapshotResponse]:
        """Download a snapshot like a `stream`, waiting up to ``seconds`` for each part.

        A zetcd source is told this timeout. Otherwise, it would assume 5 s, and hurry at the expense of its writes.
        """
        metadata = {"hasleader": "true"} | part_timeout(round(1000 * seconds))
        return self._begin(SNAPSHOT, pb.SnapshotRequest(), pb.SnapshotResponse, metadata).all(
            seconds
        )

    def _begin[R: Message](
        self,
        method: str,
        request: Message,
        kind: type[R],
        metadata: dict[str, str] | None = None,
        *,
        ends: bool = True,
    ) -> Stream[R]:
        if self._link is None:
            address, name = self._addresses[0]
            tls = self._tls.context() if self._tls and address.scheme == "https" else None
            agent = f"zetcd-standby/{__version__}"
            self._link = (
                Relay(address, tls, _CONNECT_SECONDS, self._options.tls.server_name or name),
                Connection(authority=address.authority, scheme=address.scheme, agent=agent),
            )
        path = method if method.startswith("/") else f"/etcdserverpb.{method}"
        metadata = (metadata or {}) | ({"token": self._token} if self._token else {})
        connection = self._link[1]
        number = connection.call(path, request.SerializeToString(), metadata, ends=ends)
        self._arrived[number] = deque()
        self._flush()
        return Stream(self, connection, number, kind)

    # --- used by Stream -----------------------------------------------------------------------------

    def take(
        self, connection: Connection, number: int, seconds: float
    ) -> MessageReceived | CallEnded | None:
        """Return the next event for a call, or None if nothing arrives within ``seconds``."""
        deadline = time.monotonic() + seconds
        if self._link is None or self._link[1] is not connection:
            raise SourceError(self.endpoint, Code.UNAVAILABLE, "the connection was lost")
        arrived = self._arrived[number]
        while not arrived:
            if not self._receive(max(deadline - time.monotonic(), 0.0)):
                return None
        event = arrived.popleft()
        if isinstance(event, MessageReceived):
            connection.consumed(number, len(event.message))
            self._flush()
        return event

    def forget(self, connection: Connection, number: int) -> None:
        """Cancel a call if it is still in progress."""
        if self._link is not None and self._link[1] is connection:
            self._arrived.pop(number, None)
            connection.cancel(number)
            self._flush()

    def failure(self, code: Code, text: str) -> SourceError:
        """Build a `SourceError` for the current endpoint, and fail over to another member if that might help."""
        error = SourceError(self.endpoint, code, text)
        if code in (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED):
            self.fail_over()
        return error

    def _flush(self) -> None:
        assert self._link is not None
        carrier, connection = self._link
        output, connection.output = connection.output, bytearray()
        try:
            if output:
                carrier.send(output)
        except OSError:
            return  # The connection is closed. The next read reports the reason.

    def _receive(self, seconds: float) -> bool:
        """Dispatch incoming data to the pending calls; return False if none arrives within ``seconds``."""
        assert self._link is not None
        carrier, connection = self._link
        poller = select.poll()
        poller.register(carrier.socket, select.POLLIN)
        if not poller.poll(seconds * 1000):
            return False
        try:
            data = carrier.socket.recv(_READ_BYTES)
            events = connection.receive(data)
        except OSError:
            data, events = b"", []
        except ConnectionFault as error:
            raise self.failure(Code.UNAVAILABLE, f"HTTP/2 protocol error: {error.reason}") from None
        if not data:
            raise self.failure(Code.UNAVAILABLE, carrier.reason)
        for event in events:
            if isinstance(event, GoAwayReceived):
                raise self.failure(Code.UNAVAILABLE, event.reason)
            if isinstance(event, MessageReceived | CallEnded) and event.stream_id in self._arrived:
                self._arrived[event.stream_id].append(event)
        self._flush()
        return True


class Stream[R: Message]:
    """The stream of responses to a single call."""

    def __init__(
        self, source: SourceClient, connection: Connection, number: int, kind: type[R]
    ) -> None:
        self._source = source
        self._connection = connection
        self._number = number
        self._kind = kind
        #: Whether the source has finished sending responses.
        self.is_complete = False

    def next(self, seconds: float) -> R | None:
        """Return the next response, or None if the stream is complete or nothing arrives within ``seconds``.

        Raises:
            SourceError: the call failed.
        """
        if self.is_complete:
            return None
        event = self._source.take(self._connection, self._number, seconds)
        if isinstance(event, MessageReceived):
            try:
                return self._kind.FromString(event.message)
            except DecodeError:
                raise self._source.failure(Code.UNAVAILABLE, "cannot decode the response") from None
        if event is not None:
            self.close()
            if event.status.code != Code.OK:
                raise self._source.failure(event.status.code, event.status.message)
            self.is_complete = True
        return None

    def all(self, seconds: float) -> Iterator[R]:
        """Yield responses until the call completes, waiting up to ``seconds`` for each one."""
        try:
            while (response := self.next(seconds)) is not None:
                yield response
        finally:
            self.close()
        if not self.is_complete:
            raise self._source.failure(
                Code.DEADLINE_EXCEEDED, f"no response within {seconds:.3g} s"
            )

    def only(self, seconds: float) -> R:
        """Return the single response of a unary call."""
        responses = list(self.all(seconds))
        if len(responses) != 1:
            raise self._source.failure(
                Code.UNAVAILABLE, f"expected one response, but received {len(responses)}"
            )
        return responses[0]

    def close(self) -> None:
        """Cancel the call if it is still in progress."""
        self._source.forget(self._connection, self._number)
