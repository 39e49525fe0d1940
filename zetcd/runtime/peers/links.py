"""Transports frames between the raft actors on different nodes, without interpreting them.

Each node binds one PULL socket per peer listen URL, and connects two PUSH sockets, called lanes, to each URL that a
peer advertises. One lane carries small urgent messages (heartbeats, votes and responses) and the other carries log
entries, so a heartbeat is never queued behind megabytes of data. A frame consists of a 28-byte header and a MessagePack
body:

    magic(1) major(1) kind(1) log version(1) cluster id(8) sender(8) receiver(8) | body

The body ends with a checksum of the whole frame (`zetcd.runtime.peers.checksum`). A damaged frame is dropped. That
counts as a reset of the link at both ends, so that the sender does not wait for an answer. A frame without a
checksum comes from a release that is too old, and is only good for naming its sender.

To preserve frame order, only one of a peer's URLs is used at a time. The first URL that works reliably is chosen.
Frames are dropped while a connection is down or its queue is full. Raft tolerates this loss.
"""

from __future__ import annotations

import contextlib
import math
import struct
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, Protocol

import zmq

from zetcd.common.scalars import NodeID
from zetcd.common.version import LOG_VERSION
from zetcd.config.urls import PEER_SCHEMES, parse_url
from zetcd.runtime.flood_gate import FloodGate
from zetcd.runtime.listening import UNREAD_FRAMES_MAX
from zetcd.runtime.peers.checksum import seal, unseal, was_never_sealed
from zetcd.runtime.peers.lane_monitor import Lane, LinkState
from zetcd.runtime.peers.routes import DIRECT, Channel, PeerRoutes
from zetcd.runtime.sockets.calls import send
from zetcd.runtime.sockets.inlet import Inlet

_HEADER: Final = struct.Struct(">BBBBQQQ")
_HEADER_BYTES: Final[int] = _HEADER.size
_MAGIC: Final = 0x70
#: The major version of the peer protocol. It is incremented only for incompatible changes.
PEER_MAJOR: Final = 1

#: The body is a Raft `PeerMessage`.
KIND_RAFT: Final = 1
#: The body is a `PeerControl` message.
KIND_CONTROL: Final = 2
#: The body is a `PeerJoin` message. The cluster id and receiver id in the header are ignored because the sender does
#: not know them yet.
KIND_JOIN: Final = 3
#: The body is a message for the snapshot actor; see `zetcd.runtime.peers.snapshot_lanes`.
KIND_SNAPSHOT: Final = 4
#: The size of the attempt number that precedes the message in the body of a `KIND_SNAPSHOT` frame.
_ATTEMPT_BYTES: Final = 4
#: Tells a peer that one of its frames may have been damaged. The body is `_NO_MESSAGE`.
_KIND_DAMAGE: Final = 7
_NO_MESSAGE: Final = b"\x90"
#: Marks a `KIND_CONTROL` frame that is addressed to this member's id but comes from another cluster. This kind is
#: internal, and is never sent.
KIND_OTHER_CLUSTER: Final = 256
#: The same for a frame that is addressed to another id.
KIND_OTHER_MEMBER: Final = 257

#: The maximum number of frames queued on the connection for urgent messages. This is enough for a few seconds of
#: heartbeats and responses.
_URGENT_FRAMES_MAX: Final = 4_096
#: The maximum number of frames queued on the connection for log entries. Their total size is bounded by Raft's inflight
#: window.
_ENTRIES_FRAMES_MAX: Final = 1_024
#: The maximum number of open connections to non-members. The least recently used connection is closed first.
_NON_MEMBERS_MAX: Final = 16
_POLLOUT: Final = int(zmq.POLLOUT)
#: The maximum number of distinct rejection reasons to retain for logging.
_REJECTIONS_MAX: Final = 16


