"""Checks that a stopped member's log, checkpoints and store are intact and consistent with each other."""

from __future__ import annotations

import shutil
import struct
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import lmdb

from zetcd.common.presence import exists, is_dir
from zetcd.common.scalars import Revision
from zetcd.config.tree import MAP_BYTES_MIN
from zetcd.core.apply.tables import load_conf_state
from zetcd.core.mvcc.backend import Backend, ReadTransaction, Table
from zetcd.core.mvcc.compaction import compact_step, is_compacting
from zetcd.core.mvcc.revision import pack_key
from zetcd.core.mvcc.state import StoreState, load_state, save_state
from zetcd.core.repair.scrub import Finding, scrub_all
from zetcd.errors import (
    CorruptCheckpoint,
    DamagedCiphertext,
    DataDirMismatch,
    InvariantViolation,
    NotCapable,
    WalCorruption,
)
from zetcd.offline.check.checkpoints import Checkpoints
from zetcd.offline.check.comparison import compare_table
from zetcd.offline.check.log_check import (
    LogContent,
    Progress,
    cluster_of,
    log_part,
    no_progress,
    read_log,
)
from zetcd.offline.check.member_lock import MemberPaths, lock_directories
from zetcd.offline.check.plan import ComparisonMode, ReplayPlan, plan_replay
from zetcd.offline.check.replay import Replay, hash_of
from zetcd.offline.check.report import (
    DIFFERENCES_MAX,
    CheckedPart,
    CheckReport,
    CheckResult,
    verdict_of,
)
from zetcd.offline.check.store import open_store, scrub_in_child
from zetcd.offline.scratch import scratch_directory
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.stamps import MemberDirectories, is_overwritten
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.file_names import TABLES_NAME

#: The maximum number of history records to remove per transaction when compacting a temporary copy of the store.
_RECORDS_PER_STEP: Final = 10_000


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckOptions:
    """Options for an offline check."""

    #: Whether to replay from the oldest checkpoint instead of the newest.
    prefers_oldest: bool = False
    #: The directory for temporary stores, or None for the system's temporary directory.
    scratch: Path | None = None
    progress: Progress = no_progress


def check_member(paths: MemberPaths, options: CheckOptions | None = None) -> CheckReport:
    """Check all of a stopped member's files without modifying them.

    Raises:
        DataDirMismatch: the member is running or has no log.
        MissingEncryptionKey: some of the data is encrypted with a key that is not available.
        OSError: a directory or file cannot be read, or there is not enough disk space for the temporary stores.
    """
    options = options or CheckOptions()
    if not is_dir(paths.wal_dir):
        raise DataDirMismatch(f"no write-ahead log found in {paths.wal_dir}")
    with ExitStack() as stack:
        stack.enter_context(lock_directories(paths))
        scratch = stack.enter_context(scratch_directory("check", options.scratch))
        return _Check(paths, options, scratch, stack).run()


