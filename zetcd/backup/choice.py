"""Reads what `zetcd.core.archive.choice` needs to know about an archive's folders, and records choices.

A recovered cluster has no folder until it has a leader. A recovery that replaces a cluster therefore only leaves a file
beside the new log, and the archiver records the choice once it has begun the folder. A forced cluster
needs no such file if it has every entry of the default folder, because the two have not forked.
"""

import time
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

import structlog

from zetcd.backup.repository import StoredArchive
from zetcd.common.presence import exists, matching
from zetcd.core.archive.choice import TAKE_OVER_NAME, Folder, default_folder, ends_of
from zetcd.core.archive.cover import Contents
from zetcd.core.archive.manifests import ChoiceRecord
from zetcd.core.archive.object_names import exact_name_of, parse_folder
from zetcd.core.archive.ranks import chosen_name, next_rank
from zetcd.errors import DataDirMismatch, ZetcdError
from zetcd.messages.raft import HistoryOrigin
from zetcd.offline.owner import as_owner_of
from zetcd.runtime.files.durable import FILE_MODE, OSFileSystem
from zetcd.runtime.files.history_file import read_history


def read_folder(archive: StoredArchive) -> Folder:
    """Read where a folder ends, and whether it was chosen. No key is needed."""
    ranked, contents = archive.ranked(), archive.recent_contents()
    log_end = contents.newest.last if contents.newest else 0
    last_entry = max([log_end, *(each.index for each in contents.bases)])
    record = archive.records.choice(chosen_name(ranked.chosen_rank)) if ranked.is_chosen else None
    return Folder(
        exact_name_of(archive.name),
        ranked,
        last_entry,
        _time_of_end(archive, contents, last_entry) or archive.time_of(log_end, contents),
        record.ends if record else None,
    )


def _time_of_end(archive: StoredArchive, contents: Contents, index: int) -> int:
    if wall_ms := archive.time_of(index, contents):
        return wall_ms
    # Uploading the same state again is not a change.
    copies = archive.records.manifests(each for each in contents.bases if each.index == index)
    return min((each.state_ms for each in copies.values()), default=0)


def choose(archive: StoredArchive, folders: Iterable[StoredArchive]) -> None:
    """Make a folder the default among ``folders``, which also ends any dispute between copies of a cluster."""
    others = _readable(each for each in folders if each.name != archive.name)
    wall_ms = time.time_ns() // 1_000_000
    rank = next_rank([*archive.ranking(), *(each.ranked for each in others)], wall_ms)
    archive.records.put_choice(chosen_name(rank), ChoiceRecord(ends_of(others)))


def _readable(folders: Iterable[StoredArchive]) -> list[Folder]:
    """Skip the folders that cannot be read. They overtake a choice for those who can read them."""
    found = []
    for each in folders:
        with suppress(PermissionError, ZetcdError):
            found.append(read_folder(each))
    return found


def folders_beside(archive: StoredArchive) -> list[StoredArchive]:
    """Return the folders that an archiver can find, including its own."""
    try:
        names = list(filter(None, map(parse_folder, archive.store.folders())))
    except PermissionError:
        names = [(archive.cluster_id, each.suffix) for each in archive.ranking()]
    return [StoredArchive(archive.store, cluster, history=suffix) for cluster, suffix in names]


def needs_choice(archive: StoredArchive, folders: Iterable[StoredArchive]) -> bool:
    """Return whether a folder has data, but is not the default among ``folders``."""
    if not (others := _readable(each for each in folders if each.name != archive.name)):
        return False
    own = read_folder(archive)
    return own.last_entry > 0 and default_folder([own, *others]).default != own.name


def request_take_over(wal_dir: Path) -> None:
    """Tell a member's archiver that its cluster replaces those in the archive.

    Raises:
        DataDirMismatch: the directory has no log.
    """
    log = min(matching(wal_dir, "*.wal"), default=None)
    if log is None:
        raise DataDirMismatch(f"{wal_dir} contains no log: restore or force the member first")
    # An exclusive creation follows no link that the member's user may have left for root.
    with as_owner_of(log), suppress(FileExistsError):
        (wal_dir / TAKE_OVER_NAME).touch(FILE_MODE, exist_ok=False)
    OSFileSystem().sync_directory(str(wal_dir))


def _continues_default(archive: StoredArchive, wal_dir: Path) -> bool:
    """Return whether a cluster was forced from all of the default folder, and no choice has passed it over since."""
    history = read_history(OSFileSystem(), str(wal_dir))
    if history.origin is not HistoryOrigin.FORCED:
        return False
    others = _readable(each for each in folders_beside(archive) if each.name != archive.name)
    default = default_folder(others).default
    return any(
        (each.name, each.ranked.history) == (default, f"{history.parent:016x}")
        and each.last_entry <= history.fork_index
        and exact_name_of(archive.name) not in (each.ends or ())
        for each in others
    )


def take_over(archive: StoredArchive, wal_dir: Path) -> None:
    """Choose an archiver's folder if `request_take_over` has asked for that, or if it continues the default one."""
    request, ranked = wal_dir / TAKE_OVER_NAME, archive.ranked()
    is_requested = exists(request)
    # A member that starts late, or a copy of its disk, must not overrule what has happened since the recovery.
    is_new = not ranked.is_chosen and not ranked.fork_index
    if is_new and (is_requested or _continues_default(archive, wal_dir)):
        choose(archive, folders_beside(archive))
        structlog.get_logger().info("restores now default to this folder", folder=archive.name)
    if is_requested:
        request.unlink()
