"""Runs a single scrub round over all tables in a store."""

from __future__ import annotations

import struct
from typing import Final

import msgspec

from zetcd.core.mvcc.backend import MULTI_VALUE_TABLES, ReadTransaction, Table
from zetcd.core.mvcc.revision import pack_key
from zetcd.core.mvcc.state import load_state
from zetcd.core.repair.scrub.history import IndexEntryCheck, LeaseKeyCheck, RecordCheck
from zetcd.core.repair.scrub.rows import SLICE_ROWS, Check, Finding
from zetcd.core.repair.scrub.totals import KeyCountCheck, SmallTableCheck, StateCheck

#: A round stops after this many findings, because a single damaged page can produce thousands of them.
FINDINGS_MAX: Final = 100
_SMALL_TABLES: Final = tuple(
    each for each in Table if each is not Table.REV and each not in MULTI_VALUE_TABLES
)
#: The number of recent revisions that `check_newest` reads in each successive pass. Together, the passes take tens of
#: milliseconds. If nothing is cached, they require a thousand page reads.
_NEWEST_REVISIONS: Final = (1, 2, 8, 32, 128, 512)
_NEWEST_ROWS_MAX: Final = 1_024
_UNDECODABLE: Final = (struct.error, msgspec.DecodeError, UnicodeDecodeError, IndexError)


class Scrub:
    """A single scrub round. Call `step` with successive transactions on the same store until it returns True."""

    def __init__(self, slice_rows: int = SLICE_ROWS) -> None:
        self._slice_rows = slice_rows
        #: The damage found so far.
        self.findings: list[Finding] = []
        findings = self.findings
        self._checks: list[Check] = [
            StateCheck(findings),
            *[SmallTableCheck(each, findings) for each in _SMALL_TABLES],
            KeyCountCheck(findings),
            LeaseKeyCheck(findings),
            RecordCheck(findings),
            IndexEntryCheck(findings),
        ]
        self._position = 0
        self._rows_expected = 0

    @property
    def progress(self) -> float:
        """The approximate fraction of rows checked so far, from 0 to 1."""
        rows = sum([check.rows for check in self._checks])
        return min(1.0, rows / max(1, self._rows_expected))

    def step(self, transaction: ReadTransaction) -> bool:
        """Check the next slice of rows, and return whether the round is complete.

        If a table raises an exception for a damaged value or page, the exception propagates to the caller.
        """
        if not self._position:
            self._rows_expected = sum([transaction.table(each).count() for each in Table])
        check = self._checks[self._position]
        self._position += _step(check, transaction, self._slice_rows)
        if len(self.findings) >= FINDINGS_MAX:
            check.abort("the scrub was stopped because it found too many problems")
            return True
        return self._position == len(self._checks)


def scrub_all(transaction: ReadTransaction) -> list[Finding]:
    """Run a full scrub in one transaction and return its findings. Use this for a store that has no writer."""
    scrub = Scrub()
    while not scrub.step(transaction):
        pass
    return scrub.findings


def check_newest(transaction: ReadTransaction) -> None:
    """Check the parts of a store that a lost disk write would damage, doing a bounded amount of work.

    The store's writer calls this at startup, because its cache (`zetcd.core.mvcc.recent_changes`) cannot detect lost
    writes at that point.

    Raises:
        Exception: the exception that `ReadTable.damaged` creates for the first finding.
    """
    findings: list[Finding] = []
    for check in (
        StateCheck(findings),
        *[SmallTableCheck(each, findings) for each in _SMALL_TABLES],
    ):
        _step(check, transaction, _NEWEST_ROWS_MAX)
    last = load_state(transaction).current_revision
    # Start with the newest revision and widen the range. Records are read oldest first, so a single pass could use up
    # its budget on large, older records.
    for revisions in _NEWEST_REVISIONS:
        records = RecordCheck(findings, pack_key(max(0, last + 1 - revisions), 0))
        if not _step(records, transaction, _NEWEST_ROWS_MAX) or revisions >= last:
            break
    if findings:
        raise transaction.table(findings[0].table).damaged(str(findings[0]))


def _step(check: Check, transaction: ReadTransaction, rows_max: int) -> bool:
    try:
        return check.step(transaction, rows_max)
    except _UNDECODABLE:
        check.abort("a row cannot be decoded")
        return True
