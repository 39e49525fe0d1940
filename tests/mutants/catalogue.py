"""Lists all mutants, which are bugs that are injected on purpose."""

from __future__ import annotations

from typing import Final

from tests.mutants.consensus import CONSENSUS
from tests.mutants.durability import DURABILITY
from tests.mutants.handover import HANDOVER
from tests.mutants.histories import HISTORIES
from tests.mutants.lists_and_copies import LISTS_AND_COPIES
from tests.mutants.locks import LOCKS
from tests.mutants.log_background import LOG_BACKGROUND
from tests.mutants.lost_disks import LOST_DISKS
from tests.mutants.lost_leaders import LOST_LEADERS
from tests.mutants.mutant import Mutant
from tests.mutants.old_disks import OLD_DISKS
from tests.mutants.operator_rules import OPERATOR
from tests.mutants.reads import READS
from tests.mutants.repairs import REPAIRS
from tests.mutants.roll_backs import ROLL_BACKS
from tests.mutants.serving import SERVING
from tests.mutants.snapshots import SNAPSHOTS
from tests.mutants.state_machine import STATE_MACHINE
from tests.mutants.watches import WATCHES

MUTANTS: Final[tuple[Mutant, ...]] = (
    *CONSENSUS,
    *DURABILITY,
    *HANDOVER,
    *HISTORIES,
    *LISTS_AND_COPIES,
    *LOCKS,
    *LOG_BACKGROUND,
    *ROLL_BACKS,
    *LOST_DISKS,
    *LOST_LEADERS,
    *OLD_DISKS,
    *OPERATOR,
    *READS,
    *REPAIRS,
    *SERVING,
    *SNAPSHOTS,
    *STATE_MACHINE,
    *WATCHES,
)
