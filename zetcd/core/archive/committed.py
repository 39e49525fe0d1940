"""Determines which entries in an on-disk log are committed.

The commit index on disk lags behind, because it is not persisted until the next log write. A running member reports a
more recent commit index, but that index refers to its in-memory log. The disk may still contain an entry that another
leader has since replaced. The reported index is therefore used only if the last entry on disk is from the reported term
or a later one. The leader of that term had every committed entry. If an entry from that leader is on disk, all
preceding entries must match that leader's log.

If the member is stopped, entries that have been applied to its store also count as committed, provided that the log
contains the last applied entry.
"""

from __future__ import annotations

from typing import NamedTuple

from zetcd.common.scalars import Index, Term
from zetcd.core.archive.timestamps import AppliedPosition
from zetcd.core.wal.log_index import LogIndex


class ReportedCommit(NamedTuple):
    """The term and commit index reported by a running member."""

    term: Term
    committed: Index


def committed_index(
    log: LogIndex, reported: ReportedCommit | None, applied: AppliedPosition | None = None
) -> Index:
    """Return the last committed index in ``log``. ``reported`` is None if the member did not respond."""
    index = min(log.hard_state.commit, log.last_index)
    if applied is not None and applied.term and log.term_of(applied.index) == applied.term:
        index = max(index, applied.index)
    if reported is None or log.last_term < reported.term:
        return index
    return max(index, min(reported.committed, log.last_index))
