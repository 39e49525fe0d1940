"""Runs three nodes in one thread, with real raft, wal and apply actors and in-memory I/O.

The mailboxes, disks and network links are all simulated.

The test stands in for each node's supervisor, its watch actor and one gateway. The store is a real LMDB database in a
temporary directory. Time passes only when the test advances the clock.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from random import Random

import zmq

from tests.doubles.clock import ManualClock
from tests.doubles.files import MemoryFileSystem
from tests.doubles.links import MemoryNetwork, MemoryPeerLinks, MemoryPeerSender
from tests.doubles.mailbox import MemoryMailbox, MemoryPost
from zetcd.actors import apply_actor
from zetcd.actors.actor import APPLY, RAFT, SUPERVISOR, WAL, WATCH, Actor
from zetcd.actors.raft_actor import RaftActor
from zetcd.actors.run import ActorContext
from zetcd.actors.wal_actor import WalActor, bootstrap_append
from zetcd.config import Config, parse_config
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody, UnaryResponse
from zetcd.messages.codec import UnionDecoder, decoder_of, encode
from zetcd.messages.kv import PutRequest, PutResponse
from zetcd.messages.node import (
    ActorReport,
    ActorRole,
    ApplyReached,
    ApplyResults,
    ChangeMemberRefused,
    Drained,
    EventBatch,
    Hello,
    LeaderInfo,
    LeaderRequest,
    LeaderResponse,
    MemberChanged,
    MemberTable,
    Origin,
    Proposal,
    ProposalBatch,
    Propose,
    ProposeRefused,
    RaftStatus,
    RaftStatusRequest,
    ReadIndex,
    ReadIndexResult,
    Role,
    Shutdown,
    TransferRefused,
)
from zetcd.runtime.files.log_storage import LogOptions, open_log
from zetcd.runtime.mailbox import Address, ReceivedMessage

GATEWAY = Address(ActorRole.GATEWAY, 0)
TICK_SECONDS = 0.02
_Everything = (
    Hello
    | ActorReport
    | Drained
    | LeaderInfo
    | MemberTable
    | ApplyResults
    | ApplyReached
    | ProposeRefused
    | ReadIndexResult
    | RaftStatus
    | EventBatch
    | ChangeMemberRefused
    | TransferRefused
    | MemberChanged
)
_ANSWERS = UnionDecoder(UnaryResponse | ErrorBody)
decode_batch = decoder_of(ProposalBatch).decode


class Neighbour:
    """A stand-in for an actor that records every message it receives."""

    def __init__(self, post: MemoryPost, address: Address, incarnation: int) -> None:
        self.mailbox = MemoryMailbox(post, address, incarnation)
        self.received: list[ReceivedMessage] = []

    def collect(self) -> int:
        fresh = self.mailbox.receive(10_000)
        self.received += fresh
        return len(fresh)

    def of[M: Message](self, kind: type[M]) -> list[M]:
        """Return all messages of the given type received so far."""
        return [each.message for each in self.received if isinstance(each.message, kind)]


class MemoryNode:
    """A node whose actors can be started and killed individually."""

    def __init__(self, cluster: MemoryCluster, config: Config, seed: int) -> None:
        self.cluster = cluster
        self.config = config
        self.id = config.member_id()
        self.rng = Random(seed)
        self.post = MemoryPost(UnionDecoder(_Everything))
        self.disk = MemoryFileSystem()
        self.last_incarnation = 0
        self.last_batch_id = 0
        self.actors: dict[Address, Actor] = {}
        self.supervisor, self.watch, self.gateway = (
            Neighbour(self.post, each, self.next_incarnation())
            for each in (SUPERVISOR, WATCH, GATEWAY)
        )

    def next_incarnation(self) -> int:
        self.last_incarnation += 1
        return self.last_incarnation

    # --- starting and stopping ----------------------------------------------------------------

    def start(self, *addresses: Address) -> None:
        """Start the given actors, or all three by default."""
        for address in addresses or (WAL, APPLY, RAFT):
            mailbox = MemoryMailbox(self.post, address, self.next_incarnation())
            setting = ActorContext(self.config, self.cluster.clock, mailbox, self.cluster.context)
            self.actors[address] = self._build(address, setting)
            for other in (RAFT, WAL, APPLY, SUPERVISOR, WATCH, GATEWAY):
                if other in _NEIGHBOURS[address]:
                    mailbox.greet(other)

    def _build(self, address: Address, setting: ActorContext) -> Actor:
        if address == RAFT:
            links = MemoryPeerLinks(self.cluster.network, self.id)
            return RaftActor(setting, links, self.rng, wall_seconds=self.cluster.wall_seconds)
        if address == APPLY:
            # A thread would not follow the manual clock.
            return apply_actor.build(setting, preloads=False)[0]
        options = LogOptions(
            cluster_id=self.config.cluster_id(), member_id=self.id, segment_bytes=1 << 18
        )
        storage = open_log(self.disk, "/wal", options)
        if storage.is_pristine:
            storage.append([bootstrap_append(self.config)])
        sender = MemoryPeerSender(self.cluster.network, self.id)
        return WalActor(
            setting.mailbox,
            setting.clock,
            storage,
            self.config.wal,
            node_id=self.id,
            sender=sender,
        )

    def kill(self, *addresses: Address, is_power_loss: bool = False) -> None:
        """Kill the given actors without a graceful shutdown, or all of them by default."""
        for address in addresses or tuple(self.actors):
            actor = self.actors.pop(address)
            if address == WAL:
                self.disk = (
                    self.disk.crash(lambda _path, _page: False)
                    if is_power_loss
                    else self.disk.process_crash()
                )
            actor.close()
            self.post.remove(address)

    def turn(self) -> bool:
        """Run one loop iteration of each actor that has pending work, and return whether there was any."""
        now = self.cluster.clock.now()
        has_worked = False
        for address, actor in list(self.actors.items()):
            mailbox = actor.mailbox
            assert isinstance(mailbox, MemoryMailbox)
            is_due = bool(mailbox.inbox) or actor.wait_seconds(now) <= 0.0
            if address == RAFT:
                is_due = is_due or bool(self.links.arrived)
            if actor.is_running and is_due:
                actor.run_once()
                has_worked = True
        for neighbour in (self.supervisor, self.watch, self.gateway):
            has_worked = neighbour.collect() > 0 or has_worked
        return has_worked

    # --- gateway requests and responses -------------------------------------------------------

    @property
    def links(self) -> MemoryPeerLinks:
        links = self.raft._links
        assert isinstance(links, MemoryPeerLinks)
        return links

    @property
    def raft(self) -> RaftActor:
        actor = self.actors[RAFT]
        assert isinstance(actor, RaftActor)
        return actor

    @property
    def info(self) -> LeaderInfo:
        """The latest leader information that the gateway has received."""
        return self.gateway.of(LeaderInfo)[-1]

    @property
    def is_leader(self) -> bool:
        return RAFT in self.actors and self.info.role is Role.LEADER

    def tell(self, to: Address, message: Message, *, sender: Neighbour | None = None) -> bool:
        return (sender or self.gateway).mailbox.send(to, message)

    def propose(
        self, *requests: Proposal, incarnation: int = 0, start_id: int = 0, bound_term: int = 0
    ) -> int:
        """Propose a batch on behalf of the gateway, and return the batch id."""
        self.last_batch_id += 1
        mailbox = self.gateway.mailbox
        origin = Origin(self.id, GATEWAY.role, 0, incarnation or mailbox.incarnation, start_id)
        batch = ProposalBatch(origin, self.last_batch_id, requests)
        assert mailbox.send(RAFT, Propose(self.last_batch_id, encode(batch), bound_term=bound_term))
        return self.last_batch_id

    def answers(self, batch_id: int) -> list[UnaryResponse | ErrorBody]:
        """Return the decoded results of a batch, which must have received exactly one response."""
        (results,) = [each for each in self.gateway.of(ApplyResults) if each.batch_id == batch_id]
        return [_ANSWERS.decode(bytes(body)) for body in results.bodies]

    def is_answered(self, batch_id: int) -> bool:
        return any(each.batch_id == batch_id for each in self.gateway.of(ApplyResults))

    def put(self, key: bytes, value: bytes = b"") -> PutResponse:
        """Send a put through this node and wait for the response."""
        batch_id = self.propose(PutRequest(key, value))
        self.cluster.settle()
        (answer,) = self.answers(batch_id)
        assert isinstance(answer, PutResponse)
        return answer

    def restart_gateway(self) -> None:
        self.gateway = Neighbour(self.post, GATEWAY, self.next_incarnation())
        for each in (RAFT, APPLY):
            self.gateway.mailbox.greet(each)

    def read_index(self, request_id: int = 1) -> ReadIndexResult:
        """Request a read index on behalf of the gateway, and wait for the result."""
        assert self.tell(RAFT, ReadIndex(request_id))
        self.cluster.settle()
        result = self.gateway.of(ReadIndexResult)[-1]
        assert result.request_id == request_id
        return result

    def ask_leader(self, *questions: Message) -> LeaderResponse:
        """Send requests to the leader's lessor on behalf of the gateway, and wait for the response."""
        before = len(self.gateway.of(LeaderResponse))
        assert self.tell(RAFT, LeaderRequest(before + 1, encode(questions)))
        self.cluster.settle()
        (answer,) = self.gateway.of(LeaderResponse)[before:]
        assert answer.request_id == before + 1
        return answer

    def status(self) -> RaftStatus:
        """Query the raft actor's status without advancing the clock."""
        self.tell(RAFT, RaftStatusRequest(7))
        self.cluster.settle()
        return self.gateway.of(RaftStatus)[-1]

    def shut_down(self, *addresses: Address, drain_seconds: float = 1.0) -> None:
        for address in addresses:
            assert self.tell(address, Shutdown(drain_seconds), sender=self.supervisor)


