"""Decides which of a cluster's URLs a client may use, and which it prefers.

See docs/reference/protocol.md, "Following the membership".

Invariant: a learned or retired URL is admitted only if the client's keys vouch for it, or if it shows the last
session's cluster id and the id of no removed member.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain, zip_longest
from typing import Final, NamedTuple

from zetcd.client.options import ClientOptions, is_web, parse_endpoint, uses_tls
from zetcd.client.requests import Response
from zetcd.client.responses import DECODE_FAILURES, decode_response
from zetcd.common.name_lookup import is_loopback
from zetcd.errors import InvalidArgument
from zetcd.messages.client import HEADER_BYTES, FrameType, Welcome, unpack_header
from zetcd.messages.cluster import Member

_URLS_MAX: Final = 64
_UNSPECIFIED_HOSTS: Final = ("0.0.0.0", "::", "*")  # noqa: S104 - they are refused
#: How long a client runs before it first asks for the members, so that short programs never do.
_QUIET_SECONDS: Final = 1.0
_LIST_SECONDS: Final = 60.0


class Endpoints(NamedTuple):
    """What a client knows of its cluster's URLs."""

    preferred: tuple[str, ...]
    spares: tuple[str, ...] = ()
    is_following: bool = False
    #: The URLs and the member ids that any list had, with whether the latest one has them. Only own URLs are kept.
    seen: Mapping[str | int, bool] = {}
    #: The URL that gave the list, when it was asked, and its cluster.
    source: str = ""
    asked_at: float = float("-inf")
    cluster_id: int = 0


class Membership:
    """The endpoints of a client. Its other connections share this object, because any of them may be idle for long."""

    def __init__(self, options: ClientOptions) -> None:
        self._own = own = options.endpoints
        self._is_forced = bool(options.follows_members)
        self._is_web = is_web(own[0])
        has_tls = any(map(uses_tls, own))
        has_ca = has_tls and options.tls.ca_file and not options.tls.skips_verification
        self._authenticates = bool(has_ca if self._is_web else options.curve.server_keys_file)
        self._scheme = "https://" if has_tls else "http://" if self._is_web else "tcp://"
        #: The id that the last session showed, or 0.
        self.cluster_id = 0
        #: Replaced as a whole, so that other threads need no lock.
        self.endpoints = Endpoints(own, is_following=self._is_forced)

    @property
    def has_several(self) -> bool:
        endpoints = self.endpoints
        return len(endpoints.preferred) + len(endpoints.spares) > 1

    def trusts(self, endpoint: str) -> bool:
        """Return whether ``endpoint`` needs no check."""
        return endpoint in self._own and self.endpoints.seen.get(endpoint, True)

    def admits(self, endpoint: str, welcome: Welcome) -> bool:
        """Return whether the client may use ``endpoint``, which has answered with ``welcome``."""
        is_member = self.endpoints.seen.get(welcome.member_id, True)
        is_known = is_member and 0 != welcome.cluster_id == self.cluster_id
        return is_known or self._authenticates or self.trusts(endpoint)

    def record_list(
        self, source: str, cluster_id: int, members: Iterable[Member], asked_at: float
    ) -> None:
        """Replace the list with the one that ``source`` has given, unless another connection has got a later one."""
        old, own = self.endpoints, self._own
        if cluster_id != self.cluster_id or asked_at < old.asked_at:
            return
        voters = [each for each in members if not each.is_learner]
        urls = chain(*zip_longest(*map(self._usable_urls, voters)))
        listed = tuple(dict.fromkeys(filter(None, urls)))[:_URLS_MAX]
        is_same = cluster_id == old.cluster_id  # A stranger cannot retire our cluster's URLs.
        seen = {x: False for x, was in old.seen.items() if x != source and (is_same or not was)}
        seen |= {each: True for each in listed if each in own} | {each.id: True for each in voters}
        shared = tuple(each for each in listed if self._is_forced or not is_loopback(_host(each)))
        follows = old.is_following or any(each in own for each in shared)
        learned = shared if follows else ()
        if source not in own or (source in learned and not set(old.preferred) <= set(own)):
            preferred = learned or (source,)
        else:
            preferred = tuple(each for each in own if seen.get(each, True))
        spares = tuple(each for each in dict.fromkeys(learned + own) if each not in preferred)
        self.endpoints = Endpoints(preferred, spares, follows, seen, source, asked_at, cluster_id)

    def _usable_urls(self, member: Member) -> Iterator[str]:
        for text in member.client_urls if self._is_web else member.native_urls:
            with contextlib.suppress(InvalidArgument):
                url = parse_endpoint(text) if text.startswith(self._scheme) else ""
                if url and _host(url) not in _UNSPECIFIED_HOSTS:
                    yield url


def _host(url: str) -> str:
    return url.partition("://")[2].rpartition(":")[0].strip("[]").lower()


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