@dataclass(slots=True)
class _Check:
    """The state of a single check run. All resources opened during the run are closed by its exit stack."""

    paths: MemberPaths
    options: CheckOptions
    scratch: Path
    stack: ExitStack
    parts: list[CheckedPart] = field(default_factory=list)
    #: The problems found by scrubbing the store.
    findings: list[Finding] = field(default_factory=list)

    def run(self) -> CheckReport:
        log = self._log()
        checkpoints = self._checkpoints(log)
        store = self._store()
        if log is not None and checkpoints is not None:
            self._replay(log, checkpoints, store)
        parts = tuple(self.parts)
        return CheckReport(
            str(self.paths.data_dir),
            "" if log is None else f"{log.cluster_id:016x}",
            "" if log is None else f"{log.member_id:016x}",
            verdict_of(parts),
            parts,
        )

    # --- individual checks ---------------------------------------------------------------------

    def _log(self) -> LogContent | None:
        try:
            log = read_log(OSFileSystem(), str(self.paths.wal_dir), self.options.progress)
        except WalCorruption as error:
            self.parts.append(CheckedPart("log", CheckResult.CORRUPT, error.detail))
            return None
        if log is None:
            self.parts.append(CheckedPart("log", CheckResult.SKIPPED, "no log segments found"))
            return None
        self.stack.callback(log.close)
        self.parts.append(log_part(log))
        return log

    def _checkpoints(self, log: LogContent | None) -> Checkpoints | None:
        """Verify all checkpoints. This works even with a damaged log, as long as the cluster id can be read."""
        directory, progress = self.paths.checkpoint_dir, self.options.progress
        if log is not None:
            checkpoints = Checkpoints(directory, log.cluster_id, progress)
            self.parts += checkpoints.parts
            self.parts += checkpoints.missing(log.index.snapshot.index)
            return checkpoints
        cluster_id = cluster_of(OSFileSystem(), str(self.paths.wal_dir))
        if cluster_id is not None:
            self.parts += Checkpoints(directory, cluster_id, progress).parts
        return None

    def _store(self) -> LmdbBackend | None:
        """Open the store if it exists and the member would trust it at startup."""
        directory = self.paths.store_dir
        reason = ""
        if not exists(directory / TABLES_NAME):
            reason = (
                "no store found; it will be rebuilt from the checkpoint and log on the next startup"
            )
        elif not lmdb_trust.is_trusted(directory, lmdb_trust.trust_token(directory)):
            reason = (
                "the store was not closed cleanly, and the machine, disk or mount has changed since then; the "
                "store will be discarded and rebuilt from the checkpoint and log on the next startup"
            )
        if reason:
            self.parts.append(CheckedPart("store", CheckResult.SKIPPED, reason))
            return None
        scrubbed = scrub_in_child(directory, self.options.progress)
        if isinstance(scrubbed, str):
            self.parts.append(CheckedPart("store", CheckResult.CORRUPT, scrubbed))
            return None
        self.findings = scrubbed
        if scrubbed:
            self.parts.append(_findings_part("scrub", scrubbed))
        if any(each.is_final for each in scrubbed):
            # Reading parts of the store that the scrub has not verified could crash this process.
            return None
        try:
            store = open_store(directory)
        except (lmdb.Error, NotCapable) as error:
            self.parts.append(
                CheckedPart("store", CheckResult.CORRUPT, f"cannot be opened: {error}")
            )
            return None
        self.stack.callback(store.close)
        return store

    # --- consistency checks --------------------------------------------------------------------

    def _replay(self, log: LogContent, checkpoints: Checkpoints, store: LmdbBackend | None) -> None:
        state = None if store is None else _state_of(store)
        plan = plan_replay(
            log.index, checkpoints.bases, state, prefers_oldest=self.options.prefers_oldest
        )
        if store is not None and state is not None:
            self.parts.append(_store_part(store, state, log, has_base=plan.base is not None))
        if plan.base is None:
            verdict = CheckResult.CORRUPT if plan.is_corrupt else CheckResult.SKIPPED
            self.parts.append(CheckedPart("replay", verdict, plan.reason))
            return
        directory = self.scratch / "replayed"
        directory.mkdir()
        try:
            if plan.base.name:
                checkpoints.restore(plan.base, directory)
            replay = Replay(log, directory, self.options.progress, is_restored=bool(plan.base.name))
            self.stack.callback(replay.close)
            self._replay_plan(plan, replay, store)
            self._log_end(log, store or replay.backend)
        except (
            InvariantViolation,
            WalCorruption,
            CorruptCheckpoint,
            DataDirMismatch,
            DamagedCiphertext,
        ) as error:
            # These errors are fatal in a running member, but here they are reported as check results.
            self.parts.append(
                CheckedPart("replay", CheckResult.CORRUPT, f"the log cannot be replayed: {error}")
            )

    def _log_end(self, log: LogContent, store: Backend) -> None:
        """Report a log that is too short for the store, unless the next start rolls the store back anyway."""
        directories = MemberDirectories(self.paths.data_dir, self.paths.wal_dir)
        if verdict_of(tuple(self.parts)) is CheckResult.CORRUPT or is_overwritten(directories):
            return
        with store.read() as transaction:
            conf, applied = load_conf_state(transaction), load_state(transaction).consistent_index
        if log.is_too_short_for(conf, applied):
            summary = f"the only voter has applied entry {applied}, but its log ends at entry {log.index.last_index}"
            self.parts.append(CheckedPart("log end", CheckResult.CORRUPT, summary))

    def _replay_plan(self, plan: ReplayPlan, replay: Replay, store: LmdbBackend | None) -> None:
        assert plan.base is not None
        if store is not None and plan.comparison is not ComparisonMode.NONE:
            replay.advance(plan.compare_index)
            self._compare(plan, replay, self._compacted_store(store))
        elif store is not None:
            verdict = CheckResult.CORRUPT if plan.is_corrupt else CheckResult.SKIPPED
            self.parts.append(CheckedPart("comparison", verdict, plan.reason))
        replay.advance(plan.end_index)
        state, name = replay.state, plan.base.name or "the empty store"
        with replay.backend.read() as transaction:
            # Earlier releases could copy damaged data from the store into checkpoints.
            inherited = scrub_all(transaction) if plan.base.name else []
        if inherited:
            self.parts.append(_findings_part("replay", inherited))
            return
        facts: dict[str, int | str] = {
            "from_index": plan.base.index,
            "index": state.consistent_index,
            "term": state.applied_term,
            "revision": state.current_revision,
            "compact_revision": state.compact_revision,
            "hash": hash_of(replay.backend, 0).hash,
        }
        summary = f"from {name} to index {plan.end_index}, revision {state.current_revision}"
        self.parts.append(CheckedPart("replay", CheckResult.OK, summary, facts))

    def _compacted_store(self, store: LmdbBackend) -> LmdbBackend:
        """Return the store, or a fully compacted copy of it if a compaction is still in progress.

        This is necessary because members remove old revisions at different rates.
        """
        if not is_compacting(_state_of(store)):
            return store
        directory = self.scratch / "compacted"
        directory.mkdir()
        shutil.copyfile(self.paths.store_dir / TABLES_NAME, directory / TABLES_NAME)
        copy = LmdbBackend(directory, map_bytes=MAP_BYTES_MIN, keys=store.keys)
        self.stack.callback(copy.close)
        state = _state_of(copy)
        while is_compacting(state):
            with copy.write() as transaction:
                compact_step(transaction, state, records_max=_RECORDS_PER_STEP)
                save_state(transaction, state)
        return copy

    def _compare(self, plan: ReplayPlan, replay: Replay, store: LmdbBackend) -> None:
        """Compare the store with the replayed store, either at the same index or up to the end of the log."""
        state, revision = _state_of(store), replay.state.current_revision
        is_exact = plan.comparison is ComparisonMode.EXACT
        if not is_exact:
            if state.compact_revision > revision or state.current_revision < revision:
                self.parts.append(_incomparable(state, revision))
                return
            replay.compact_to(state.compact_revision)
        tables = tuple(Table) if is_exact else (Table.REV,)
        stop = None if is_exact else pack_key(revision + 1, 0)
        parts: list[CheckedPart] = []
        with store.read() as found, replay.backend.read() as expected:
            for number, table in enumerate(tables):
                self.options.progress("compared tables", number, len(tables))
                parts.append(
                    _try_compare_table(table, found, expected, stop)
                    if table is not Table.COUNT
                    else _counts_part(found, self.findings)
                )
        self.options.progress("compared tables", len(tables), len(tables))
        self.parts.append(_hash_part(store, replay.backend, revision))
        self.parts.extend(parts)


