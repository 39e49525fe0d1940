"""Test harness for a gateway core, with an in-memory store and simulated actors that respond on demand."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace

import msgspec

from tests.doubles.backend import MemoryBackend
from zetcd.config.sections import GatewayConfig
from zetcd.core.apply import Applier, ApplierOptions
from zetcd.core.apply.tables import Identity, initialise
from zetcd.core.lease import Lessor
from zetcd.gateway.native.gateway import GatewayReady, NativeGateway
from zetcd.gateway.options import GatewayOptions
from zetcd.messages.base import Message
from zetcd.messages.client import (
    FENCE,
    HEADER_BYTES,
    ClientHello,
    ErrorBody,
    FrameHeader,
    FrameType,
    GoAway,
    UnaryResponse,
    Welcome,
    pack_frame,
    unpack_header,
)
from zetcd.messages.cluster import Member
from zetcd.messages.codec import UnionDecoder, decoder_of, encode
from zetcd.messages.kv import PutRequest
from zetcd.messages.node import (
    ActorRole,
    ApplyReached,
    ApplyWait,
    Defragment,
    LeaderInfo,
    LeaderRequest,
    LeaderResponse,
    MemberTable,
    MemberVersion,
    Origin,
    PasswordHash,
    Propose,
    RaftStatusRequest,
    ReadIndex,
    ReadIndexResult,
    Role,
    SnapshotDrop,
    SnapshotRead,
    TransferLeader,
    WatchForward,
    WatchRegister,
    WatchSessionClosed,
)
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.watch import WatchResponse

ASKING = ClientHello(features=(FENCE,))

NODE = 0x1234
TERM = 5
MEMBERS = (
    Member(NODE, "node0", ("tcp://127.0.0.1:1",), (), native_urls=("tcp://127.0.0.1:2",)),
    Member(NODE + 1, "node1", ("tcp://127.0.0.1:3",)),
    Member(NODE + 2, "node2", ("tcp://127.0.0.1:4",), is_learner=True),
)
_decode_response = UnionDecoder(UnaryResponse).decode
_BODIES = {
    FrameType.WELCOME: decoder_of(Welcome).decode,
    FrameType.ERR: decoder_of(ErrorBody).decode,
    FrameType.GOAWAY: decoder_of(GoAway).decode,
    FrameType.WATCH: decoder_of(WatchResponse).decode,
    FrameType.RES: _decode_response,
    FrameType.PARTIAL: _decode_response,
}


def client_id(number: int) -> bytes:
    """Return a routing id in the format that a ROUTER socket assigns."""
    return b"\0" + number.to_bytes(4, "big")


ALICE, BOB = client_id(1), client_id(2)


def options_of(**limits: object) -> GatewayOptions:
    return GatewayOptions(
        cluster_id=77,
        node_id=NODE,
        member_name="node0",
        server_version="0.1.0",
        instance=0,
        incarnation=9,
        limits=replace(GatewayConfig(), **limits),  # type: ignore[arg-type]
        request_bytes_max=100_000,
        txn_ops_max=128,
        quota_bytes=0,
        request_timeout_seconds=7.0,
        wall_seconds=lambda: 1_700_000_000,
    )


class Stage:
    """Drives a gateway core and runs `check` after every step."""

    def __init__(self, options: GatewayOptions | None = None, *, has_leader: bool = True) -> None:
        self.options = options or options_of()
        self.now = 100.0
        self.backend = MemoryBackend()
        initialise(self.backend, Identity(77, NODE), MEMBERS)
        self.applier = Applier(self.backend, Lessor(), ApplierOptions(NODE))
        self.gateway = self.new_gateway()
        self.gateway.service.set_backend(self.backend)
        self.sent: dict[bytes, list[bytes]] = defaultdict(list)
        self.to_raft: list[Message] = []
        self.to_apply: list[ApplyWait] = []
        self.hash_queries: list[PasswordHash] = []
        self.defragments: list[Defragment] = []
        self.snapshot_reads: list[SnapshotRead] = []
        self.snapshot_drops: list[SnapshotDrop] = []
        self.to_watch: list[WatchForward | WatchRegister | WatchSessionClosed] = []
        self.next_request_id = 0
        self.index = 0
        self.step_node(MemberTable(MEMBERS))
        if has_leader:
            self.step_node(LeaderInfo(TERM, NODE, Role.LEADER))
        else:
            self.step_node(LeaderInfo(0, 0, Role.FOLLOWER))
        self.turn()

    def new_gateway(self):
        return NativeGateway(self.options, self.now)

    # --- clock and event loop ---------------------------------------------------------------------

    def turn(self, seconds: float = 0.0) -> GatewayReady:
        self.now += seconds
        ready = self.gateway.ready(self.now)
        self.gateway.check()
        for routing_id, frame in ready.frames:
            self.sent[routing_id].append(frame)
        self.to_raft.extend(ready.to_raft)
        self.to_apply.extend(each for each in ready.to_apply if isinstance(each, ApplyWait))
        self.record_snapshots(ready.to_apply)
        self.defragments.extend(each for each in ready.to_apply if isinstance(each, Defragment))
        self.hash_queries.extend(each for each in ready.to_apply if isinstance(each, PasswordHash))
        self.to_watch.extend(ready.to_watch)
        return ready

    def record_snapshots(self, sent: list[Message]) -> None:
        self.snapshot_reads += [each for each in sent if isinstance(each, SnapshotRead)]
        self.snapshot_drops += [each for each in sent if isinstance(each, SnapshotDrop)]

    def step_node(self, message: Message) -> None:
        # Encode and decode the message, as if it had passed through a mailbox.
        kind = type(message)
        self.gateway.step_node(decoder_of(kind).decode(encode(message)), self.now)
        self.gateway.check()

    def restart(self, role: ActorRole) -> None:
        """Notify the gateway that the actor with this role has restarted."""
        self.gateway.on_actor_started(role, self.now)
        self.gateway.check()

    # --- clients ----------------------------------------------------------------------------------

    def frame(self, routing_id: bytes, frame: bytes | None) -> None:
        self.gateway.step_client(routing_id, frame, self.now)
        self.gateway.check()

    def hello(self, routing_id: bytes = ALICE, hello: ClientHello | None = None) -> Welcome:
        self.frame(routing_id, pack_frame(FrameType.HELLO, 0, encode(hello or ClientHello())))
        self.turn()
        header, body = self.received(routing_id)[-1]
        assert header.type == FrameType.WELCOME, body
        assert isinstance(body, Welcome)
        return body

    def request(self, message: Message, routing_id: bytes = ALICE, deadline_ms: int = 0) -> int:
        self.next_request_id += 1
        request_id = self.next_request_id
        frame = pack_frame(FrameType.REQ, request_id, encode(message), deadline_ms)
        self.frame(routing_id, frame)
        return request_id

    def request_and_turn(self, message: Message) -> int:
        request_id = self.request(message)
        self.turn()
        return request_id

    def raw_request(self, body: bytes, routing_id: bytes = ALICE) -> int:
        self.next_request_id += 1
        self.frame(routing_id, pack_frame(FrameType.REQ, self.next_request_id, body))
        return self.next_request_id

    def received(self, routing_id: bytes = ALICE) -> list[tuple[FrameHeader, object]]:
        """Remove the frames sent to a client and return them decoded."""
        frames = self.sent.pop(routing_id, [])
        return [decoded(frame) for frame in frames]

    def answer(self, request_id: int, routing_id: bytes = ALICE) -> object:
        """Remove and return the final response to a request, leaving the other frames in place."""
        frames = self.sent[routing_id]
        for position, frame in enumerate(frames):
            header = unpack_header(frame)
            if header.request_id == request_id and header.type in {FrameType.RES, FrameType.ERR}:
                del frames[position]
                return decoded(frame)[1]
        raise AssertionError(f"no answer to {request_id}")

    def has_answer(self, request_id: int, routing_id: bytes = ALICE) -> bool:
        return any(
            unpack_header(frame).request_id == request_id
            and frame[2] in {FrameType.RES, FrameType.ERR}
            for frame in self.sent[routing_id]
        )

    def error(self, request_id: int, routing_id: bytes = ALICE) -> ErrorBody:
        body = self.answer(request_id, routing_id)
        assert isinstance(body, ErrorBody), body
        return body

    # --- the node ---------------------------------------------------------------------------------

    def taken(self, kind: type[Message]) -> list[Message]:
        """Remove and return the messages of the given type that were sent to the raft actor."""
        found = [message for message in self.to_raft if type(message) is kind]
        self.to_raft = [message for message in self.to_raft if type(message) is not kind]
        return found

    def proposals(self) -> list[Propose]:
        return [each for each in self.taken(Propose) if isinstance(each, Propose)]

    def commit(self, *proposals: Propose) -> None:
        """Apply the given proposals, or all pending ones by default, and deliver the results."""
        for proposal in proposals or self.proposals():
            self.index += 1
            entry = LogEntry(EntryType.NORMAL, TERM, self.index, proposal.data)
            output = self.applier.apply_entries([entry], self.now)
            for due in output.results:
                self.step_node(due.results)

    def advance_to(self, index: int) -> None:
        """Apply empty entries up to ``index``."""
        while self.index < index:
            self.commit(Propose(0, b""))

    def confirm_reads(self, error: int = 0) -> int:
        """Respond to all pending read index requests with the applied index, and return their count."""
        reads = self.taken(ReadIndex)
        for read in reads:
            assert isinstance(read, ReadIndex)
            self.step_node(ReadIndexResult(read.request_id, self.index, error))
        return len(reads)

    def reach(self) -> None:
        """Respond to all of the gateway's pending `ApplyWait` requests."""
        for wait in self.to_apply:
            self.step_node(ApplyReached(max(wait.index, self.index)))
        self.to_apply = []

    def confirm(self) -> None:
        """Complete the read round that is required to confirm a rejection, without committing anything."""
        self.turn()
        self.turn()
        self.confirm_reads()
        self.turn()
        self.reach()
        self.turn()

    def follow(self, term: int) -> None:
        """Announce a leader."""
        self.step_node(LeaderInfo(term, NODE + 1, Role.FOLLOWER))

    def begin_term(self, term: int, *, seconds: float = 0.0, unsent_batch_id: int = 0) -> None:
        """Announce a new leader, whose first entry is applied ``seconds`` later."""
        self.follow(term)
        self.turn()
        self.confirm_reads()
        self.turn()
        self.now += seconds
        self.step_node(ApplyReached(self.index, term, unsent_batch_id))
        self.turn()

    def become_learner(self) -> None:
        self.step_node(MemberTable((Member(NODE, "node0", is_learner=True), *MEMBERS[1:])))
        self.step_node(LeaderInfo(TERM, NODE + 1, Role.FOLLOWER, is_learner=True))

    def settle(self) -> None:
        """Run the simulated node until all pending work is done."""
        for _ in range(20):
            self.turn(0.001)
            self.commit()
            self.confirm_reads()
            self.reach()
        self.turn()

    def do(self, message: Message, routing_id: bytes = ALICE) -> object:
        """Send a request, run the simulated node and return the response."""
        request_id = self.request(message, routing_id)
        self.settle()
        return self.answer(request_id, routing_id)

    def questions(self) -> list[LeaderRequest]:
        return [each for each in self.taken(LeaderRequest) if isinstance(each, LeaderRequest)]

    def answer_questions(self, request: LeaderRequest, *bodies: Message, error: int = 0) -> None:
        origin = Origin(NODE, ActorRole.GATEWAY, 0, 9)
        body = b"" if error else encode(tuple(msgspec.Raw(encode(each)) for each in bodies))
        self.step_node(LeaderResponse(origin, request.request_id, body, error))


def decoded(frame: bytes) -> tuple[FrameHeader, object]:
    header = unpack_header(frame)
    body = frame[HEADER_BYTES:]
    decode = _BODIES.get(FrameType(header.type))
    return header, decode(body) if decode is not None else body


def members_of(*log_versions):
    versions = tuple(MemberVersion(NODE + at, each, "") for at, each in enumerate(log_versions))
    return MemberTable(MEMBERS, log_version=min(log_versions), versions=versions)


def almost_full() -> Stage:
    """Return a stage whose store is too close to its quota to accept another value."""
    stage = Stage(replace(options_of(), quota_bytes=20_000))
    stage.hello()
    stage.do(PutRequest(b"a", bytes(19_500)))
    return stage


__all__ = [
    "ALICE",
    "BOB",
    "MEMBERS",
    "NODE",
    "TERM",
    "RaftStatusRequest",
    "Stage",
    "TransferLeader",
    "client_id",
    "decoded",
    "options_of",
]