def pack_header(kind: int, cluster_id: int, sender: NodeID, to: NodeID) -> bytes:
    """Build the header of a frame addressed to a member."""
    return _HEADER.pack(_MAGIC, PEER_MAJOR, kind, LOG_VERSION, cluster_id, sender, to)


def send_frame(socket: zmq.Socket[bytes], head: bytes, message: bytes) -> bool:
    """Send ``head`` and an encoded message with their checksum. Return False if sending would block."""
    content, checksum = seal(head, message)
    return send(socket, content, checksum)


class PeerFrame:
    """A received frame whose header has been validated."""

    __slots__ = ("body", "is_too_old", "kind", "log_version", "sender")

    def __init__(
        self, sender: NodeID, kind: int, body: memoryview, log_version: int = LOG_VERSION
    ) -> None:
        self.sender = sender
        self.kind = kind
        self.body = body
        #: The sender's log format version.
        self.log_version = log_version
        #: Whether the frame has no checksum, because its sender's release is too old to share a cluster with this one.
        self.is_too_old = False


def _opened(frame: bytes, sender: NodeID, kind: int, log_version: int) -> PeerFrame | None:
    """Return a frame with the given header fields, or None if it is damaged."""
    message_start = _HEADER_BYTES + (_ATTEMPT_BYTES if kind == KIND_SNAPSHOT else 0)
    body = unseal(frame, _HEADER_BYTES, message_start)
    if body is not None:
        return PeerFrame(sender, kind, body, log_version)
    if not was_never_sealed(memoryview(frame)[message_start:]):
        return None
    opened = PeerFrame(sender, kind, memoryview(frame)[_HEADER_BYTES:], log_version)
    opened.is_too_old = True
    return opened


def unpack_frame(parts: list[bytes]) -> PeerFrame | None:
    """Parse a frame without checking its recipient.

    Return None if the frame is malformed or damaged, or uses a different protocol version.
    """
    frame = parts[0]
    if len(parts) != 1 or len(frame) < _HEADER_BYTES:
        return None
    magic, major, kind, log_version, _, sender, _ = _HEADER.unpack_from(frame)
    if magic != _MAGIC or major != PEER_MAJOR:
        return None
    return _opened(frame, sender, kind, log_version)


class PeerSender(Protocol):
    """The interface for sending frames to other nodes."""

    def set_peers(self, peers: dict[NodeID, tuple[str, ...]]) -> None:
        """Replace the set of connected peers. The URLs must contain IP addresses rather than host names.

        If a peer's URL changes, frames are sent to the old URL until a connection to the new one is established.
        """
        ...

    def send(
        self, to: NodeID, body: bytes, *, kind: int = KIND_RAFT, is_urgent: bool = True
    ) -> bool:
        """Send a frame without blocking. Return False if it was dropped."""
        ...

    def send_once(self, urls: tuple[str, ...], to: NodeID, body: bytes, *, kind: int) -> None:
        """Send a single frame to a node that is not a peer, without blocking. Delivery is not guaranteed."""
        ...

    def read_events(self) -> None:
        """Learn which connections have opened or closed, and reopen abandoned lanes. Call this regularly."""
        ...

    def close(self) -> None:
        """Close every link."""
        ...


class PeerLinks(PeerSender, Protocol):
    """The interface through which the raft actor talks to other nodes."""

    def receive(self, limit: int) -> list[PeerFrame]:
        """Return up to ``limit`` frames without blocking."""
        ...

    def rejections(self) -> tuple[str, ...]:
        """Return the distinct reasons for which frames were rejected since the last call."""
        ...

    def is_connected(self, to: NodeID) -> bool:
        """Return whether a frame can currently be sent to a peer."""
        ...

    def link_state(self, to: NodeID) -> LinkState:
        """Return the state of the link to a peer, as of the last call to `read_events`."""
        ...

    def url_in_use(self, to: NodeID) -> str:
        """Return the URL currently used to reach a peer, or an empty string if there is none."""
        ...

    def reconnect_entries(self, to: NodeID) -> None:
        """Reopen the connection that carries log entries to a peer, dropping any frames queued on it."""
        ...


