"""Defines the client's options, including endpoints, timeouts and limits."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Final, cast

from zetcd.client.arguments import as_seconds, wrong_type
from zetcd.client.curve import CurveOptions
from zetcd.client.web import WEB_SCHEMES, TlsOptions, parse_web_address, socket_path_of
from zetcd.errors import InvalidArgument

#: The default address on which `zetcd` listens for native protocol clients.
DEFAULT_ENDPOINT: Final = "tcp://127.0.0.1:2382"
DEFAULT_PORT: Final = 2382
#: The default of a client's ``endpoints`` argument. It is compared by identity, because any other empty value, such as
#: that of an unset variable, is a mistake.
FROM_OPTIONS: Final[Iterable[str]] = iter(())

#: A lease is renewed once this fraction of its TTL has elapsed.
RENEW_SHARE: Final = 1 / 3
#: The delay before retrying a failed lease renewal, in seconds.
RENEW_RETRY_SECONDS: Final = 0.5

#: Every client must accept frames up to this size (see docs/reference/protocol.md, "Limits").
_FRAME_BYTES_MIN: Final = 4 << 20

_HOST_AND_PORT: Final = re.compile(
    r"(?P<host>\[[0-9A-Fa-f:.%]+\]|[^\s:/\[\]]+)(?::(?P<port>\d{1,5}))?"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientOptions:
    """Client settings. All durations are in seconds."""

    #: The endpoints to try, in order. Use ``tcp://host:port`` for the native protocol, and ``http://``, ``https://``,
    #: ``unix://`` or ``unixs://`` URLs for the etcd API.
    endpoints: tuple[str, ...] = (DEFAULT_ENDPOINT,)
    #: Whether to learn the members' URLs, and use them when none of ``endpoints`` serves. By default, a client does so
    #: if it has several endpoints, and the members advertise one of them that is not a loopback address.
    follows_members: bool | None = None
    #: The default timeout for a call, including retries and failover.
    timeout: float = 5.0
    #: How long to wait for an endpoint to respond to HELLO before trying the next one.
    connect_timeout: float = 2.0
    #: The delay before reconnecting once every endpoint has failed. The delay doubles after each round of failures, and
    #: jitter is added.
    reconnect_pause: float = 0.05
    #: The maximum delay between rounds of connection attempts.
    reconnect_pause_max: float = 1.0
    #: The delay before retrying a rejected request. The delay doubles with each attempt, and jitter is added.
    retry_pause: float = 0.01
    #: The maximum delay between retries of a request.
    retry_pause_max: float = 0.5
    #: How long the connection can be idle before the client sends a ping. The interval in the server's WELCOME message
    #: overrides this value.
    ping_interval: float = 2.0
    #: The name that identifies this client in the server's log.
    client: str = "zetcd-python"
    #: The token from an earlier login, or "" if there is none.
    token: str = field(default="", repr=False)
    #: The user to log in as, both initially and whenever the token expires. If empty, the client does not log in.
    user: str = ""
    password: str = field(default="", repr=False)
    #: The TLS settings for ``https://`` endpoints.
    tls: TlsOptions = field(default_factory=TlsOptions)
    #: The encryption keys for ``tcp://`` endpoints. Without keys, connections are unencrypted.
    curve: CurveOptions = field(default_factory=CurveOptions)
    #: The maximum frame size accepted from a ``tcp://`` endpoint. The connection is closed if a larger frame arrives.
    #: Large range responses are split across multiple frames.
    frame_bytes_max: int = 1 << 30

    def __post_init__(self) -> None:
        """Reject options that would make every call fail."""
        if not self.endpoints:
            raise InvalidArgument(field="endpoints", value=self.endpoints, limit="non-empty")
        for name in ("timeout", "connect_timeout"):
            value = getattr(self, name)
            if not as_seconds(value, 0.0, name) > 0:
                raise InvalidArgument(field=name, value=value, limit="positive")
        for name in ("user", "password", "token"):
            if (value := getattr(self, name)) and not isinstance(value, str):
                raise wrong_type(name, value, "str")
        if not _FRAME_BYTES_MIN <= self.frame_bytes_max < 1 << 63:
            limit = f"at least {_FRAME_BYTES_MIN} and less than 2**63"
            raise InvalidArgument(field="frame_bytes_max", value=self.frame_bytes_max, limit=limit)
        if len({is_web(each) for each in self.endpoints}) > 1:
            limit = (
                "either all native protocol URLs (tcp://) or all etcd API URLs (http://, https://)"
            )
            raise InvalidArgument(field="endpoints", value=",".join(self.endpoints), limit=limit)

    @property
    def _explains_errors(self) -> bool:
        """Whether errors get the client's own details. Scripts compare zetcdctl's errors with etcdctl's."""
        return self.client != "zetcdctl"

    @property
    def lists_members(self) -> bool:
        """Whether the client asks for the member list, from which it decides whether to follow."""
        return len(self.endpoints) > 1 if self.follows_members is None else self.follows_members


