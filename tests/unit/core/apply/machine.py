"""A test harness that sends requests to an in-memory applier and decodes the responses."""

from __future__ import annotations

from tests.doubles.backend import MemoryBackend
from zetcd.core.apply import Applier, ApplierOptions, ApplyOutput, Identity, initialise
from zetcd.core.lease import Lessor, LessorOptions
from zetcd.core.mvcc.backend import Backend
from zetcd.messages.auth import AuthResponse, Caller
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody, UnaryResponse
from zetcd.messages.cluster import Member
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.limits import Budget
from zetcd.messages.node import ActorRole, Origin, Proposal, ProposalBatch
from zetcd.messages.raft import ConfChange, EntryType, LogEntry
from zetcd.messages.standby import ReplayResponse, SwitchResponse

NODE_ID = 1
OTHER_NODE_ID = 2
MEMBERS = (Member(1, "one"), Member(2, "two"), Member(3, "three", is_learner=True))
_RESPONSES = UnionDecoder(
    UnaryResponse | AuthResponse | ErrorBody | ReplayResponse | SwitchResponse
)


class Machine:
    """A wrapper around an applier that applies one entry per call."""

    def __init__(self, backend: Backend | None = None, **applier_options: int) -> None:
        self.applier_options = ApplierOptions(NODE_ID, **applier_options)
        self.backend: Backend = backend or MemoryBackend()
        self.options = LessorOptions(ttl_seconds_min=2, checkpoint_interval_seconds=100.0)
        initialise(self.backend, Identity(9, NODE_ID), MEMBERS)
        self.index = 0
        self.term = 1
        self.now = 0.0
        self.output = ApplyOutput()
        self.restart()

    def restart(self) -> None:
        self.applier = Applier(self.backend, Lessor(self.options), self.applier_options)

    @property
    def lessor(self) -> Lessor:
        return self.applier.lessor

    def entry(
        self,
        *requests: Proposal,
        node: int = NODE_ID,
        callers: tuple[Caller, ...] = (),
        caller_of: bytes = b"",
        is_internal: bool = False,
        budgets: tuple[Budget, ...] = (),
        **fencing: object,
    ) -> LogEntry:
        """Return the next log entry, containing the given requests."""
        self.index += 1
        origin = Origin(node, ActorRole.GATEWAY, 0, 1)
        data = encode(
            ProposalBatch(
                origin, self.index, requests, callers, caller_of, is_internal, budgets, **fencing
            )
        )
        return LogEntry(EntryType.NORMAL, self.term, self.index, data)

    def change(self, change: ConfChange) -> LogEntry:
        """Return the next log entry, containing the given membership change."""
        self.index += 1
        return LogEntry(EntryType.CONF_CHANGE, self.term, self.index, encode(change))

    def apply(self, *entries: LogEntry) -> ApplyOutput:
        self.output = self.applier.apply_entries(entries, self.now)
        self.applier.check()
        return self.output

    def ask(self, *requests: Proposal, **batch: object) -> list[Message]:
        """Apply one batch and return its decoded responses."""
        output = self.apply(self.entry(*requests, **batch))
        [due] = output.results
        return [_RESPONSES.decode(bytes(body)) for body in due.results.bodies]

    def ask_one(self, request: Proposal) -> Message:
        [answer] = self.ask(request)
        return answer