class _Lanes:
    """The two connections (lanes) to a peer URL, one for urgent messages and one for log entries.

    An actor that does not send entries uses a single lane.
    """

    __slots__ = ("_connected_at", "_routes", "all", "entries", "urgent", "url")

    def __init__(
        self,
        context: zmq.Context[zmq.Socket[bytes]],
        url: str,
        *,
        has_entries_lane: bool,
        routes: PeerRoutes,
    ) -> None:
        self.url = url
        self._routes = routes
        urgent = partial(_unconnected_lane, context, _URGENT_FRAMES_MAX, routes)
        entries = partial(_unconnected_lane, context, _ENTRIES_FRAMES_MAX, routes, is_bulk=True)
        self.urgent = Lane(urgent, url, routes)
        self.entries = Lane(entries, url, routes) if has_entries_lane else self.urgent
        self.all = [self.urgent, self.entries] if has_entries_lane else [self.urgent]
        #: The time at which the lanes were first seen to be connected. This is reset whenever a check finds them
        #: disconnected.
        self._connected_at = math.inf

    def is_steady(self) -> bool:
        """Return whether the connections have been up long enough that TCP would have detected a dead link."""
        now = time.monotonic()
        self._connected_at = min(self._connected_at, now)
        return self.is_connected() and now - self._connected_at >= self._routes.times.stall

    def is_connected(self) -> bool:
        # Use poll, because this runs twenty times a second and pyzmq's getsockopt costs four times as much.
        lanes = [(self.urgent.socket, _POLLOUT), (self.entries.socket, _POLLOUT)]
        is_connected = len(zmq.zmq_poll(lanes, 0)) == len(lanes)
        if not is_connected:
            self._connected_at = math.inf
        return is_connected

    def close(self, linger_ms: int) -> None:
        for lane in self.all:
            lane.close(linger_ms)


class _Peer:
    """The connections to each of a peer's URLs."""

    __slots__ = ("_current", "_lanes", "_urls", "damaged_count", "is_too_old")

    def __init__(self, first: _Lanes) -> None:
        self._urls: tuple[str, ...] = (first.url,)
        #: The lanes currently in use. If the peer's URL changes, the old lanes are used until the new ones are
        #: connected.
        self._current = first
        self._lanes = {first.url: first}
        #: How often a frame to or from this peer may have been damaged.
        self.damaged_count = 0
        #: Whether the peer's latest frame came from a release that this one refuses. Such a peer is sent nothing,
        #: because it would otherwise count this member as healthy.
        self.is_too_old = False

    def set_urls(self, urls: tuple[str, ...], connect: Callable[[str], _Lanes]) -> None:
        self._urls = urls
        for url in urls:
            if url not in self._lanes:
                self._lanes[url] = connect(url)
        self._close_unused()

    def _close_unused(self) -> None:
        for url in list(self._lanes):
            if url not in self._urls and url != self._current.url:
                self._lanes.pop(url).close(0)

    def current(self) -> _Lanes:
        """Return the lanes to use for sending to this peer.

        Switch to another URL if the current one has failed or is no longer advertised, or if a higher-priority URL is
        working.
        """
        current = self._current
        if len(self._lanes) == 1:
            return current
        if current.url in self._urls and current.is_connected():
            ranked = (self._lanes[url] for url in self._urls)
            self._current = next(each for each in ranked if each is current or each.is_steady())
            return self._current
        connected = [url for url in self._urls if self._lanes[url].is_connected()]
        if connected or not current.is_connected():
            self._current = self._lanes[connected[0] if connected else self._urls[0]]
            self._close_unused()
        return self._current

    def maintain(self, now: float) -> None:
        for lanes in self._lanes.values():
            for lane in lanes.all:
                lane.maintain(now)

    def state(self) -> LinkState:
        current = self.current()
        monitors = [each.urgent.monitor for each in self._lanes.values()]
        used = [each for each in monitors if each.is_open or each.closed_count]
        is_closed = bool(used) and not any(each.is_open for each in used)
        resets = current.urgent.monitor.closed_count + self.damaged_count
        return LinkState(current.url, resets, is_closed)

    def close(self, linger_ms: int) -> None:
        for lanes in self._lanes.values():
            lanes.close(linger_ms)


