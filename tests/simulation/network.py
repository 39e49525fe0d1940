"""A simulated network that drops, delays, duplicates and reorders frames, and can be partitioned.

Each direction between two nodes has its own state, so that a partition can be one-way.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable
from typing import Final

from tests.simulation.link import Link
from tests.simulation.snapshot_network import SnapshotNetwork
from tests.simulation.world import World
from zetcd.common.scalars import NodeID
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.raft import ForwardProposal, PeerMessage
from zetcd.runtime.peers.lane_monitor import LinkState
from zetcd.runtime.peers.links import KIND_RAFT, PeerFrame

_PEER: Final = UnionDecoder(PeerMessage)
#: The fraction of frames that are delayed long enough to arrive after an election, or after the receiving process has
#: restarted.
_LATE_SHARE: Final = 1 / 60
LATE_SECONDS: Final = (1.5, 8.0)
#: A callback that observes every outgoing Raft message before network faults are applied.
Tap = Callable[[NodeID, PeerMessage], None]
#: A callback that observes outgoing Raft messages until it returns True.
Snare = Callable[[NodeID, PeerMessage], bool]


class Network:
    """All network links and the endpoints attached to them."""

    def __init__(self, world: World, places: dict[str, NodeID], tap: Tap) -> None:
        self._world = world
        self._rng = world.rng("network")
        self._late_rng = world.rng("late frames")
        self._tap = tap
        #: Maps each peer URL to its node.
        self.places = places
        self.node_ids = sorted(places.values())
        self.links = {
            (sender, to): Link() for sender in self.node_ids for to in self.node_ids if sender != to
        }
        self._ends: dict[NodeID, SimulatedLinks] = {}
        #: Whether connections can close.
        self.has_connections = not world.has_fixed_schedule
        self._close_rng = world.rng("closed connections")
        self._closed_counts: Counter[tuple[NodeID, NodeID]] = Counter()
        self._closed_until: dict[tuple[NodeID, NodeID], float] = {}
        self._crashed: set[NodeID] = set()
        self.snares: list[Snare] = []
        self.snapshots = SnapshotNetwork(world, lambda sender, to: self.links[sender, to])

    def attach(self, node_id: NodeID, end: SimulatedLinks) -> None:
        self._ends[node_id] = end
        self._crashed.discard(node_id)

    def detach(self, node_id: NodeID, end: SimulatedLinks) -> None:
        if self._ends.get(node_id) is end:
            del self._ends[node_id]
            # A machine that loses power closes nothing.
            if self.has_connections and self._close_rng.random() < 0.75:
                self._crashed.add(node_id)
                self._closed_counts.update(pair for pair in self.links if pair[1] == node_id)

    def reset(self, pairs: list[tuple[NodeID, NodeID]], seconds: float) -> None:
        """Close connections between running members for a while. A frame in flight may or may not arrive."""
        self._world.note("reset", f"{len(pairs)} connections for {seconds:.3f} s")
        self._closed_counts.update(pairs)
        self._closed_until.update(dict.fromkeys(pairs, self._world.now + seconds))

    def _is_reset(self, sender: NodeID, to: NodeID) -> bool:
        return self._world.now < self._closed_until.get((sender, to), 0.0)

    def link_state(self, sender: NodeID, to: NodeID) -> LinkState:
        if not self.has_connections or (sender, to) not in self.links:
            return LinkState()
        is_closed = to in self._crashed or self._is_reset(sender, to)
        return LinkState(f"{to:x}", self._closed_counts[sender, to], is_closed)

    def transmit(self, sender: NodeID, to: NodeID, kind: int, body: bytes) -> bool:
        """Send a frame. Return False if the sender can detect that the receiver is down."""
        message = _PEER.decode(body) if kind == KIND_RAFT else None
        if message is not None:
            self._tap(sender, message)
            self.snares = [snare for snare in self.snares if not snare(sender, message)]
        link, rng = self.links[sender, to], self._rng
        frame = PeerFrame(sender, kind, memoryview(body))
        if self._is_reset(sender, to) or (to not in self._ends and rng.random() < 0.5):
            return False
        if link.is_cut or rng.random() < link.loss:
            self._world.counts["lost"] = self._world.counts.get("lost", 0) + 1
            return True
        # Never duplicate a forwarded proposal. A duplicate would be harmful, and real TCP links do not produce any.
        is_twice = rng.random() < link.duplication and not isinstance(message, ForwardProposal)
        copies = 2 if is_twice else 1
        for _ in range(copies):
            if not self._world.is_mild and self._late_rng.random() < _LATE_SHARE:
                self._transmit_late(frame, to)
                continue
            delay = rng.uniform(link.delay_min, link.delay_max)
            self._world.after(delay, lambda: self._arrive(frame, to))
        return True

    def _transmit_late(self, frame: PeerFrame, to: NodeID) -> None:
        """Deliver a frame after a delay of several seconds."""
        meant_for = self._ends.get(to)

        def arrive() -> None:
            is_other = self._ends.get(to) is not meant_for
            self._world.note(
                "outlived" if is_other else "late", f"frame {frame.sender:x} to {to:x}"
            )
            self._arrive(frame, to)

        self._world.after(self._late_rng.uniform(*LATE_SECONDS), arrive)

    def _arrive(self, frame: PeerFrame, to: NodeID) -> None:
        if self._is_reset(frame.sender, to) and self._close_rng.random() < 0.5:
            return
        end = self._ends.get(to)
        if end is not None and not self.links[frame.sender, to].is_cut:
            self._world.note_bytes(frame.body)
            end.frames.append(frame)
            end.wake()

    def heal(self) -> None:
        """Clear the faults on all links."""
        self._closed_until.clear()
        for key in self.links:
            self.links[key] = Link()


class SimulatedSender:
    """The `PeerSender` of one incarnation of a wal actor.

    The sender can reach ``known_peers`` as well as the members in its member table, which may be long out of date if
    the log is behind. The extra peers include every node in mild runs, and none otherwise.
    """

    def __init__(
        self, network: Network, node_id: NodeID, known_peers: dict[NodeID, tuple[str, ...]]
    ) -> None:
        self._network = network
        self._node_id = node_id
        self._known_peers = known_peers
        self._peers = known_peers

    def set_peers(self, peers: dict[NodeID, tuple[str, ...]]) -> None:
        peers = {**self._known_peers, **peers}
        self._peers = {key: urls for key, urls in peers.items() if key != self._node_id and urls}

    def send(
        self, to: NodeID, body: bytes, *, kind: int = KIND_RAFT, is_urgent: bool = True
    ) -> bool:
        if to not in self._peers:
            return False
        return self._network.transmit(self._node_id, to, kind, body)

    def send_once(self, urls: tuple[str, ...], to: NodeID, body: bytes, *, kind: int) -> None:
        del to
        place = self._network.places.get(urls[0]) if urls else None
        if place is not None and place != self._node_id:
            self._network.transmit(self._node_id, place, kind, body)

    def read_events(self) -> None:
        """Do nothing, because `link_state` asks the network."""

    def close(self) -> None:
        """Do nothing, because all sent frames are already in flight."""


class SimulatedLinks(SimulatedSender):
    """The `PeerLinks` of one incarnation of a raft actor."""

    def __init__(
        self,
        network: Network,
        node_id: NodeID,
        known_peers: dict[NodeID, tuple[str, ...]],
        wake: Callable[[], None],
    ) -> None:
        super().__init__(network, node_id, known_peers)
        self.frames: deque[PeerFrame] = deque()
        self.wake = wake
        network.attach(node_id, self)

    def reconnect_entries(self, to: NodeID) -> None:
        """Do nothing, because entries have no connection of their own."""

    def link_state(self, to: NodeID) -> LinkState:
        return self._network.link_state(self._node_id, to)

    def url_in_use(self, to: NodeID) -> str:
        return self._peers.get(to, ("",))[0]

    def is_connected(self, to: NodeID) -> bool:
        return to in self._peers

    def receive(self, limit: int) -> list[PeerFrame]:
        return [self.frames.popleft() for _ in range(min(limit, len(self.frames)))]

    def rejections(self) -> tuple[str, ...]:
        return ()

    def close(self) -> None:
        self._network.detach(self._node_id, self)