def _try_compare_table(
    table: Table, found: ReadTransaction, expected: ReadTransaction, stop: bytes | None
) -> CheckedPart:
    try:
        return compare_table(table, found, expected, stop)
    except (lmdb.Error, struct.error) as error:
        return CheckedPart(
            f"table {table.name.lower()}", CheckResult.CORRUPT, f"cannot be read: {error}"
        )


def _findings_part(name: str, findings: list[Finding]) -> CheckedPart:
    shown = tuple(map(str, findings[:DIFFERENCES_MAX]))
    facts: dict[str, int | str] = {"differences": len(findings)}
    return CheckedPart(
        name, CheckResult.CORRUPT, "the tables are inconsistent with each other", facts, shown
    )


def _counts_part(store: ReadTransaction, findings: list[Finding]) -> CheckedPart:
    """Report any incorrect key counts found by the scrub.

    The counts cannot be verified by a replay because each member divides its keys into blocks differently.
    """
    wrong = [each.text for each in findings if each.table is Table.COUNT]
    blocks = store.table(Table.COUNT).count()
    facts: dict[str, int | str] = {"keys": blocks, "differences": len(wrong)}
    name = f"table {Table.COUNT.name.lower()}"
    if not wrong:
        return CheckedPart(name, CheckResult.OK, f"{blocks} counts, all of them right", facts)
    summary = f"{len(wrong)} of {blocks} key counts are incorrect"
    return CheckedPart(name, CheckResult.CORRUPT, summary, facts, tuple(wrong[:DIFFERENCES_MAX]))