def peer_inbox(
    context: zmq.Context[zmq.Socket[bytes]], frame_bytes_max: int, routes: PeerRoutes = DIRECT
) -> zmq.Socket[bytes]:
    """Return an unbound socket for receiving frames from peers."""
    socket = context.socket(zmq.PULL)
    socket.setsockopt(zmq.RCVHWM, UNREAD_FRAMES_MAX)
    socket.setsockopt(zmq.MAXMSGSIZE, frame_bytes_max)
    socket.setsockopt(zmq.LINGER, 0)
    routes.set_timeouts(socket)
    return socket


def peer_lane(
    context: zmq.Context[zmq.Socket[bytes]],
    urls: tuple[str, ...],
    frames_max: int,
    *,
    is_immediate: bool = True,
    is_bulk: bool = False,
    routes: PeerRoutes = DIRECT,
) -> zmq.Socket[bytes]:
    """Return a socket for sending frames to one of ``urls``, choosing the first TLS URL if there is one.

    Otherwise, the first URL is used.
    """
    socket = _unconnected_lane(
        context, frames_max, routes, is_immediate=is_immediate, is_bulk=is_bulk
    )
    # Connect to only one URL. A PUSH socket with multiple URLs would distribute frames among them, so they could arrive
    # out of order.
    routes.connect(socket, urls)
    return socket


def _unconnected_lane(
    context: zmq.Context[zmq.Socket[bytes]],
    frames_max: int,
    routes: PeerRoutes,
    *,
    is_immediate: bool = True,
    is_bulk: bool = False,
) -> zmq.Socket[bytes]:
    socket = context.socket(zmq.PUSH)
    socket.setsockopt(zmq.SNDHWM, frames_max)
    # Without IMMEDIATE, frames for a dead peer would accumulate and be delivered long after they have become stale.
    socket.setsockopt(zmq.IMMEDIATE, int(is_immediate))
    socket.setsockopt(zmq.RECONNECT_IVL, 50)
    # Reconnect quickly, because a member that restarts with no data must be contacted within
    # `RaftConfig.founding_wait`.
    socket.setsockopt(zmq.RECONNECT_IVL_MAX, 150)
    # Pings generate traffic so that TCP can detect a silently dropped connection. The ping timeout matters only if a
    # proxy is acknowledging data on the peer's behalf.
    seconds = routes.times.backlog if is_bulk else routes.times.exchange
    socket.setsockopt(zmq.HEARTBEAT_IVL, 1_000)
    socket.setsockopt(zmq.HEARTBEAT_TIMEOUT, int(seconds * 1000))
    socket.setsockopt(zmq.LINGER, 0)
    routes.set_timeouts(socket)
    return socket


