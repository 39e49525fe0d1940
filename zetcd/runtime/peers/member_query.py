"""Queries a running cluster for its member list before this node joins it.

The joining node sends a query to each peer URL in ``initial-cluster``, and every running member sends its response to
the node's own peer URLs. `zetcd.core.membership.joining` then derives the node's identity from the responses. Host
names are resolved repeatedly, because DNS may not be available at first. Since ``initial-cluster`` may be out of date,
the node also queries any member that introduces itself.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Final

import zmq

from zetcd.common.name_lookup import NameLookups
from zetcd.common.scalars import NodeID
from zetcd.core.membership import AddressBook, JoinConfig, JoinIdentity, identify, names_in
from zetcd.core.membership.joining import founding_refusal
from zetcd.core.membership.versions import too_old
from zetcd.errors import CannotJoin
from zetcd.messages.base import Message
from zetcd.messages.codec import DECODE_ERRORS, UnionDecoder, encode
from zetcd.messages.node import (
    MembersQuery,
    MembersResponse,
    PeerControl,
    PeerIntroduction,
    PeerJoin,
)
from zetcd.runtime.peers.links import (
    KIND_CONTROL,
    KIND_JOIN,
    ZmqPeerSender,
    peer_inbox,
    unpack_frame,
)
from zetcd.runtime.peers.routes import DIRECT, Channel, PeerRoutes

_DECODER: Final = UnionDecoder(PeerJoin)
_CONTROL_DECODER: Final = UnionDecoder(PeerControl)
#: This node also queries members that contact it first, up to this many. No real cluster reaches this limit.
_INTRODUCED_MAX: Final = 16
#: How often a bootstrapping member repeats its query. The interval is short because the member waits only briefly for
#: responses.
_BOOTSTRAP_INTERVAL_SECONDS: Final = 0.05
#: The timeout is multiplied by this factor while a connection to a member is open. That member may need to resolve this
#: node's host name before it can respond.
_CONNECTED_FACTOR: Final = 9
#: The timeout for resolving host names when comparing URLs. etcd uses the same value.
_LOOKUP_SECONDS: Final = 30.0
_QUERY_INTERVAL_SECONDS: Final = 0.3
_FRAME_BYTES_MAX: Final = 1 << 20
#: etcd's error text for an unreachable cluster.
_UNREACHABLE: Final = (
    "cannot fetch cluster info from peer urls: "
    "could not retrieve cluster information from the given URLs"
)


def query_identity(
    joining: JoinConfig,
    listen_urls: Sequence[str],
    *,
    patience_seconds: float = 0.0,
    routes: PeerRoutes = DIRECT,
) -> JoinIdentity:
    """Query a running cluster to determine the identity of this joining node.

    Args:
        joining: This node's cluster settings.
        listen_urls: The peer URLs to listen on. Their ports are released before the function returns.
        patience_seconds: How long to wait for the first response. The default is derived from the election timeout.
        routes: How to connect to other members.

    Raises:
        CannotJoin: no member responded, those that did are too old, or the responses do not match the configuration.
        PortInUse: another process is already listening on one of the URLs.
    """
    with _listening(joining, listen_urls, routes) as queries:
        return queries.query(patience_seconds or routes.times.exchange)


def find_cluster(
    joining: JoinConfig,
    listen_urls: Sequence[str],
    is_own: Callable[[MembersResponse], bool],
    *,
    seconds: float,
    routes: PeerRoutes = DIRECT,
) -> JoinIdentity | None:
    """Check whether this node's cluster is already running, and if so, return the node's identity.

    This function is used by initial members that start without a log. It returns None if the member may found a
    cluster.

    Args:
        joining: This node's cluster settings.
        listen_urls: The peer URLs to listen on. Their ports are released before the function returns.
        is_own: A function that returns whether a response came from this node's own cluster.
        seconds: How long to wait for responses.
        routes: How to connect to other members.

    Raises:
        ForeignHistory: another cluster that has served lists this node's address.
        CannotJoin: the node's own cluster lists it but does not accept it, or a member calls it but does not respond.
        PortInUse: another process is already listening on one of the URLs.
    """
    with _listening(joining, listen_urls, routes) as queries:
        return queries.poll(is_own, seconds)


@contextmanager
def _listening(
    joining: JoinConfig, urls: Sequence[str], routes: PeerRoutes
) -> Iterator[_MemberQueries]:
    context = zmq.Context(io_threads=1)
    queries = _MemberQueries(context, joining, routes)
    try:
        queries.listen(urls)
        yield queries
    finally:
        queries.close()
        context.term()


class _MemberQueries:
    """Sends member list queries for a joining node and collects the responses."""

    def __init__(
        self, context: zmq.Context[zmq.Socket[bytes]], joining: JoinConfig, routes: PeerRoutes
    ) -> None:
        self._joining = joining
        self._routes = routes
        self._inbox = peer_inbox(context, _FRAME_BYTES_MAX, routes)
        self._links = ZmqPeerSender(context, cluster_id=0, node_id=0, routes=routes)
        #: The URLs to query. They are keyed by a locally assigned number because the member ids are not known yet.
        self._query_urls = {number: (url,) for number, url in enumerate(joining.query_urls, 1)}
        self._names = NameLookups()
        #: The lookup error for each host name that could not be resolved.
        self._name_errors: dict[str, str] = {}
        self._addresses = AddressBook()
        self._addresses.track_members(joining.query_urls)
        self._responses: dict[NodeID, MembersResponse] = {}
        #: The responders whose release is too old. They still prove that the cluster exists.
        self._too_old: set[NodeID] = set()
        #: The members of an existing cluster that already have this node in their member list, and when each last
        #: said so.
        self._introduced: dict[NodeID, float] = {}
        #: The peer URLs of other nodes that are also querying for the member list.
        self._requesters: set[tuple[str, ...]] = set()

    def listen(self, urls: Sequence[str]) -> None:
        """Start listening for responses."""
        self._routes.bind(self._inbox, urls, Channel.RAFT)

    def close(self) -> None:
        """Close all sockets to release their ports."""
        self._inbox.close(0)
        self._links.close()
        self._names.close()

    def query(self, timeout_seconds: float) -> JoinIdentity:
        """Repeat the query until this node's identity can be determined from the responses."""
        started = answered = time.monotonic()
        while True:
            if not self._responses:
                answered = time.monotonic()
            self._query_all(_QUERY_INTERVAL_SECONDS)
            elapsed = time.monotonic() - started
            found = self._decide(time.monotonic() - answered)
            if found is not None:
                return found
            seconds = timeout_seconds * (_CONNECTED_FACTOR if self._may_await_names() else 1)
            if not self._responses and elapsed >= seconds:
                raise CannotJoin(f"{_UNREACHABLE}: {self._timeout_message(seconds)}")

    def _connected_urls(self) -> list[str]:
        return [
            urls[0] for number, urls in self._query_urls.items() if self._links.is_connected(number)
        ]

    def _may_await_names(self) -> bool:
        """Return whether a connected member may need to resolve this node's host name before it can respond."""
        return bool(self._connected_urls() and names_in(self._joining.peer_urls))

    def _timeout_message(self, seconds: float) -> str:
        """Return a message listing the members that did not respond and the possible causes."""
        if not self._query_urls:
            setting = "join" if self._joining.initial_cluster is None else "initial-cluster"
            return f"{setting} does not list any other members"
        requested = ", ".join(urls[0] for urls in self._query_urls.values())
        parts = [f"no response from {requested} within {seconds:g} s"]
        parts += (f"{name}: {error}" for name, error in self._name_errors.items())
        if self._joining.former_id:
            parts.append(
                "this member waits for the survivor; run zetcd recover there, and start it"
            )
        if connected := self._connected_urls():
            parts.append(
                f"connected to {', '.join(connected)}, but the other members respond by opening a separate "
                f"connection to this member at {', '.join(self._joining.peer_urls)}; check that they can resolve "
                "and reach this member's URL"
            )
        return "; ".join(parts)

    def poll(
        self, is_own: Callable[[MembersResponse], bool], seconds: float
    ) -> JoinIdentity | None:
        """Query the cluster for ``seconds``, extending the wait if a reachable member has not responded yet."""
        until = time.monotonic() + seconds
        while True:
            self._query_all(_BOOTSTRAP_INTERVAL_SECONDS)
            responses = [each for each in self._responses.values() if is_own(each)]
            if responses:
                with suppress(CannotJoin):
                    return identify(responses, self._joining, self._names.known)
            if self._responses:
                self._look_up_names()
            refusal = founding_refusal(self._responses.values(), self._joining, self._names.known)
            if refusal is not None:
                # The node's own cluster may list it too, and gets time to connect.
                until = min(until, time.monotonic() + self._routes.times.first_connect)
            if time.monotonic() >= until + self._extra_wait_seconds(has_answers=bool(responses)):
                break
        if founding_refusal(responses, self._joining, self._names.known) is not None:
            # The token is right, so this raises the real cause, such as a version that does not fit.
            return identify(responses, self._joining, self._names.known)
        if refusal is not None:
            raise refusal
        self._refuse_if_called()
        return None

    def _refuse_if_called(self) -> None:
        """Raise `CannotJoin` if a running member still takes this node for its peer, but has sent no member list."""
        since = time.monotonic() - self._routes.times.first_connect
        for sender, called_at in self._introduced.items():
            if sender not in self._responses and called_at >= since:
                asked = ", ".join(urls[0] for urls in self._query_urls.values())
                raise CannotJoin(
                    f"this member has no data, and member {sender:x} of a running cluster calls it as its peer, but "
                    f"does not respond to it. To rejoin that cluster, check that this member can resolve and reach "
                    f"{asked}, and start it again. To found a new one, first stop that cluster"
                )

    def _extra_wait_seconds(self, *, has_answers: bool) -> float:
        """Return the extra time that a bootstrapping member waits when the cluster seems to be running already."""
        if self._introduced.keys() - self._responses.keys():
            return self._routes.times.exchange
        return (
            self._routes.times.first_connect if has_answers or self._is_response_pending() else 0.0
        )

    def _is_response_pending(self) -> bool:
        """Return whether any connected node has sent neither a response nor a query of its own."""
        cluster = self._joining.initial_cluster or {}
        owners = {url: name for name, urls in cluster.items() for url in urls}
        connected = {owners.get(url, url) for url in self._connected_urls()}
        # A member that waits for its first leader both responds and queries.
        responders = {
            frozenset(member.peer_urls)
            for each in self._responses.values()
            for member in each.members
            if member.id == each.sender
        }
        requesters = set(map(frozenset, self._requesters)) - responders
        return len(connected) > len(self._responses) + len(requesters)

    def _query_all(self, seconds: float) -> None:
        self._connect_resolved(time.monotonic())
        self._links.read_events()
        query = encode(MembersQuery(self._joining.peer_urls))
        for number in self._query_urls:
            self._links.send(number, query, kind=KIND_JOIN)
        self._receive_responses(seconds)

    def _connect_resolved(self, now: float) -> None:
        """Connect to the addresses that the host names currently resolve to."""
        for response in self._names.results():
            self._name_errors.pop(response.name, None)
            if response.error:
                self._name_errors[response.name] = response.error
            self._addresses.record_lookup(response.name, response.addresses)
        for number, urls in self._query_urls.items():
            is_connected = self._links.is_connected(number)
            self._addresses.observe(urls, now, is_connected=is_connected)
        for name in self._addresses.due(now):
            self._names.start(name)
        self._links.set_peers(
            {
                number: self._addresses.resolved_urls(urls)
                for number, urls in self._query_urls.items()
            }
        )

    def _receive_responses(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        while (left := until - time.monotonic()) > 0 and self._inbox.poll(int(left * 1000) + 1):
            frame = unpack_frame(self._inbox.recv_multipart())
            # It is safe to drop other kinds of frames. They come from a leader that already knows about this node, and
            # the leader will resend them.
            with suppress(*DECODE_ERRORS):
                if frame is not None and frame.kind == KIND_JOIN:
                    self._handle_message(_DECODER.decode(frame.body))
                    if frame.is_too_old and frame.sender in self._responses:
                        self._too_old.add(frame.sender)
                elif frame is not None and frame.kind == KIND_CONTROL:
                    self._handle_message(_CONTROL_DECODER.decode(frame.body))

    def _handle_message(self, message: Message) -> None:
        if isinstance(message, MembersResponse):
            if all(each.id != self._joining.former_id for each in message.members):
                self._responses[message.sender] = message
        elif isinstance(message, MembersQuery) and len(self._requesters) < _INTRODUCED_MAX:
            self._requesters.add(message.peer_urls)
        elif isinstance(message, PeerIntroduction) and message.peer_urls:
            has_begun = message.greeting is None or message.greeting.has_begun
            if has_begun and len(self._introduced) < _INTRODUCED_MAX:
                self._introduced[message.sender] = time.monotonic()
                self._add_query_target((*message.peer_urls, *message.logged_urls))

    def _add_query_target(self, urls: Sequence[str]) -> None:
        for url in urls:
            is_new = (url,) not in self._query_urls.values()
            if is_new and len(self._query_urls) < len(self._joining.query_urls) + _INTRODUCED_MAX:
                self._query_urls[len(self._query_urls) + 1] = (url,)
        self._addresses.track_members(each[0] for each in self._query_urls.values())

    def _decide(self, elapsed: float) -> JoinIdentity | None:
        """Return this node's identity, or None to keep waiting.

        ``elapsed`` is the time since the first response arrived.

        A lagging member may send a stale member list. This method therefore allows time for more responses to arrive
        before accepting the first response or reporting a mismatch.

        Raises:
            CannotJoin: all responders are too old, or the responses still conflict with the configuration.
        """
        cluster = self._joining.initial_cluster
        others_count = (
            len(self._query_urls)
            if cluster is None
            else max(len(cluster) - 1, len(self._introduced))
        )
        is_complete = len(self._responses) >= others_count
        if not self._responses or not (is_complete or elapsed >= self._routes.times.unit):
            return None
        if self._responses.keys() <= self._too_old:
            sender, response = next(iter(self._responses.items()))
            raise CannotJoin(too_old(sender, response.members))
        try:
            return identify(tuple(self._responses.values()), self._joining, self._names.known)
        except CannotJoin:
            # The URLs may still be equivalent, if one uses a host name where the other uses an IP address.
            unknown = self._look_up_names()
            if elapsed >= (_LOOKUP_SECONDS if unknown else self._routes.times.first_connect):
                raise
            return None

    def _look_up_names(self) -> list[str]:
        """Start resolving the host names in all URLs, and return the names that are still unresolved."""
        unknown = [each for each in self._names_to_compare() if each not in self._names.known]
        for name in unknown:
            self._names.start(name)
        return unknown

    def _names_to_compare(self) -> tuple[str, ...]:
        answered = [each for response in self._responses.values() for each in response.members]
        configured = (self._joining.initial_cluster or {}).values()
        urls = [*self._joining.peer_urls, *(url for each in answered for url in each.peer_urls)]
        return names_in([*urls, *(url for each in configured for url in each)])