def starting_at(options: ClientOptions, endpoint: str) -> ClientOptions:
    """Return ``options`` with the endpoints rotated, so that ``endpoint`` is tried first if it is one of them."""
    at = options.endpoints.index(endpoint) if endpoint in options.endpoints else 0
    return replace(options, endpoints=options.endpoints[at:] + options.endpoints[:at])


def is_web(endpoint: str) -> bool:
    """Return whether an endpoint uses the etcd API."""
    return endpoint.partition("://")[0].lower() in WEB_SCHEMES or bool(socket_path_of(endpoint))


def uses_tls(endpoint: str) -> bool:
    """Return whether an endpoint is encrypted with TLS."""
    return endpoint.lower().startswith(("https://", "unixs://"))


def _check_encryption(options: ClientOptions) -> None:
    """Refuse certificates or keys that would be ignored, because their owner counts on encryption."""
    has_tls, has_curve = options.tls != TlsOptions(), options.curve != CurveOptions()
    for each in options.endpoints if has_tls or has_curve else ():
        is_encrypted = (has_tls and uses_tls(each)) or (has_curve and not is_web(each))
        if not is_encrypted and not socket_path_of(each):  # A Unix socket has no eavesdroppers.
            kind, scheme = ("TLS", "https") if has_tls else ("CURVE", "tcp")
            raise InvalidArgument(
                f"the {kind} options would be ignored for the endpoint {each!r}: write {scheme}://host:port, or "
                "remove them"
            )


def parse_endpoint(text: str) -> str:
    """Convert ``text`` to a complete URL, adding the default scheme and port if they are missing.

    >>> parse_endpoint("db1:2392"), parse_endpoint("tcp://[::1]"), parse_endpoint("ipc:///run/x")
    ('tcp://db1:2392', 'tcp://[::1]:2382', 'ipc:///run/x')

    Raises:
        InvalidArgument: the text is not a valid endpoint.
    """
    text = text.strip()
    if is_web(text):
        return text if socket_path_of(text) else str(parse_web_address(text))
    scheme, separator, rest = text.rpartition("://")
    if separator and scheme == "ipc" and rest:
        return text
    match = _HOST_AND_PORT.fullmatch(rest.rstrip("/"))
    if (separator and scheme != "tcp") or match is None:
        limit = "tcp://host:port, host:port, http://host:port or https://host:port"
        raise InvalidArgument(field="endpoint", value=text, limit=limit)
    port = int(match["port"] or DEFAULT_PORT)
    if not 0 < port < 65_536:
        raise InvalidArgument(
            field="endpoint", value=text, limit="an address with a port between 1 and 65535"
        )
    return f"tcp://{match['host']}:{port}"


def parse_endpoints(endpoints: str | Iterable[str]) -> tuple[str, ...]:
    """Parse a list or comma-separated string of endpoints, preserving order and removing duplicates."""
    texts = endpoints.split(",") if isinstance(endpoints, str) else endpoints
    found = {parse_endpoint(text): None for text in texts if text.strip()}
    if not found:
        raise InvalidArgument(field="endpoints", value=endpoints, limit="at least one endpoint")
    return tuple(found)


def _texts(endpoints: object) -> str | tuple[str, ...]:
    if isinstance(endpoints, str):
        return endpoints
    is_list = isinstance(endpoints, Iterable) and not isinstance(endpoints, bytes)
    texts = tuple(cast(Iterable[object], endpoints)) if is_list else (endpoints,)
    for each in texts:
        if not isinstance(each, str):
            raise wrong_type("endpoints", each, "str or a list of str")
    return cast(tuple[str, ...], texts)


def merge_options(
    options: ClientOptions | None,
    endpoints: str | Iterable[str],
    timeout: float | None,
    **login: str,
) -> ClientOptions:
    """Return ``options`` with the other arguments applied as overrides.

    ``login`` contains the user, password and token.
    """
    options = replace(options or ClientOptions(), **{k: v for k, v in login.items() if v})  # type: ignore[arg-type]
    if login.get("password") and not options.user:
        raise InvalidArgument(field="user", value="", limit="given together with password")
    if endpoints is not FROM_OPTIONS:
        options = replace(options, endpoints=parse_endpoints(_texts(endpoints)))
    _check_encryption(options)
    if timeout is not None:
        options = replace(options, timeout=timeout)
    return options