class ZmqPeerSender:
    """The sending side of the peer links, implemented with ZeroMQ over TCP."""

    def __init__(
        self,
        context: zmq.Context[zmq.Socket[bytes]],
        *,
        cluster_id: int,
        node_id: NodeID,
        has_entries_lane: bool = False,
        routes: PeerRoutes = DIRECT,
    ) -> None:
        """Create a sender with no peers.

        If ``has_entries_lane`` is set, log entries use a separate connection so that they do not delay urgent frames.
        """
        self._has_entries_lane = has_entries_lane
        self._routes = routes
        self._context = context
        self._cluster_id = cluster_id
        self._node_id = node_id
        self._peers: dict[NodeID, _Peer] = {}
        self._headers: dict[tuple[NodeID, int], bytes] = {}
        #: The connections opened by `send_once`, with their expiry times. They are keyed by URL and ordered by expiry.
        self._non_members: dict[str, tuple[Lane, float]] = {}

    def set_peers(self, peers: dict[NodeID, tuple[str, ...]]) -> None:
        for node_id in self._peers.keys() - {each for each, urls in peers.items() if urls}:
            self._peers.pop(node_id).close(0)
        for node_id, urls in sorted(peers.items()):
            if node_id == self._node_id or not urls:
                continue
            usable = self._routes.usable(urls)
            if node_id not in self._peers:
                self._peers[node_id] = _Peer(self._lanes(usable[0]))
            self._peers[node_id].set_urls(usable, self._lanes)

    def _lanes(self, url: str) -> _Lanes:
        return _Lanes(
            self._context, url, has_entries_lane=self._has_entries_lane, routes=self._routes
        )

    def _current(self, to: NodeID) -> _Lanes | None:
        peer = self._peers.get(to)
        return None if peer is None else peer.current()

    def read_events(self) -> None:
        now = time.monotonic()
        for peer in self._peers.values():
            peer.maintain(now)
        for lane, _ in self._non_members.values():
            lane.maintain(now)

    def url_in_use(self, to: NodeID) -> str:
        lanes = self._current(to)
        return "" if lanes is None else lanes.url

    def is_connected(self, to: NodeID) -> bool:
        peer = self._current(to)
        return peer is not None and peer.is_connected()

    def send(
        self, to: NodeID, body: bytes, *, kind: int = KIND_RAFT, is_urgent: bool = True
    ) -> bool:
        peer = self._peers.get(to)
        if peer is None or peer.is_too_old:
            return False
        lanes = peer.current()
        header = self._headers.get((to, kind))
        if header is None:
            header = pack_header(kind, self._cluster_id, self._node_id, to)
            self._headers[to, kind] = header
        return send_frame((lanes.urgent if is_urgent else lanes.entries).socket, header, body)

    def send_once(self, urls: tuple[str, ...], to: NodeID, body: bytes, *, kind: int) -> None:
        header = pack_header(kind, self._cluster_id, self._node_id, to)
        for url in self._routes.usable(urls):
            # The send fails if the URL is invalid, or if earlier frames are still queued.
            with contextlib.suppress(ValueError, zmq.ZMQError):
                send_frame(self._lane_to_non_member(url).socket, header, body)
        self._close_non_members(time.monotonic())

    def _lane_to_non_member(self, url: str) -> Lane:
        """Return a connection to a non-member.

        The connection remains open as long as it is being used, so that a slow handshake has time to complete.
        """
        parse_url(url, PEER_SCHEMES)
        if url in self._non_members:
            lane = self._non_members.pop(url)[0]
        else:
            create = partial(_unconnected_lane, self._context, 2, self._routes, is_immediate=False)
            lane = Lane(create, url, self._routes)
        self._non_members[url] = (lane, time.monotonic() + self._routes.times.stall)
        return lane

    def _close_non_members(self, now: float) -> None:
        for url, (lane, until) in list(self._non_members.items()):
            if now >= until or len(self._non_members) > _NON_MEMBERS_MAX:
                del self._non_members[url]
                lane.close(0)

    def close(self) -> None:
        """Close all sockets, waiting briefly for pending frames such as a leadership transfer to be sent."""
        for peer in self._peers.values():
            peer.close(200)
        self._close_non_members(float("inf"))


