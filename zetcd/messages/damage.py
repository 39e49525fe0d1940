"""What is said about damaged files and their repair (`zetcd.repair`)."""

from __future__ import annotations

from enum import StrEnum

from zetcd.messages.base import Message
from zetcd.scalars import Index


class Part(StrEnum):
    """Which of a member's files are damaged."""

    STORE = "store"
    CHECKPOINT = "checkpoint"
    LOG = "log"


class DamageFound(Message, frozen=True, tag=169):
    """any actor → supervisor: a file does not hold what was written. The supervisor decides what follows."""

    part: Part
    #: For the member's log. It names no key and no value.
    reason: str
    #: Of a checkpoint: the name of its file.
    file: str = ""
    #: Of a store that differs from the majority's: checkpoints from this index on may have the same fault.
    #: None = they were verified when they were made.
    suspect_from: Index | None = None
