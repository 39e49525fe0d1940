"""Opens a store containing all of a stopped member's recoverable data, using the plan from a `Survey`.

Every log entry is applied, because the most recent entries may have been acknowledged to clients before this member
learned that they were committed. `NothingToRestore` is raised if there is no intact log and no key has ever been
written to the store.
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Final

import lmdb

from zetcd.common.keys.encryption import keys_of_environment
from zetcd.common.presence import matching
from zetcd.common.scalars import Index
from zetcd.core.mvcc.state import load_state
from zetcd.errors import NothingToRestore, ZetcdError
from zetcd.offline.check.log_check import Progress, no_progress
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.check.replay import Replay
from zetcd.offline.check.store import open_store
from zetcd.offline.survey import ALTERNATIVES_HINT, Survey, no_log, read_verified_log, why_untrusted
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.failures import disk_failure
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.processes.stop_signals import unwind_before_dying

__all__ = [
    "loss_error",
    "no_log",
    "open_recoverable_data",
    "read_verified_log",
    "rebuilt_directory",
    "recovered_store",
    "remove_rebuilt_stores",
    "unaccepted_loss",
    "why_untrusted",
]

_REBUILT_PREFIX: Final = "zetcd-store-"


@contextmanager
def open_recoverable_data(
    paths: MemberPaths,
    scratch: Path,
    report: Callable[[str], None],
    progress: Progress = no_progress,
    min_index: Index = 0,
) -> Iterator[LmdbBackend]:
    """Open a store containing all of a stopped member's recoverable data, without modifying the member's files.

    Args:
        paths: the member's directories. The member must remain stopped while the store is open.
        scratch: the directory in which to rebuild the store, if necessary.
        report: a callback that is passed a message for each sign of an unclean shutdown.
        progress: a callback for progress updates.
        min_index: the minimum log index that must be recovered. If it is 0, partial data salvaged from damaged files is
            not accepted.

    Raises:
        DataDirMismatch, WalCorruption, NothingToRestore: not enough data can be recovered. The error message gives the
        reason.
        OSError: there is not enough disk space to rebuild the store.
    """
    with closing(Survey(paths, progress)) as survey:
        recovery, end = survey.recovery, survey.recovery.recoverable
        if survey.store_problem:
            report(f"{survey.store_problem}; rebuilding the store from the other files")
        if recovery.base is None and not recovery.runs:
            raise loss_error(survey)
        if end.index < min_index:
            raise NothingToRestore(
                f"--min-index is {min_index}, but this member can only recover entries up to index {end.index}"
            )
        if end.index and not min_index and _is_incomplete(survey):
            raise unaccepted_loss(survey, "zetcdutl export")
        with recovered_store(survey, scratch) as store:
            if not end.is_intact:
                reason = (survey.log and survey.log.why_incomplete()) or loss_error(survey).detail
                _refuse_empty(store, reason)
                report(f"this member may be missing the most recent writes: {reason}")
            if survey.store_problem or not end.is_intact:
                lost = f"; {end.lost_entries} later entries were lost" if end.lost_entries else ""
                report(
                    f"recovered entries up to index {end.index} from: {', '.join(end.sources)}{lost}"
                )
            yield store


def _is_incomplete(survey: Survey) -> bool:
    """Return whether an export could be missing substantially more data than just the latest writes.

    Such an export is not safe for scripts to rely on.
    """
    log, recovery = survey.log, survey.recovery
    if log is None:
        return not survey.has_own_store
    is_refilled = log.why_incomplete() and recovery.base is not None and recovery.base.index
    return recovery.recoverable.lost_entries > 0 and not is_refilled


def unaccepted_loss(survey: Survey, command: str) -> ZetcdError:
    """Return the error from `loss_error`, with a hint on how to make ``command`` proceed despite the data loss."""
    error, end = loss_error(survey), survey.recovery.recoverable
    lost = (
        f"at least {end.lost_entries} committed entries"
        if end.lost_entries
        else "any later entries"
    )
    unread = "".join(f". Not searched for more entries: {each}" for each in survey.unreadable)
    return type(error)(
        f"{error.detail}{unread}. To recover the entries up to index {end.index} and accept the loss of {lost}, run "
        f"{command} with --min-index {end.index}"
    )


def loss_error(survey: Survey) -> ZetcdError:
    """Return an error that identifies which damaged or missing file is limiting the recovery."""
    if survey.log is None:
        return survey.log_error or no_log(survey.paths)
    log, found = survey.log.index, "; ".join(survey.checkpoint_problems) or "none found"
    if reason := survey.log.why_incomplete() if log.first_index == 1 else "":
        return NothingToRestore(f"{reason}; {ALTERNATIVES_HINT}")
    return NothingToRestore(
        f"the log contains entries {log.first_index} to {log.last_index}, but the state before them is missing. "
        f"A checkpoint at index {log.first_index - 1} or later is required in {survey.paths.checkpoint_dir} "
        f"({found}). If you have a copy of that directory, restore its files; otherwise {ALTERNATIVES_HINT}"
    )


@contextmanager
def recovered_store(
    survey: Survey, scratch: Path, *, has_values: bool = True
) -> Iterator[LmdbBackend]:
    """Open the recovered store for reading, first building it in ``scratch`` if the survey requires a rebuild."""
    base, runs = survey.recovery.base, survey.recovery.runs
    if base is not None and base not in survey.checkpoints and not runs:
        with closing(open_store(Path(base.path), has_values=has_values)) as store:
            yield store
        return
    with (
        rebuilt_directory(survey, scratch) as directory,
        closing(open_store(directory, has_values=has_values)) as store,
    ):
        yield store


def remove_rebuilt_stores(data_dir: Path) -> None:
    """Remove the copies that killed commands have left in a data directory, which the caller has locked."""
    for each in matching(data_dir, f"{_REBUILT_PREFIX}*"):
        shutil.rmtree(each, ignore_errors=True)


@contextmanager
def rebuilt_directory(survey: Survey, scratch: Path) -> Iterator[Path]:
    """Build the recovered store in a temporary directory below ``scratch``."""
    with (
        unwind_before_dying(),
        tempfile.TemporaryDirectory(prefix=_REBUILT_PREFIX, dir=scratch) as name,
    ):
        try:
            _build(survey, Path(name))
            yield Path(name)
        except lmdb.Error as error:
            # LMDB reports a full disk as EIO, and only a write to its file can tell the two apart.
            raise disk_failure(error, Path(name, TABLES_NAME)) or error  # noqa: B904 - it has its cause


def _build(survey: Survey, directory: Path) -> None:
    base = survey.recovery.base
    if base is not None and base in survey.checkpoints:
        files, name = survey.checkpoints[base]
        files.restore(name, str(directory), keys_of_environment())
    elif base is not None:
        shutil.copyfile(Path(base.path, TABLES_NAME), directory / TABLES_NAME)
    for run in survey.recovery.runs:
        is_restored = any(directory.iterdir())
        with closing(
            Replay(survey.runs[run], directory, survey.progress, is_restored=is_restored)
        ) as replay:
            replay.advance(run.last_index)


def _refuse_empty(store: LmdbBackend, reason: str) -> None:
    with store.read() as transaction:
        if load_state(transaction).current_revision <= 1:
            raise NothingToRestore(f"the export would be empty: {reason}")
