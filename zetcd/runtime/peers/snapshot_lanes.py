"""Transfers snapshots over the peer ports, so that no additional port needs to be opened.

    receiver's snapshot ──own socket──► sender's raft ──► sender's snapshot
    receiver's snapshot ◄── receiver's raft ◄──own socket── sender's snapshot

Each direction uses a dedicated connection, so snapshot chunks never delay heartbeats. A frame contains the fetcher's
attempt number followed by an encoded message. Frames from an earlier attempt are dropped, as if their connection had
been closed.
"""

from __future__ import annotations

import secrets
import struct
from collections import deque
from typing import Final

import zmq

from zetcd.common.scalars import NodeID
from zetcd.messages.codec import DECODE_ERRORS, UnionDecoder, encode
from zetcd.messages.node import MemberTable
from zetcd.messages.snapshot import SnapshotChunk, SnapshotFrame, SnapshotRefused, SnapshotRequest
from zetcd.runtime.peers.links import KIND_SNAPSHOT, pack_header, peer_lane, send_frame
from zetcd.runtime.peers.routes import DIRECT, PeerRoutes
from zetcd.runtime.peers.snapshot_socket import (
    IncomingRequest,
    SnapshotFetcher,
    SnapshotListener,
    SnapshotReply,
)

_Body = SnapshotRequest | SnapshotChunk | SnapshotRefused
_DECODER: Final = UnionDecoder(_Body)
_ATTEMPT: Final = struct.Struct(">I")
#: A receiver id consists of a member id and an attempt number. It cannot be confused with the routing ids that ZeroMQ
#: generates, which are shorter.
_RECEIVER: Final = struct.Struct(">QI")
#: The maximum number of queued frames per connection. If frames are dropped, the receiver requests them again.
_FRAMES_MAX: Final = 64
#: At most this many frames from the raft actor can be queued for the next event loop iteration.
_QUEUED_MAX: Final = 256
#: The scheme for URLs that contain a member id instead of an address.
_MEMBER_SCHEME: Final = "member://"


def is_member_url(url: str) -> bool:
    """Return whether a URL refers to a member's peer port by member id, rather than by address."""
    return url.startswith(_MEMBER_SCHEME)


class SnapshotLanes:
    """Manages the snapshot actor's connections to other members' peer ports, opening them on demand."""

    def __init__(
        self,
        context: zmq.Context[zmq.Socket[bytes]],
        *,
        cluster_id: int,
        node_id: NodeID,
        routes: PeerRoutes = DIRECT,
    ) -> None:
        """Start with no known peers. The raft actor provides their addresses later."""
        self._context = context
        self._cluster_id = cluster_id
        self.node_id = node_id
        self._routes = routes
        self._urls: dict[NodeID, tuple[str, ...]] = {}
        self._lanes: dict[NodeID, zmq.Socket[bytes]] = {}
        #: The attempt number of each member's latest request.
        self._attempts: dict[NodeID, int] = {}
        #: Incoming frames, queued separately for the listener (requests) and the fetcher (responses).
        self.requests: deque[IncomingRequest] = deque(maxlen=_QUEUED_MAX)
        self.responses: deque[tuple[int, SnapshotReply]] = deque(maxlen=_QUEUED_MAX)

    def set_members(self, table: MemberTable) -> None:
        """Update the member addresses, and close any connections to addresses that are no longer current."""
        urls = {each.id: each.peer_urls for each in table.members if each.peer_urls}
        for member in [each for each in self._lanes if urls.get(each) != self._urls.get(each)]:
            self.disconnect(member)
        self._urls = urls

    def enqueue(self, frame: SnapshotFrame) -> None:
        """Queue a frame received on the peer port. Malformed frames are dropped and requested again later."""
        if len(frame.body) < _ATTEMPT.size:
            return
        (number,) = _ATTEMPT.unpack_from(frame.body)
        try:
            message = _DECODER.decode(memoryview(frame.body)[_ATTEMPT.size :])
        except DECODE_ERRORS:
            return
        if isinstance(message, SnapshotRequest):
            self._record_attempt(frame.sender, number)
            self.requests.append(IncomingRequest(_RECEIVER.pack(frame.sender, number), message))
        elif isinstance(message, SnapshotChunk | SnapshotRefused):
            self.responses.append((number, message))

    def _record_attempt(self, member: NodeID, number: int) -> None:
        """Reset the connection to a member when it starts a new transfer attempt.

        The old connection may be dead or clogged with chunks that are no longer needed.
        """
        if member in self._urls and self._attempts.get(member) != number:
            self._attempts[member] = number
            self.disconnect(member)

    def send(self, to: NodeID, number: int, message: _Body) -> bool:
        """Send a message without blocking. Return False if the address is unknown or the queue is full."""
        lane = self._lanes.get(to)
        if lane is None:
            urls = self._urls.get(to)
            if urls is None:
                return False
            lane = self._lanes[to] = peer_lane(
                self._context,
                urls,
                _FRAMES_MAX,
                is_immediate=False,
                is_bulk=True,
                routes=self._routes,
            )
        header = pack_header(KIND_SNAPSHOT, self._cluster_id, self.node_id, to)
        return send_frame(lane, header + _ATTEMPT.pack(number), encode(message))

    def disconnect(self, member: NodeID) -> None:
        """Close the connection to a member, and drop its queued frames."""
        lane = self._lanes.pop(member, None)
        if lane is not None:
            lane.close(0)

    def close(self) -> None:
        """Close all connections."""
        for member in tuple(self._lanes):
            self.disconnect(member)


