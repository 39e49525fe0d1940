"""What the step of a read sees, and what it yields."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from zetcd.config.sections import GatewayConfig
from zetcd.gateway.reads.revision_times import RevisionTimes
from zetcd.messages.base import Message
from zetcd.messages.kv import ResponseHeader
from zetcd.mvcc.backend import ReadTransaction
from zetcd.mvcc.encoded_keys import EncodedKeys
from zetcd.mvcc.range import ListCounts
from zetcd.mvcc.recent import RecentKeys
from zetcd.mvcc.view import View
from zetcd.scalars import Term


class Slice(NamedTuple):
    """What one step of an answer has produced."""

    #: Work done, as `zetcd.mvcc.reading` counts it.
    cost: int
    #: The response, or a part of one; None: nothing to send yet.
    response: Message | None = None
    is_last: bool = False
    #: Memory that the answer keeps until its next step.
    held_bytes: int = 0


#: An answer in steps. No step may use the view or the transaction of an earlier one.
Slices = Iterator[Slice]


class Turn:
    """What the reads of one gateway share. The view and the transaction are valid until the turn ends."""

    def __init__(self, limits: GatewayConfig) -> None:
        """Start without a view."""
        self.term: Term = 0
        self.transaction: ReadTransaction
        self.view: View
        #: Of one part of a range.
        self.fragment_bytes = limits.fragment_bytes
        #: Of one sort, and of a response that is built whole.
        self.memory_bytes_max = limits.read_memory_bytes_max
        self.whole_bytes_max = limits.write_response_bytes_max
        #: All answers together hold much: send what can be sent.
        self.is_memory_short = False
        self.list_counts = ListCounts()
        self.recent = RecentKeys()
        #: None: this gateway's protocol takes no encoded keys.
        self.encoded: EncodedKeys | None = None
        self.times = RevisionTimes()

    def header(self) -> ResponseHeader:
        """Return where the store stands."""
        return ResponseHeader(self.view.state.current_revision, self.term)