#: The actors that each actor greets at startup.
_NEIGHBOURS = {
    WAL: (SUPERVISOR, RAFT),
    RAFT: (SUPERVISOR, WAL, APPLY, WATCH, GATEWAY),
    APPLY: (SUPERVISOR, RAFT, WATCH, GATEWAY),
}


class MemoryCluster:
    """A set of nodes connected by an in-memory network into which tests can inject faults."""

    def __init__(self, directory: Path, names: str = "abc", settings: str = "") -> None:
        self.clock = ManualClock(10.0)
        #: The time of day. Members measure their distances only if it is set before they start.
        self.wall_seconds: Callable[[], float] | None = None
        self.network = MemoryNetwork()
        #: A hook that runs before frames are delivered and may drop some of them.
        self.network_filter: Callable[[], None] = lambda: None
        self.context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        members = ",".join(f"{name}=tcp://10.0.0.{ord(name)}:2380" for name in names)
        self.nodes = [
            MemoryNode(
                self,
                parse_config(
                    f'name = "{name}"\ndata-dir = "{directory}/{name}"\n'
                    f'initial-cluster = "{members}"\n'
                    f'initial-advertise-peer-urls = ["tcp://10.0.0.{ord(name)}:2380"]\n'
                    f'listen-peer-urls = ["tcp://127.0.0.1:2380"]\n{settings}'
                ),
                seed,
            )
            for seed, name in enumerate(names)
        ]

    def close(self) -> None:
        for node in self.nodes:
            node.kill()
        self.context.term()

    def start(self) -> MemoryNode:
        """Start all nodes, and return the first leader once every node has recognized it."""
        for node in self.nodes:
            node.start()
        return self.wait_for_leader()

    def settle(self) -> None:
        """Process all pending work without advancing the clock."""
        for _ in range(2_000):
            has_worked = [node.turn() for node in self.nodes]
            self.network_filter()
            if not self.network.deliver_all() and not any(has_worked):
                return
        message = "the nodes do not come to rest"
        raise AssertionError(message)

    def advance(self, seconds: float) -> None:
        """Advance the clock one tick at a time."""
        for _ in range(round(seconds / TICK_SECONDS)):
            self.clock.advance(TICK_SECONDS)
            self.settle()

    def wait_for_leader(self, *, but: MemoryNode | None = None) -> MemoryNode:
        """Advance the clock until all running nodes agree on a leader other than ``but``."""
        for _ in range(500):
            self.advance(TICK_SECONDS)
            living = [n for n in self.nodes if RAFT in n.actors and n.raft.is_running]
            leaders = [node for node in living if node.is_leader and node is not but]
            if len(leaders) == 1 and all(n.info.leader == leaders[0].id for n in living):
                return leaders[0]
        message = "no leader"
        raise AssertionError(message)

    def assert_in_step(self) -> None:
        """Assert that all stores have the same index and revision."""
        facts = [dict(node.actors[APPLY].facts()) for node in self.nodes]
        stores = [(each["applied"], each["revision"]) for each in facts]
        assert len(set(stores)) == 1, stores

    def others(self, node: MemoryNode) -> list[MemoryNode]:
        return [each for each in self.nodes if each is not node]
