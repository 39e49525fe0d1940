"""Allows a member to start after its data directory has been overwritten with an earlier copy.

kubeadm backs up the data directory while the member is running. If an upgrade fails, kubeadm deletes ``member/`` and
copies the backup over the remaining files. This can leave torn pages in the store. It also leaves a gap in the log
between the end of the backup and any segments that were created later.

The member is rolled back to its state at the time of the copy. Any entries that it acknowledged after that point are
lost, so it cannot vote until a leader has brought its log up to date. An only voter has no such leader, and is
recovered instead (`zetcd.offline.put_back`). Every step can be retried after a crash, because the overwrite remains
detectable until the stamp files are updated.
"""

from __future__ import annotations

import os
from contextlib import closing, suppress
from datetime import UTC, datetime
from pathlib import Path

import structlog
from msgspec.structs import replace

from zetcd.common.presence import exists, is_dir
from zetcd.core.raft.lone_member import conf_after
from zetcd.core.wal.record import TrailerRecord
from zetcd.core.wal.segment import segment_name
from zetcd.errors import WalCorruption
from zetcd.offline.check.log_check import LogContent
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.rebuild import read_verified_log
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history_state, write_history_state
from zetcd.runtime.files.log_scan import (
    PREPARED_NAME,
    BatchFound,
    LogScan,
    SegmentBegin,
    segment_names,
)
from zetcd.runtime.files.synced_end import SYNCED_NAME
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.supervision.repair_files import OTHER_VOTERS_NAME


def roll_back_to_copy(paths: MemberPaths) -> bool:
    """Roll back a stopped member's files to the point at which the copy was taken.

    Returns:
        Whether the member has been the only voter since then, so that its later writes are lost for good.

    Raises:
        WalCorruption: the log is damaged from the very beginning.
        OSError: a disk operation failed.
    """
    if is_dir(paths.disk_store_dir):
        lmdb_trust.distrust(paths.disk_store_dir)
    # This file may have been copied later than the last segment, which would then appear to have lost its end.
    (paths.wal_dir / SYNCED_NAME).unlink(missing_ok=True)
    end = _end_before_damage(paths.wal_dir)
    aside = "" if end is None else _truncate(paths.wal_dir, *end)
    with closing(read_verified_log(paths)) as log:
        voters = _voters(log)
        has_others = any(each != log.member_id for each in voters)
        if has_others:
            files = OSFileSystem()
            directory = str(paths.wal_dir)
            log_id = log.index.log_identity.id
            state = read_history_state(files, directory, log_id)
            outdated = replace(state, counts_since=0, is_outdated=True)
            write_history_state(files, directory, log_id, outdated)
        _move_later_checkpoints(paths, log)
        structlog.get_logger().warning(
            "the data directory was overwritten with an older copy; rolling this member back to that copy",
            last_index=log.index.last_index,
            later_writes="come from the leader" if has_others else "are undone",
            unused_segments=aside,
        )
        # A copy deletes no file, so this one tells that the cluster has grown since. Its leader will then stop the
        # member, which a history of its own would prevent.
        return voters == (log.member_id,) and not exists(paths.wal_dir / OTHER_VOTERS_NAME)


def _end_before_damage(wal_dir: Path) -> tuple[str, int] | None:
    """Return the segment and offset at which to truncate a damaged log, or None if no truncation is needed."""
    name, end = "", None
    with suppress(WalCorruption):
        for event in LogScan(OSFileSystem(), str(wal_dir)).events():
            if type(event) is SegmentBegin:
                name = segment_name(event.header.number, event.header.first_index)
            elif type(event) is BatchFound and type(event.records[-1]) is not TrailerRecord:
                end = name, event.batch.end.offset
        return None
    return end


def _truncate(wal_dir: Path, name: str, offset: int) -> str:
    """Truncate the log, move any later segments aside, and return the directory that they were moved to."""
    later = [each for each in segment_names(OSFileSystem(), str(wal_dir)) if each > name]
    aside = _move_aside(wal_dir, later, wal_dir)
    # Log recovery will extend the truncated segment back to its full size.
    path = wal_dir / (name if exists(wal_dir / name) else PREPARED_NAME)
    with path.open("r+b") as segment:
        segment.truncate(offset)
        os.fsync(segment.fileno())
    return aside


def _move_later_checkpoints(paths: MemberPaths, log: LogContent) -> None:
    """Move aside the checkpoints that may be left over from the state that the copy replaces.

    A store that is rebuilt from one would bring that state back.
    """
    directory = paths.checkpoint_dir
    names = CheckpointFiles(OSFileSystem(), str(directory), log.cluster_id).names()
    end = log.own_checkpoints_end([each.index for each in names])
    later = [str(each) for each in names if each.index > end]
    _move_aside(directory, later, directory.parent)


def _move_aside(directory: Path, names: list[str], parent: Path) -> str:
    """Move files to a new directory under ``parent``. Return its path, or an empty string if there are no files."""
    if not names:
        return ""
    files = OSFileSystem()
    aside = parent / f"overwritten-{datetime.now(UTC):%Y%m%dT%H%M%SZ}"
    files.make_directory(str(aside))
    for each in names:
        (directory / each).rename(aside / each)
    files.sync_directory(str(aside))
    files.sync_directory(str(directory))
    return str(aside)


def _voters(log: LogContent) -> tuple[int, ...]:
    mark = log.index.snapshot
    batches = log.entries(mark.index + 1, log.index.last_index + 1)
    return conf_after(mark.conf_state, (each for batch in batches for each in batch)).voters
