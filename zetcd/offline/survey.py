"""Finds all recoverable data in a member's files, including files that are damaged or were moved aside.

`zetcd survivor`, ``zetcdutl export`` and ``zetcdutl force-new-cluster`` all use `Survey`, so the data that the latter
two recover matches what `zetcd survivor` reports. A survey never modifies any files. When a member has no leader, its
supervisor runs this module as a separate program (`zetcd.supervision.recoverable`).
"""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import Callable, Mapping
from contextlib import closing
from pathlib import Path
from typing import Final

import msgspec

from zetcd.common.presence import exists, is_dir
from zetcd.common.scalars import Index, NodeID, Revision, Term
from zetcd.core.apply import Identity
from zetcd.core.apply.tables import IDENTITY_KEY, load_members
from zetcd.core.checkpoint.checkpoint_format import CheckpointName
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.state import load_state
from zetcd.errors import CorruptCheckpoint, DataDirMismatch, WalCorruption
from zetcd.health.survivor import LogRun, RecoveryPlan, RecoverySource, StateCopy, plan_recovery
from zetcd.messages.cluster import Member
from zetcd.messages.codec import decoder_of
from zetcd.messages.state import ActorStates
from zetcd.offline.check.log_check import LogContent, Progress, no_progress, read_log
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.check.store import open_store, probe
from zetcd.offline.log_salvage import intact_parts, run_of
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.damaged_files import repairs_in
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.stamps import MemberDirectories, is_overwritten
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.processes.process import die_with_parent

ALTERNATIVES_HINT: Final = (
    "use a different surviving member, or restore the latest backup (see zetcd manual backups)"
)
_FILES: Final = OSFileSystem()


class LogAbsent(DataDirMismatch):
    """Raised when a directory could be read, and has no log."""


def why_untrusted(paths: MemberPaths, progress: Progress = no_progress) -> str:
    """Return the reason why a stopped member's store cannot be trusted, or an empty string if it is trustworthy."""
    try:
        if not exists(paths.store_dir / TABLES_NAME):
            return f"no store found in {paths.store_dir}"
    except OSError as error:
        return f"the store is damaged: {_damage_of(error)}"
    if not lmdb_trust.is_trusted(paths.store_dir, lmdb_trust.trust_token(paths.store_dir)):
        return (
            f"the store in {paths.store_dir} may be missing recent writes: it was not closed cleanly, and the "
            "machine, disk or mount has since changed"
        )
    return probe(paths.store_dir, progress)


def read_verified_log(paths: MemberPaths, progress: Progress = no_progress) -> LogContent:
    """Read and verify the log.

    Raises:
        DataDirMismatch: the log does not exist.
        WalCorruption: the log is damaged. The error message gives the location and suggests other ways to recover.
    """
    try:
        log = read_log(_FILES, str(paths.wal_dir), progress) if is_dir(paths.wal_dir) else None
    except (WalCorruption, OSError) as error:
        raise WalCorruption(f"{_damage_of(error)}; {ALTERNATIVES_HINT}") from error
    if log is None:
        raise no_log(paths)
    return log


def no_log(paths: MemberPaths) -> DataDirMismatch:
    """Return the error to raise when a directory does not contain a member's log."""
    return LogAbsent(
        f"no write-ahead log found in {paths.wal_dir}; specify the member's data directory, and also pass "
        "--wal-dir if the log is stored elsewhere"
    )


def _damage_of(error: WalCorruption | CorruptCheckpoint | OSError) -> str:
    """Describe the damage indicated by an error. Re-raise any other error, such as a permission error."""
    if not isinstance(error, OSError):
        return error.detail
    if error.errno not in (errno.EIO, errno.ENOENT):
        raise error
    return str(error)


