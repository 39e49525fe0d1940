"""Prepares one stopped member for a recovery in which every machine takes part (`zetcd recover`).

All machines get the same `RecoveryChoice`. The survivor starts a new history with a successor for each other voter
(`zetcd.core.raft.lone_member`). Every other member moves its data aside, and joins as its own successor at its next
start. A choice names the history that it ends, so repeating it later changes nothing.
"""

from __future__ import annotations

from contextlib import closing
from datetime import UTC, datetime
from enum import Enum, auto
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.common.presence import exists, is_file, is_symlink, matching
from zetcd.common.scalars import Index, NodeID
from zetcd.config import Config
from zetcd.config.loading import contains_log
from zetcd.errors import DataDirMismatch, ForceRefused
from zetcd.messages.raft import HistoryOrigin
from zetcd.messages.recovery import Recoverable
from zetcd.offline.candidates import candidates_at
from zetcd.offline.check.log_check import Progress
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.owner import as_owner_of
from zetcd.runtime.files.damaged_files import BEFORE_RECOVERY_NAME, DAMAGED_NAME, set_aside
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history
from zetcd.runtime.files.log_storage import LOCK_NAME
from zetcd.runtime.files.runtime_directory import DataDirectory

#: The directory has this name until it is complete, so that an interrupted move can be resumed.
_PARTIAL: Final = f"{BEFORE_RECOVERY_NAME}.partial"
_FILES: Final = OSFileSystem()


class RecoveryChoice(NamedTuple):
    """The administrator's decision, as the plan proposes it."""

    #: The id of the history that ends.
    history: int
    survivor: NodeID
    #: The last entry that the survivor must have.
    min_index: Index
    #: The new peer URLs of the members that have moved.
    moved: tuple[tuple[NodeID, tuple[str, ...]], ...] = ()
    #: Whether the other members give way even if they have committed more entries than the survivor.
    accepts_loss: bool = False


class RecoveryTask(Enum):
    """What a choice means for one member."""

    SURVIVE = auto()
    REJOIN = auto()
    NOTHING = auto()


def task_of(
    config: Config, choice: RecoveryChoice, progress: Progress
) -> tuple[RecoveryTask, Recoverable]:
    """Return this member's task and the data that it has. No files are modified.

    Raises:
        DataDirMismatch: the member is running, or the directory has no member.
        ForceRefused: the choice does not apply to this member's cluster.
    """
    data_dir = Path(config.data_dir)
    if exists(data_dir / _PARTIAL):
        return RecoveryTask.REJOIN, Recoverable()
    if matching(data_dir, f"{BEFORE_RECOVERY_NAME}-*") and not contains_log(config.wal_dir):
        return RecoveryTask.NOTHING, Recoverable()
    members = candidates_at(config, progress).members
    own, history = members[0], read_history(_FILES, config.wal_dir)
    end, is_survivor = own.recoverable or Recoverable(), int(own.id, 16) == choice.survivor
    is_forced = history.origin is HistoryOrigin.FORCED and history.parent == choice.history
    # A forced history lists only the member that began it.
    if is_forced and history.logs and (chosen := history.logs[0][0]) != choice.survivor:
        raise ForceRefused(
            f"--survivor is {choice.survivor:x}, but this member already continues from the data of member "
            f"{chosen:x}. Two survivors make two clusters: keep only one of them running, and add the other "
            "machines to it as new members. No changes were made"
        )
    # A power failure can leave the survivor with the new history, but without the entries that begin it.
    if is_forced and (not is_survivor or end.term >= history.term):
        return RecoveryTask.NOTHING, end
    if not is_forced and history.id not in (0, choice.history):
        raise ForceRefused(
            f"--history is {choice.history:016x}, but this member has history {history.id:016x}. No changes were made"
        )
    if own.is_running:
        raise DataDirMismatch("this member is running; stop all members first")
    ids = sorted({each.id for each in members})
    if len(ids) > 1 and f"{choice.survivor:x}" not in ids:
        raise ForceRefused(
            f"--survivor is {choice.survivor:x}, but the members are {', '.join(ids)}. No changes were made"
        )
    for moved, _ in choice.moved if is_survivor else ():
        if f"{moved:x}" not in ids:
            raise ForceRefused(
                f"--moved names {moved:x}, but the members are {', '.join(ids)}. No changes were made"
            )
    # A longer log proves nothing, since it may end with entries of a deposed leader.
    if end.committed > choice.min_index and not (is_forced or choice.accepts_loss):
        raise ForceRefused(
            f"--min-index is {choice.min_index}, but this member has committed entries up to {end.committed}. Run "
            f"zetcd recover again. To keep the chosen survivor and lose any writes that it lacks, use --min-index "
            f"{end.committed} on this machine. No changes were made"
        )
    return (RecoveryTask.SURVIVE if is_survivor else RecoveryTask.REJOIN), end


def move_data_aside(paths: MemberPaths) -> list[Path]:
    """Move a stopped member's data into new subdirectories, and return them.

    ``member/`` goes first and the log's segments go last, because a member refuses to start with a log alone.

    Raises:
        DataDirMismatch: the member is running.
        OSError: a disk operation failed.
    """
    data_dir, wal_dir = paths.data_dir, paths.wal_dir
    owned = paths.owned_file(data_dir)
    with as_owner_of(owned):
        data = DataDirectory.open(data_dir)
    with closing(data):
        paths.save_store()
        with as_owner_of(owned):
            _move(data_dir, ["member", "db", DAMAGED_NAME])
            if wal_dir == data_dir / "wal" and not (wal_dir.is_mount() or is_symlink(wal_dir)):
                _move(data_dir, ["wal"])
                return [_finish(data_dir)]
            names = [e.name for e in wal_dir.iterdir() if is_file(e) and e.name != LOCK_NAME]
            _move(wal_dir, [DAMAGED_NAME, *sorted(names, key=lambda name: name.endswith(".wal"))])
            return [_finish(each) for each in dict.fromkeys((wal_dir, data_dir))]


def _move(directory: Path, names: list[str]) -> None:
    present = [each for each in names if exists(directory / each)]
    _FILES.make_directory(str(directory / _PARTIAL))
    set_aside(_FILES, str(directory), present, str(directory / _PARTIAL))


def _finish(directory: Path) -> Path:
    aside = directory / f"{BEFORE_RECOVERY_NAME}-{datetime.now(UTC):%Y%m%dT%H%M%SZ}"
    (directory / _PARTIAL).rename(aside)
    _FILES.sync_directory(str(directory))
    return aside
