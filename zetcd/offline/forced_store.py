"""Works out what a recovery does to a survivor's data, and saves a changed or rebuilt store as a checkpoint."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Final

from zetcd.common.keys.encryption import keys_of_environment
from zetcd.common.revisions import MOVE, Recovery
from zetcd.core.apply.recovery import bump_entry, end_leases
from zetcd.core.apply.standby_record import load_record
from zetcd.errors import DiskFailed, ForceRefused
from zetcd.health.survivor import RecoverySource
from zetcd.messages.raft import EntryType, LogEntry, SnapshotMetadata
from zetcd.offline.check import store as stopped_store
from zetcd.offline.rebuild import rebuilt_directory
from zetcd.offline.recovery import Outcome, outcome_at, outcome_for
from zetcd.offline.scratch import lack_of_space
from zetcd.offline.survey import Survey
from zetcd.offline.temporary_store import new_applier, open_store
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.checkpoint import LmdbSource

#: An LMDB map size large enough to hold a copy of any store.
_MAP_BYTES: Final = 1 << 40

#: Completes a checkpoint, so that the member can use it.
FinishCheckpoint = Callable[[], SnapshotMetadata]


def recover_survivor(
    stack: ExitStack, survey: Survey, recovery: Recovery, recovered: LmdbBackend | None
) -> tuple[Outcome, FinishCheckpoint | None]:
    """Return the outcome, and a draft of a checkpoint that has it if a log entry is not enough.

    Args:
        stack: removes an unfinished checkpoint. The member's files stay as they are until it is completed.
        survey: the member's files.
        recovery: what happens to the revision, the history and the leases.
        recovered: the store with all of the member's data, if the caller has opened it.

    Raises:
        ForceRefused: the disk has no room to copy the store, and ``recovery`` does not accept old leases.
        MissingEncryptionKey, OSError, DiskFailed: the store must be copied, but the key is missing or the disk failed.
    """
    if recovery.is_move:
        return outcome_at(0, survey.last_term, recovery, has_leases=False), None
    pending = survey.log.index.log_identity.recovers_above if survey.log else 0
    if recovery.bump is None:
        recovery = recovery._replace(above=max(recovery.above, pending, *survey.revisions.values()))
    outcome = _outcome_in_place(survey, recovery, recovered)
    if outcome is not None and not outcome.has_ended_leases:
        return outcome, None
    try:
        return _recover_copy(stack, survey, recovery)
    except (OSError, DiskFailed) as error:
        if lack_of_space(error) is None:
            raise
        if not recovery.accepts_old_leases:
            raise ForceRefused(
                f"the disk of {survey.paths.data_dir} has no room for two copies of the store, which it takes to end "
                "the old leases. No changes were made. Make room and try again, or add --accept-old-leases to zetcdutl "
                "force-new-cluster or zetcd recover. A client may then keep a lock that it has lost, so restart the "
                "clients that hold locks"
            ) from error
        outcome = outcome or _outcome_of_base(survey, recovery)
        return outcome._replace(has_ended_leases=False, lacked_space=True), None


def _recover_copy(
    stack: ExitStack, survey: Survey, recovery: Recovery
) -> tuple[Outcome, FinishCheckpoint | None]:
    assert survey.identity is not None
    with (
        rebuilt_directory(survey, survey.paths.data_dir) as directory,
        closing(
            open_store(directory, survey.identity, keys_of_environment(), is_restored=True)
        ) as store,
    ):
        outcome = _outcome(survey, store, recovery)
        if not outcome.has_ended_leases:
            return outcome, None
        outcome = _bump_and_end_leases(store, outcome)
        return outcome, stack.enter_context(draft_checkpoint(survey, store))


def _outcome_in_place(
    survey: Survey, recovery: Recovery, recovered: LmdbBackend | None
) -> Outcome | None:
    """Return the outcome if a store already has all of the member's data."""
    if recovered is not None:
        return _outcome(survey, recovered, recovery)
    base = survey.recovery.base
    if base is None or base in survey.checkpoints or survey.recovery.runs:
        return None
    return _outcome_of_base(survey, recovery)


def _outcome_of_base(survey: Survey, recovery: Recovery) -> Outcome:
    """Return the outcome for the state that the log continues. The log's entries then add to the revision."""
    base = survey.recovery.base
    if base is None:
        return outcome_at(1, survey.last_term, recovery, has_leases=False)
    if base in survey.checkpoints:
        files, name = survey.checkpoints[base]
        revision = files.info(name).description.revision
        return outcome_at(revision, survey.last_term, recovery, has_leases=False)
    with closing(stopped_store.open_store(Path(base.path), has_values=False)) as store:
        return _outcome(survey, store, recovery)


def _outcome(survey: Survey, store: LmdbBackend, recovery: Recovery) -> Outcome:
    with store.read() as transaction:
        if load_record(transaction).is_standby:
            # A standby has the revisions and leases of its source, from which it fetches whatever it has lost.
            recovery = MOVE
        return outcome_for(transaction, survey.last_term, recovery)


def _bump_and_end_leases(store: LmdbBackend, outcome: Outcome) -> Outcome:
    """Advance the store by one entry, so that no other copy of the member's data can be mistaken for it."""
    applier = new_applier(store)
    index = applier.state.consistent_index + 1
    bump = LogEntry(EntryType.NORMAL, outcome.term, index, bump_entry(outcome.increase))
    applier.apply_entries([bump], now=0.0)
    with store.write() as transaction:
        return outcome._replace(expiring_keys=end_leases(transaction))


@contextmanager
def draft_checkpoint(survey: Survey, store: LmdbBackend) -> Iterator[FinishCheckpoint]:
    """Copy ``store`` into a checkpoint, which the member cannot use until the yielded function has completed it."""
    assert survey.identity is not None
    paths, base = survey.paths, survey.recovery.base
    files = CheckpointFiles(OSFileSystem(), str(paths.checkpoint_dir), survey.identity.cluster_id)
    files.prepare()
    with ExitStack() as unfinished:
        unfinished.callback(files.discard_draft)
        # Copying raw pages does not require the encryption key.
        draft = files.begin(
            LmdbSource(store, map_bytes=_MAP_BYTES), is_written=False, has_pages=True
        )
        unfinished.callback(draft.close)
        while draft.is_copying or draft.has_slice_to_flush:
            draft.step()

        def finish() -> SnapshotMetadata:
            unfinished.pop_all()
            while (info := draft.step()) is None:
                pass
            index = info.snapshot.index
            if base is None or (base.source, base.index) != (RecoverySource.STORE, index):
                with suppress(FileNotFoundError):
                    lmdb_trust.require_checkpoint(paths.store_dir, index)
            return info.snapshot

        yield finish
