"""Persists the archiving status and the state of each certificate's CA, for use by the health verdict."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final

import msgspec

from zetcd.core.archive.memory import MEMORY_DECODER, MEMORY_NAME, OwnArchive, next_state
from zetcd.health.verdict.authorities import AUTHORITIES_NAME, is_continued
from zetcd.messages.health import ArchiveRecord, NodeCondition
from zetcd.messages.state import CertificateFile, Chain, WalActorState
from zetcd.runtime.files.remembered import PersistedValue

#: How long the cluster can go without an archiver before a problem is reported. This is longer than a member restart.
_UNARCHIVED_SECONDS: Final = 20.0
#: The minimum interval between writes of the archive's progress to disk.
_PROGRESS_SECONDS: Final = 10.0


class ClusterArchive:
    """Tracks whether archiving is expected for the cluster, and how long it has been without an archiver."""

    def __init__(self, wal_dir: Path, *, is_expected: bool = False) -> None:
        """Start loading the member's saved state. ``is_expected`` means that the member was set up to be archived."""
        self._is_expected = is_expected
        self.memory = PersistedValue(wal_dir / MEMORY_NAME, MEMORY_DECODER)
        self.record = ArchiveRecord()
        self.unarchived_seconds = 0
        self._unarchived_since: float | None = None
        self._is_ended = False

    def end(self) -> None:
        """Record that an administrator has turned off archiving."""
        self._is_ended = True

    def observe(
        self,
        wal: WalActorState | None,
        others: Sequence[NodeCondition],
        now: float,
        wall_seconds: float,
    ) -> None:
        """Update the archiving status from the wal actor's state and the other members' reports.

        ``wal`` is None until the wal actor has sent its first report.
        """
        before, stored = self.memory.value, self.memory.stored
        if before is None or stored is None or wal is None:
            return
        own = (
            None
            if wal.archive is None
            else OwnArchive(wal.archive.index, round(wal.archive.lag_seconds))
        )
        heard = [each.archive_record for each in others]
        if self._is_expected:
            # The first archiving period begins with the setup, even if no archiver ever starts.
            heard.append(ArchiveRecord(changes=1))
        memory = next_state(before, own, heard, wall_seconds, is_ended=self._is_ended)
        self.record = memory.cluster
        self._is_ended = False
        is_same_period = memory.cluster.changes == stored.cluster.changes
        is_progress = is_same_period and (own is None) == (stored.own_index is None)
        self.memory.update(memory, now, _PROGRESS_SECONDS if is_progress else 0.0)
        has_archiver = own is not None or any(each.archive is not None for each in others)
        self._count(now, is_missed=self.record.is_archived and not has_archiver)
        if self._is_expected and self.record.is_archived and not self.record.index:
            self.unarchived_seconds = max(1, self.unarchived_seconds)

    def _count(self, now: float, *, is_missed: bool) -> None:
        since = now if self._unarchived_since is None else self._unarchived_since
        self._unarchived_since = since if is_missed else None
        is_long = is_missed and now - since >= _UNARCHIVED_SECONDS
        self.unarchived_seconds = int(now - since) if is_long else 0


class _Authorities(msgspec.Struct, frozen=True):
    #: The labels of the certificates that have previously chained to a CA in their ``trusted-ca-file``.
    anchored: frozenset[str] = frozenset()


class AuthorityMonitor:
    """Detects CA changes by comparing each active certificate with the last accepted one.

    After a restart, any CA in ``trusted-ca-file`` is accepted, because the member may have been down throughout a
    planned CA rotation.
    """

    def __init__(self, data_dir: Path) -> None:
        """Start loading the member's saved state."""
        self.memory = PersistedValue(
            data_dir / AUTHORITIES_NAME, msgspec.json.Decoder(_Authorities)
        )
        self._accepted: dict[str, Chain] = {}
        self._changed: set[str] = set()

    def changed(self, files: Iterable[CertificateFile], now: float) -> tuple[str, ...]:
        """Return the label (such as ``client cert-file``) of each certificate that no longer chains to its CA."""
        if self.memory.value is None:
            return ()
        anchored = self.memory.value.anchored
        for use, chain in _chains(files).items():
            if use in self._accepted:
                is_accepted = is_continued(self._accepted[use], chain)
            else:
                is_accepted = bool(chain.anchors) or not chain.trusted or use not in anchored
            if is_accepted:
                self._accepted[use] = chain
                self._changed.discard(use)
                anchored = anchored | {use} if chain.anchors else anchored - {use}
            else:
                self._changed.add(use)
        self.memory.update(_Authorities(anchored), now)
        return tuple(sorted(self._changed))


def _chains(files: Iterable[CertificateFile]) -> dict[str, Chain]:
    """Return the chain for each certificate label, skipping certificates that are still being reloaded."""
    found: dict[str, set[Chain]] = {}
    for each in files:
        if each.chain is not None:
            found.setdefault(each.use, set()).add(each.chain)
    return {use: chains.pop() for use, chains in found.items() if len(chains) == 1}
