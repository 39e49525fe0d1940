"""Defines the archive summary that a member reports, and the object names for proofs (test restores).

``zetcd backup run`` writes the summary file next to the log, so the member never has to query the object store.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

import msgspec

from zetcd.common.scalars import Index, Revision
from zetcd.core.archive.growth import Rivalry
from zetcd.core.archive.times import time_text

#: Name of the summary file in the log directory.
SUMMARY_NAME: Final = "archived.json"

_PROOF: Final = re.compile(r"proofs/00000([0-9a-f]{11})-([0-9a-f]{16})")


class ArchiveSummary(msgspec.Struct, frozen=True):
    """The state of an archive. Times are in seconds since 1970."""

    #: Start of the restore window, or 0 if it is unknown or the latest state cannot be restored.
    window_start: int = 0
    gaps: int = 0
    #: Time of the most recent proof (test restore), or 0 if none has been run.
    proof_time: int = 0
    #: The revision at which the archive was verified against the cluster. This is 0 if the most recent test restore
    #: failed or none has been run.
    proved_revision: Revision = 0
    #: The archiver tasks that failed on their most recent attempt, such as ``base backup``.
    failing: tuple[str, ...] = ()
    #: The archiver is waiting for a checkpoint at or after this index. A value of 0 means that no checkpoint is needed.
    checkpoint_wanted: Index = 0
    #: The archive that the member is retaining its log for, or "" if unknown.
    destination: str = ""
    #: The archiver's ``--every`` interval. This is 0 with ``--once``, or None if the summary was written by an earlier
    #: version.
    every_seconds: float | None = None
    #: The folder that this member's log is being archived to, or "" if unknown.
    folder: str = ""
    #: Whether two divergent copies of the cluster have been archived concurrently (see `zetcd.core.archive.ranks`).
    is_disputed: bool = False
    #: The error from the archiver's most recent step, with paths and URLs omitted. Empty if the step succeeded.
    error: str = ""
    #: Whether the archiver has exited because of ``error``.
    has_exited: bool = False
    #: Why the recovery file of ``zetcd init`` cannot restore from the archive, or "" if no reason is known.
    unrestorable: str = ""
    #: Whether a proof needs a recovery file, which is kept away from the members.
    needs_recovery_file: bool = False
    #: The archiver's retention flags, or None if the summary was written by an earlier version.
    retention: str | None = None
    #: The archiver's evidence that a replaced cluster still accepts writes.
    rivalry: Rivalry | None = None
    #: Whether a restore would not default to ``folder`` (see `zetcd.core.archive.choice`).
    needs_choice: bool = False

    @property
    def proof_text(self) -> str:
        """A human-readable description of the most recent proof (test restore)."""
        if not self.proof_time:
            return "never proved"
        when = time_text(self.proof_time * 1000)
        if not self.proved_revision:
            return f"proof FAILED at {when}"
        return f"revision {self.proved_revision} proved at {when}"


def proof_name(wall_ms: int, revision: Revision) -> str:
    """Return the name of the object that records a test restore. Revision 0 indicates that the test failed."""
    return f"proofs/{wall_ms:016x}-{revision:016x}"


def last_proof(names: Iterable[str]) -> tuple[int, Revision]:
    """Return the time (in seconds) and revision of the newest test restore in ``names``, or (0, 0) if none."""
    found = filter(None, map(_PROOF.fullmatch, names))
    wall_ms, revision = max(((int(e[1], 16), int(e[2], 16)) for e in found), default=(0, 0))
    return wall_ms // 1000, revision


def proofs_before(names: Iterable[str], wall_ms: int) -> list[str]:
    """Return the test restore records in ``names`` that are older than ``wall_ms``, except the newest record."""
    found = sorted((int(e[1], 16), e[0]) for e in filter(None, map(_PROOF.fullmatch, names)))
    return [name for time_ms, name in found[:-1] if time_ms < wall_ms]