class ZmqPeerLinks(ZmqPeerSender):
    """Peer links implemented with ZeroMQ over TCP."""

    def __init__(
        self,
        context: zmq.Context[zmq.Socket[bytes]],
        listen_urls: Sequence[str],
        *,
        cluster_id: int,
        node_id: NodeID,
        frame_bytes_max: int,
        routes: PeerRoutes = DIRECT,
    ) -> None:
        """Bind the listen URLs.

        Raises:
            PortInUse: another process is already listening on one of the URLs.
            zmq.ZMQError: one of the URLs cannot be used on this machine.
        """
        super().__init__(
            context, cluster_id=cluster_id, node_id=node_id, has_entries_lane=True, routes=routes
        )
        self._inbox = peer_inbox(context, frame_bytes_max, routes)
        routes.bind(self._inbox, listen_urls, Channel.RAFT)
        self.inlet = Inlet(self._inbox)
        self._gate = FloodGate()
        self._rejections: dict[str, None] = {}
        #: Whether a damaged frame has arrived since the peers were last told of one.
        self._has_damage = False

    @property
    def inbox(self) -> zmq.Socket[bytes]:
        """The socket to poll for input."""
        return self._inbox

    def read_events(self) -> None:
        super().read_events()
        if self._has_damage:
            self._has_damage = False
            # The sender's id may be what was damaged, so every link counts as reset.
            for node_id, peer in self._peers.items():
                peer.damaged_count += 1
                self.send(node_id, _NO_MESSAGE, kind=_KIND_DAMAGE)

    def link_state(self, to: NodeID) -> LinkState:
        return self._peers[to].state() if to in self._peers else LinkState()

    def reconnect_entries(self, to: NodeID) -> None:
        """Reopen the connection that carries log entries to a peer, dropping any frames queued on it."""
        lanes = self._current(to)
        if lanes is not None:
            lanes.entries.reopen()

    def receive(self, limit: int) -> list[PeerFrame]:
        """Return up to ``limit`` frames without blocking."""
        if self._non_members:
            self._close_non_members(time.monotonic())
        frames: list[PeerFrame] = []
        messages = self.inlet.take(limit)
        if len(messages) == limit or self._gate.is_active:
            self._gate.record_read(len(messages), limit)
        for parts in messages:
            frame = self._check(parts)
            if frame is not None:
                frames.append(frame)
        return frames

    def _check(self, parts: list[bytes]) -> PeerFrame | None:
        """Return the parsed frame if it is addressed to this node and cluster."""
        frame = parts[0]
        if len(parts) != 1 or len(frame) < _HEADER_BYTES:
            self._has_damage = True
            self._reject("received a malformed frame from a peer")
            return None
        magic, major, kind, log_version, cluster_id, sender, to = _HEADER.unpack_from(frame)
        opened = _opened(frame, sender, kind, log_version)
        if opened is None:
            self._has_damage = True
            self._reject(
                f"a frame that names member {sender:016x} as its sender was damaged on the way; check the network "
                "cards, switches and proxies between the members"
            )
        elif magic != _MAGIC or major != PEER_MAJOR:
            self._reject(
                f"a peer is using protocol version {major}, but this node uses version {PEER_MAJOR}"
            )
        elif kind == KIND_JOIN:
            return opened
        elif cluster_id != self._cluster_id:
            self._reject(
                f"cluster ID mismatch: member {sender:016x} belongs to cluster {cluster_id:016x}, but this node "
                f"belongs to cluster {self._cluster_id:016x}"
            )
            if kind == KIND_CONTROL:
                opened.kind = KIND_OTHER_CLUSTER if to == self._node_id else KIND_OTHER_MEMBER
                return opened
        elif to != self._node_id:
            self._reject(
                f"member {sender:016x} sent a frame addressed to member {to:016x}, but this node is member "
                f"{self._node_id:016x}"
            )
        else:
            peer = self._peers.get(sender)
            if peer is not None:
                peer.is_too_old = opened.is_too_old
                peer.damaged_count += kind == _KIND_DAMAGE
            if kind != _KIND_DAMAGE:
                return opened
        return None

    def _reject(self, reason: str) -> None:
        if len(self._rejections) < _REJECTIONS_MAX:
            self._rejections[reason] = None

    def rejections(self) -> tuple[str, ...]:
        if not self._rejections:
            return ()
        reasons = tuple(self._rejections)
        self._rejections.clear()
        return reasons

    def close(self) -> None:
        self._inbox.close(0)
        super().close()
