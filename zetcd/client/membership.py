"""Decides which of a cluster's URLs a client may use, and which it prefers.

See docs/reference/protocol.md, "Following the membership".

Invariant: a URL that is not the client's own is admitted only with the cluster id that an own URL has shown.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator
from itertools import chain, zip_longest
from typing import Final, NamedTuple

from zetcd.client.options import ClientOptions, is_web, parse_endpoint, uses_tls
from zetcd.client.requests import Response
from zetcd.client.responses import DECODE_FAILURES, decode_response
from zetcd.client.web import socket_path_of
from zetcd.common.name_lookup import is_loopback
from zetcd.errors import InvalidArgument
from zetcd.messages.client import HEADER_BYTES, FrameType, unpack_header
from zetcd.messages.cluster import Member

_URLS_MAX: Final = 64
_UNSPECIFIED_HOSTS: Final = ("0.0.0.0", "::", "*")  # noqa: S104 - they are refused
#: How long a client runs before it first asks for the members, so that short programs never do.
_QUIET_SECONDS: Final = 1.0
_LIST_SECONDS: Final = 60.0


class Endpoints(NamedTuple):
    """What a client knows of its cluster's URLs."""

    cluster_id: int
    preferred: tuple[str, ...]
    spares: tuple[str, ...] = ()
    listed: tuple[str, ...] = ()
    #: The own URLs that an earlier list had, and the latest one lacks.
    retired: frozenset[str] = frozenset()
    #: The URL that gave the list.
    source: str = ""
    #: When the list was requested.
    asked_at: float = float("-inf")


class Membership:
    """The endpoints of a client. Its other connections share this object, because any of them may be idle for long."""

    def __init__(self, options: ClientOptions) -> None:
        self.own = own = options.endpoints
        self.is_followed = options.is_following
        self._is_web = is_web(own[0])
        has_tls = any(map(uses_tls, own))
        self._is_encrypted = has_tls if self._is_web else bool(options.curve.server_keys_file)
        self._scheme = "https://" if has_tls else "http://" if self._is_web else "tcp://"
        #: Replaced as a whole, so that other threads need no lock.
        self.endpoints = Endpoints(0, own)

    @property
    def has_several(self) -> bool:
        endpoints = self.endpoints
        return len(endpoints.preferred) + len(endpoints.spares) > 1

    def admits(self, endpoint: str, cluster_id: int) -> bool:
        """Return whether the client may use ``endpoint``, which has shown ``cluster_id``."""
        return endpoint in self.own or 0 != cluster_id == self.endpoints.cluster_id

    def record_welcome(self, endpoint: str, cluster_id: int) -> None:
        """Forget the list if an own URL belongs to another cluster now. An id of 0 is unknown."""
        if endpoint in self.own and cluster_id not in (0, self.endpoints.cluster_id):
            self.endpoints = Endpoints(cluster_id, self.own)

    def record_list(
        self, source: str, cluster_id: int, members: Iterable[Member], asked_at: float
    ) -> None:
        """Replace the list with the one that ``source`` has given, unless another connection has got a later one."""
        old, own = self.endpoints, self.own
        if cluster_id != old.cluster_id or asked_at < old.asked_at:
            return
        urls = (self._usable_urls(each, source) for each in members if not each.is_learner)
        listed = tuple(dict.fromkeys(filter(None, chain(*zip_longest(*urls)))))[:_URLS_MAX]
        retired = old.retired.union(old.listed).intersection(own).difference(listed, (source,))
        had_left = any(each not in own for each in old.preferred)
        if source not in own or (had_left and source in listed):
            preferred = listed or (source,)
        else:
            preferred = tuple(each for each in own if each not in retired)
        spares = tuple(each for each in dict.fromkeys(listed + own) if each not in preferred)
        self.endpoints = Endpoints(cluster_id, preferred, spares, listed, retired, source, asked_at)

    def _usable_urls(self, member: Member, source: str) -> Iterator[str]:
        is_source_local = _is_local(source)
        for text in member.client_urls if self._is_web else member.native_urls:
            with contextlib.suppress(InvalidArgument):
                url = parse_endpoint(text) if text.startswith(self._scheme) else ""
                if not url or _host_of(url) in _UNSPECIFIED_HOSTS:
                    continue
                # An unencrypted connection to this machine may be a tunnel, which the password must not leave.
                if _is_local(url) == is_source_local or (is_source_local and self._is_encrypted):
                    yield url


def _host_of(url: str) -> str:
    return url.partition("://")[2].rpartition(":")[0].strip("[]").lower()


def _is_local(url: str) -> bool:
    return url.startswith("ipc://") or bool(socket_path_of(url)) or is_loopback(_host_of(url))


class ListRequests:
    """Decides when a session asks for the members."""

    def __init__(self) -> None:
        #: The id of the request whose answer is awaited, or 0.
        self.request_id = 0
        #: How often the request has been repeated after a login.
        self.attempts = 0
        self.asked_at = 0.0
        self.due_at = float("inf")
        self._first_at = float("inf")
        #: The URL and the cluster id of the session, and of the one that got the last list.
        self._member = self._source = ("", 0)
        self._fresh_until = 0.0

    def begin_session(self, endpoint: str, cluster_id: int, now: float) -> None:
        self._member = (endpoint, cluster_id)
        self._first_at = min(self._first_at, now + _QUIET_SECONDS)
        self.due_at = self._fresh_until if self._member == self._source else self._first_at
        self.request_id = self.attempts = 0

    def record_request(self, request_id: int, now: float) -> None:
        self.request_id, self.asked_at = request_id, now
        self.due_at = now + _LIST_SECONDS

    def find_answer(self, unread: Callable[[], list[bytes]]) -> Response | None:
        """Return the awaited answer, if it is among the unread frames of a connection that is about to be dropped."""
        with contextlib.suppress(*DECODE_FAILURES):
            for frame in unread() if self.request_id else ():
                header = unpack_header(frame)
                if header.type == FrameType.RES and header.request_id == self.request_id:
                    return decode_response(memoryview(frame)[HEADER_BYTES:])
        return None

    def record_answer(self) -> None:
        self._source, self._fresh_until = self._member, self.due_at
        self.request_id = self.attempts = 0

    def repeat(self, now: float) -> None:
        self.attempts += 1
        self.due_at = now

    def give_up(self, now: float) -> None:
        """Wait for the next regular request."""
        self.attempts = 0
        self.due_at = now + _LIST_SECONDS