class Survey:
    """An inventory of a member's usable files, with a plan for recovering as much data from them as possible."""

    def __init__(
        self,
        paths: MemberPaths,
        progress: Progress = no_progress,
        running: ActorStates | None = None,
    ) -> None:
        """Read the member's files.

        For a ``running`` member, use the apply actor's report instead of opening the store.

        Raises:
            OSError: a file cannot be read for a reason other than damage.
        """
        self.paths = paths
        self.progress = progress
        #: The member's identity, or None if it could not be determined from any file.
        self.identity: Identity | None = None
        #: The member table from the first intact store that was found.
        self.members: Mapping[NodeID, Member] = {}
        #: The member's log, if it is intact. Otherwise, `log_error` describes the problem.
        self.log: LogContent | None = None
        self.log_error: DataDirMismatch | WalCorruption | None = None
        #: The reason why the member's store is unusable, or empty if it is usable.
        self.store_problem = ""
        self.checkpoint_problems: list[str] = []
        #: The errors of directories that could not be searched.
        self.unreadable: list[str] = []
        #: The highest term found in any of the logs.
        self.term: Term = 0
        self.runs: dict[LogRun, LogContent] = {}
        self.checkpoints: dict[StateCopy, tuple[CheckpointFiles, CheckpointName]] = {}
        #: The revision at each index that a store has reached.
        self.revisions: dict[Index, Revision] = {}
        self._stores: list[StateCopy] = []
        self._verified: set[StateCopy] = set()
        self._find_log()
        self._find_store(running)
        self._add_checkpoints(paths.checkpoint_dir, RecoverySource.CHECKPOINT)
        #: Whether an older copy was unpacked over the files, so that the member will roll back when it starts.
        self.is_overwritten = bool(self.runs) and is_overwritten(
            MemberDirectories(paths.data_dir, paths.wal_dir)
        )
        if self.is_overwritten:
            self._ignore_leftovers()
        self.recovery = self._plan()
        if not (self.recovery.recoverable.is_intact or self.is_overwritten):
            self._find_set_aside()
            self.recovery = self._plan()

    @property
    def has_own_store(self) -> bool:
        """Whether the member's store is usable and has applied at least one entry."""
        return any(each.source is RecoverySource.STORE and each.index for each in self._stores)

    @property
    def last_term(self) -> Term:
        """The highest term in the member's files, or in the copy that it was restored from."""
        restored = self.log.index.log_identity.restored_term if self.log else 0
        return max(self.term, self.recovery.recoverable.term, restored)

    def close(self) -> None:
        for each in (self.log, *self.runs.values()):
            if each is not None:
                each.close()

    def _ignore_leftovers(self) -> None:
        """Ignore whatever may be left of the state that the copy replaces, as `zetcd.offline.overwritten` does."""
        copied, *later = self.runs
        for run in later:
            self.runs.pop(run).close()
        end = self.runs[copied].own_checkpoints_end([each.index for each in self.checkpoints])
        self._stores = [each for each in self._stores if each.index <= end]
        self.checkpoints = {key: each for key, each in self.checkpoints.items() if key.index <= end}

    def _plan(self) -> RecoveryPlan:
        """Plan the recovery, trying again whenever the chosen checkpoint turns out to be damaged.

        Verifying checkpoints on demand avoids reading those that are not needed.
        """
        log = self.log
        while True:
            recovery = plan_recovery(
                [*self._stores, *self.checkpoints],
                list(self.runs),
                log_counts=log is not None and not log.why_incomplete(),
                committed=0 if log is None else log.index.hard_state.commit,
            )
            base = recovery.base
            if base is None or base in self._stores or base in self._verified:
                return recovery
            self._verify(base)

    def _verify(self, checkpoint: StateCopy) -> None:
        files, name = self.checkpoints[checkpoint]
        try:
            done, total = 0, files.info(name).trailer.file_bytes
            with closing(files.verification(name)) as verification:
                while chunk := verification.step():
                    done += len(chunk)
                    self.progress("checkpoint bytes", done, total)
        except (CorruptCheckpoint, OSError) as error:
            self.checkpoint_problems.append(
                f"checkpoint {name.index} is damaged: {_damage_of(error)}"
            )
            del self.checkpoints[checkpoint]
        else:
            self._verified.add(checkpoint)

    def _find_log(self) -> None:
        try:
            self.log = read_verified_log(self.paths, self.progress)
        except (DataDirMismatch, WalCorruption) as error:
            self.log_error = error
            self._salvage(self.paths.wal_dir, RecoverySource.DAMAGED_LOG)
        else:
            self._add_log(self.log, RecoverySource.LOG)

    def _find_store(self, running: ActorStates | None) -> None:
        if running is None:
            self.store_problem = why_untrusted(self.paths, self.progress)
            if not self.store_problem:
                self._add_store(self.paths.store_dir, RecoverySource.STORE)
        elif (apply := running.apply) is not None:
            self._stores.append(StateCopy(apply.applied, apply.applied_term, RecoverySource.STORE))
            self.revisions[apply.applied] = apply.revision

    def _find_set_aside(self) -> None:
        had_identity = self.identity is not None
        for directory in reversed(self._look(repairs_in, self.paths.wal_dir) or []):
            self._salvage(directory, RecoverySource.LOG_SET_ASIDE)
        for directory in reversed(self._look(repairs_in, self.paths.data_dir) or []):
            if self._look(exists, directory / TABLES_NAME) and not probe(directory, self.progress):
                self._add_store(directory, RecoverySource.STORE_SET_ASIDE)
            self._add_checkpoints(directory, RecoverySource.CHECKPOINT_SET_ASIDE)
        if not had_identity:
            self._add_checkpoints(self.paths.checkpoint_dir, RecoverySource.CHECKPOINT)

    def _look[T](self, find: Callable[[Path], T], path: Path) -> T | None:
        """Return None if the disk has lost a directory, which must not block a recovery from the others."""
        try:
            return find(path)
        except OSError as error:
            self.unreadable.append(_damage_of(error))
            return None

    def _salvage(self, directory: Path, source: RecoverySource) -> None:
        if self._look(is_dir, directory):
            for part in intact_parts(_FILES, str(directory), self.progress):
                self._add_log(part, source)

    def _is_own(self, cluster_id: int, member_id: NodeID) -> bool:
        """Return whether a file belongs to this cluster. The first file found determines the expected cluster id."""
        self.identity = self.identity or Identity(cluster_id, member_id)
        return cluster_id == self.identity.cluster_id

    def _add_log(self, log: LogContent, source: RecoverySource) -> None:
        if self._is_own(log.cluster_id, log.member_id):
            self.term = max(self.term, log.index.hard_state.term, log.index.last_term)
            if (run := run_of(log.index, source)) is not None:
                self.runs[run] = log

    def _add_store(self, directory: Path, source: RecoverySource) -> None:
        with closing(open_store(directory, has_values=False)) as store, store.read() as transaction:
            stored = transaction.table(Table.META).get(IDENTITY_KEY)
            owner = None if stored is None else decoder_of(Identity).decode(stored)
            if owner is not None and self._is_own(owner.cluster_id, owner.member_id):
                state = load_state(transaction)
                self.revisions[state.consistent_index] = state.current_revision
                self.members = self.members or load_members(transaction)
                self._stores.append(
                    StateCopy(state.consistent_index, state.applied_term, source, str(directory))
                )

    def _add_checkpoints(self, directory: Path, source: RecoverySource) -> None:
        if self.identity is not None:
            files = CheckpointFiles(_FILES, str(directory), self.identity.cluster_id)
            for name in files.names():
                self.checkpoints[StateCopy(name.index, name.term, source, str(directory))] = (
                    files,
                    name,
                )


def _main(supervisor_pid: str, data_dir: str, wal_dir: str) -> None:
    """Read a running member's `ActorStates` as JSON from stdin, and print a summary of its recoverable data."""
    die_with_parent(int(supervisor_pid))
    os.nice(10)
    states = msgspec.json.decode(sys.stdin.buffer.read(), type=ActorStates)
    paths = MemberPaths.of_data_dir(Path(data_dir), Path(wal_dir))
    with closing(Survey(paths, running=states)) as survey:
        sys.stdout.buffer.write(msgspec.json.encode(survey.recovery.recoverable))


if __name__ == "__main__":
    _main(*sys.argv[1:])