def _state_of(backend: Backend) -> StoreState:
    with backend.read() as transaction:
        return load_state(transaction)


def _store_part(
    store: LmdbBackend, state: StoreState, log: LogContent, *, has_base: bool
) -> CheckedPart:
    try:
        size = store.size()
    except lmdb.Error as error:
        return CheckedPart("store", CheckResult.CORRUPT, f"cannot be read: {error}")
    commit = log.index.hard_state.commit
    lag = commit - state.consistent_index
    where, result = "", CheckResult.OK
    if state.consistent_index < log.index.first_index - 1 and not has_base:
        where = f", but the log starts at index {log.index.first_index} and no checkpoint covers the missing entries"
        result = CheckResult.CORRUPT
    elif lag > 0:
        where = f", {lag} committed entries behind the log; these entries will be applied on the next startup"
    elif state.consistent_index > log.index.last_index:
        where = ", ahead of the local log; only other members can supply the missing entries"
    summary = f"at index {state.consistent_index}, revision {state.current_revision}{where}"
    facts: dict[str, int | str] = {
        "index": state.consistent_index,
        "term": state.applied_term,
        "revision": state.current_revision,
        "compact_revision": state.compact_revision,
        "bytes": size.file_bytes,
    }
    return CheckedPart("store", result, summary, facts)


def _incomparable(state: StoreState, revision: Revision) -> CheckedPart:
    if state.current_revision < revision:
        summary = (
            f"the store's index is ahead of the log, but its revision ({state.current_revision}) is lower than "
            f"the log's revision ({revision})"
        )
        return CheckedPart("comparison", CheckResult.CORRUPT, summary)
    summary = (
        f"the store is ahead of the log and has been compacted at revision {state.compact_revision}, which is "
        f"later than the log's last revision ({revision})"
    )
    return CheckedPart("comparison", CheckResult.SKIPPED, summary)


def _hash_part(store: Backend, replayed: Backend, revision: Revision) -> CheckedPart:
    """Compare the HashKV values of the member's store and the replayed store."""
    state = _state_of(store)
    if not state.compact_revision <= revision <= state.current_revision:
        summary = f"the store is at revision {state.current_revision}, but replaying the log gives revision {revision}"
        return CheckedPart("hash", CheckResult.CORRUPT, summary)
    found, expected = hash_of(store, revision), hash_of(replayed, revision)
    facts: dict[str, int | str] = {
        "revision": revision,
        "hash": found.hash,
        "hash_of_log": expected.hash,
        "compact_revision": found.compact_revision,
    }
    if found[:3] == expected[:3]:
        summary = f"{found.hash:08x} at revision {revision}, as the log says"
        return CheckedPart("hash", CheckResult.OK, summary, facts)
    summary = (
        f"{found.hash:08x} at revision {revision}, but replaying the log gives {expected.hash:08x}"
    )
    return CheckedPart("hash", CheckResult.CORRUPT, summary, facts)