class LaneListener:
    """The sending side of snapshot transfers. It accepts requests on both the peer port and a dedicated port.

    Members fetch from the dedicated port if there is one, and otherwise from the peer port.
    """

    def __init__(self, lanes: SnapshotLanes, others: SnapshotListener) -> None:
        """Serve requests from both ``lanes`` and ``others``."""
        self._lanes = lanes
        self._others = others

    @property
    def urls(self) -> tuple[str, ...]:
        """The URLs from which other members fetch snapshots."""
        return self._others.urls or (f"{_MEMBER_SCHEME}{self._lanes.node_id:x}",)

    def receive(self, limit: int) -> list[IncomingRequest]:
        requested = self._lanes.requests
        found = [requested.popleft() for _ in range(min(limit, len(requested)))]
        return found + self._others.receive(limit - len(found))

    def send(self, receiver: bytes, response: SnapshotReply) -> bool:
        if len(receiver) != _RECEIVER.size:
            return self._others.send(receiver, response)
        member, number = _RECEIVER.unpack(receiver)
        return self._lanes.send(member, number, response)

    def close(self) -> None:
        self._others.close()


class LaneFetcher:
    """The receiving side of snapshot transfers. It fetches from a member's peer port or snapshot port."""

    def __init__(self, lanes: SnapshotLanes, others: SnapshotFetcher) -> None:
        self._lanes = lanes
        self._others = others
        #: The member to fetch from, or 0 when fetching from a URL.
        self._member: NodeID = 0
        # Start with a random attempt number so that responses meant for a previous process are ignored.
        self._number = secrets.randbits(31)

    def connect(self, url: str) -> None:
        self.close()
        if is_member_url(url):
            self._member = int(url.removeprefix(_MEMBER_SCHEME), 16)
        else:
            self._others.connect(url)

    def send(self, request: SnapshotRequest) -> bool:
        if not self._member:
            return self._others.send(request)
        return self._lanes.send(self._member, self._number, request)

    def receive(self, limit: int) -> list[SnapshotReply]:
        responses = self._lanes.responses
        taken = [responses.popleft() for _ in range(min(limit, len(responses)))]
        found = [response for number, response in taken if self._member and number == self._number]
        return found + self._others.receive(limit)

    def close(self) -> None:
        """Drop the connection."""
        self._others.close()
        if self._member:
            self._lanes.disconnect(self._member)
        self._member = 0
        self._number = (self._number + 1) % (1 << 32)
