"""In-memory peer links that provide the guarantees of `zetcd.runtime.peers.links` without sockets.

These links are for tests and simulation. Sent frames remain in `MemoryNetwork.in_flight` until the network's owner
delivers them, so the owner controls ordering, delay, loss and duplication. Frames are passed as bytes, so the receiver
decodes exactly what a real network would carry.
"""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

from zetcd.common.scalars import NodeID
from zetcd.runtime.peers.lane_monitor import LinkState
from zetcd.runtime.peers.links import KIND_RAFT, PeerFrame

#: Maximum number of frames queued between two members. Further sends fail, as they would on a full pipe.
_FRAMES_MAX: Final = 4_096


class FrameInFlight(NamedTuple):
    """A frame that has been sent but not yet delivered."""

    sender: NodeID
    to: NodeID
    kind: int
    body: bytes
    #: The lane on which the frame was sent. Frames on the same lane arrive in order, but frames on different lanes may
    #: be reordered.
    is_urgent: bool


class MemoryNetwork:
    """A simulated network that carries all frames between the members of one cluster.

    Invariant: ``in_flight`` contains frames in the order in which they were sent, unless the network's owner modifies
    it.
    """

    def __init__(self) -> None:
        """Create a network with no members."""
        #: The network's owner may drop, duplicate and reorder these frames.
        self.in_flight: deque[FrameInFlight] = deque()
        self._links: dict[NodeID, MemoryPeerLinks] = {}
        #: The state of each one-way link, by sender and receiver. A closed link accepts no frames.
        self.states: dict[tuple[NodeID, NodeID], LinkState] = {}

    def attach(self, node_id: NodeID, links: MemoryPeerLinks) -> None:
        """Make ``node_id`` reachable, replacing any earlier incarnation."""
        self._links[node_id] = links

    def detach(self, node_id: NodeID, links: MemoryPeerLinks) -> None:
        """Remove a dead member, unless another incarnation has already replaced it."""
        if self._links.get(node_id) is links:
            del self._links[node_id]

    def send(self, frame: FrameInFlight) -> bool:
        """Queue a frame. Return False if the receiver is not attached or its queue is full."""
        is_closed = self.states.get(frame[:2], LinkState()).is_closed
        if is_closed or frame.to not in self._links or self._is_full(frame):
            return False
        self.in_flight.append(frame)
        return True

    def _is_full(self, frame: FrameInFlight) -> bool:
        # Count the frames each time instead of maintaining a counter, because the network's owner may modify the queue.
        if len(self.in_flight) < _FRAMES_MAX:
            return False
        return sum(each[:2] == frame[:2] for each in self.in_flight) >= _FRAMES_MAX

    def deliver(self, frame: FrameInFlight) -> bool:
        """Deliver one frame immediately. If the receiver is not attached, drop the frame and return False."""
        links = self._links.get(frame.to)
        if links is None:
            return False
        links.arrived.append(PeerFrame(frame.sender, frame.kind, memoryview(frame.body)))
        return True

    def deliver_all(self) -> int:
        """Deliver everything in flight, in order; return how many frames arrived."""
        return sum(self.deliver(self.in_flight.popleft()) for _ in range(len(self.in_flight)))

    def lose(self, node_id: NodeID) -> int:
        """Drop all frames in flight to or from ``node_id``, and return how many were dropped."""
        kept = [frame for frame in self.in_flight if node_id not in frame[:2]]
        lost = len(self.in_flight) - len(kept)
        self.in_flight = deque(kept)
        return lost


class MemoryPeerSender:
    """The sending side of the in-memory links. Implements `zetcd.runtime.peers.links.PeerSender`."""

    def __init__(self, network: MemoryNetwork, node_id: NodeID) -> None:
        """Create a sender that uses ``network`` on behalf of ``node_id``."""
        self._network = network
        self._node_id = node_id
        #: The most recently configured peer URLs. Frames addressed to any other node are rejected.
        self.peers: dict[NodeID, tuple[str, ...]] = {}

    def set_peers(self, peers: dict[NodeID, tuple[str, ...]]) -> None:
        """Replace the set of known peers."""
        self.peers = {
            each: urls for each, urls in sorted(peers.items()) if each != self._node_id and urls
        }

    def send(
        self, to: NodeID, body: bytes, *, kind: int = KIND_RAFT, is_urgent: bool = True
    ) -> bool:
        """Send a frame without blocking. Return False if the frame was dropped."""
        if to not in self.peers:
            return False
        return self._network.send(FrameInFlight(self._node_id, to, kind, body, is_urgent))

    def send_once(self, urls: tuple[str, ...], to: NodeID, body: bytes, *, kind: int) -> None:
        """Send one frame to a node that is not a peer. The in-memory network routes by id alone."""
        if urls:
            self._network.send(FrameInFlight(self._node_id, to, kind, body, True))

    def read_events(self) -> None:
        """Do nothing, because `link_state` asks the network."""

    def close(self) -> None:
        """Do nothing, because all sent frames are already in flight."""


class MemoryPeerLinks(MemoryPeerSender):
    """The links of one member; implements `zetcd.runtime.peers.links.PeerLinks`."""

    def __init__(self, network: MemoryNetwork, node_id: NodeID) -> None:
        """Attach to ``network`` as ``node_id``."""
        super().__init__(network, node_id)
        #: Frames that have been delivered but not yet read.
        self.arrived: deque[PeerFrame] = deque()
        network.attach(node_id, self)

    def receive(self, limit: int) -> list[PeerFrame]:
        """Return at most ``limit`` frames."""
        return [self.arrived.popleft() for _ in range(min(limit, len(self.arrived)))]

    def reconnect_entries(self, to: NodeID) -> None:
        """Do nothing, because these links have no connections."""

    def link_state(self, to: NodeID) -> LinkState:
        return self._network.states.get((self._node_id, to), LinkState())

    def url_in_use(self, to: NodeID) -> str:
        """Return a peer's first URL."""
        return self.peers.get(to, ("",))[0]

    def rejections(self) -> tuple[str, ...]:
        """Return an empty tuple, because in-memory frames never come from another cluster."""
        return ()

    def close(self) -> None:
        """Detach from the network. Any frames in flight to this member are lost."""
        self.arrived.clear()
        self._network.detach(self._node_id, self)

    def is_connected(self, to: NodeID) -> bool:
        """Return whether the peer is known, since in-memory links do not require a connection."""
        return to in self.peers
