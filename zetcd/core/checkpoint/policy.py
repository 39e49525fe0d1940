"""Decides when the next checkpoint is due. This module does not write checkpoints.

A checkpoint copies the entire store, no matter how little has changed. To justify that cost, a checkpoint is not due
until the log has grown by a quarter of the copy's size. It is then due after ``snapshot-count`` entries.

One entry can hold many requests, so that count does not bound the time to replay the log. A checkpoint is therefore
also due *early*, as soon as the log is as large as the previous checkpoint's file, so that it about doubles the writes.
A slow disk has no bandwidth to spare for that, so its log must first be several times as large as the copy.
An early checkpoint is optional, so it is skipped if it would take space that the log and the store may need.

Only applied entries count toward log growth, because a checkpoint taken during log replay covers only the entries
applied so far.

A new member has to replay the log after the checkpoint that it gets. `worthwhile_wait` and `replaces_log` estimate
whether another start would be faster (see `zetcd.core.raft.catch_up`), and prefer the log when in doubt.

Worked example with the defaults (a ``snapshot-count`` of 10,000 entries and at least 64 MiB of log)

    ==========  ==========  =========  =============  ====  =========================
    entries     log         copy       previous file  disk  due?
    ==========  ==========  =========  =============  ====  =========================
    10,000      60 MiB      1 MiB      any            any   no: the log is too small
    50,000      200 MiB     1 GiB      any            any   no: less than a quarter
    10,000      70 MiB      100 MiB    any            any   yes
    2,000       70 MiB      100 MiB    100 MiB        any   no: too few entries
    2,000       70 MiB      100 MiB    25 MiB         fast  yes: early
    2,000       70 MiB      100 MiB    25 MiB         slow  no: too few entries
    2,000       1.1 GiB     1 GiB      any            any   yes: the log is too large
    ==========  ==========  =========  =============  ====  =========================
"""

from __future__ import annotations

import math
import sys
from dataclasses import dataclass
from typing import Final, NamedTuple

from zetcd.common.scalars import Index, Revision

#: A checkpoint is due only after the log has grown by at least ``copy_bytes / COPY_SHARE``.
COPY_SHARE: Final = 4
#: On a slow disk, an early checkpoint waits for a log of this many times ``copy_bytes``.
_SLOW_DISK_COPIES: Final = 8
#: Early checkpoints that do not release as much log as they add may take one in this many of the free bytes.
_FREE_SHARE: Final = 10
#: By default, a store of this size or smaller retains two checkpoints and the corresponding log. A larger store retains
#: only one checkpoint to save space.
SMALL_STORE_BYTES: Final = 128 * 1024 * 1024
#: About how fast a new member receives and applies the log.
_REPLAY_BYTES_PER_SECOND: Final = 64 * 1024 * 1024
#: How much longer a revision takes to replay than to copy and load, beyond the time for its bytes.
_REVISION_SECONDS: Final = 10e-6
#: The log bytes of the smallest revision. Any further revisions come from a bump, which takes no time.
_REVISION_BYTES_MIN: Final = 32
#: The fixed costs of a snapshot are taken to equal a replay of ``log_bytes_min / _FIXED_COST_SHARE``.
_FIXED_COST_SHARE: Final = 2
#: The time that the actors may need to request a checkpoint and to mark it.
_REQUEST_SECONDS: Final = 1


@dataclass(frozen=True, slots=True)
class PolicyOptions:
    """Thresholds for the checkpoint policy."""

    #: Minimum number of entries between two checkpoints.
    entries_min: int
    #: Minimum log growth between two checkpoints.
    log_bytes_min: int
    #: Once the log has grown by this many bytes, ``entries_min`` no longer applies.
    log_bytes_max: int
    #: Minimum log growth before an early checkpoint, or None if checkpoints are never early.
    early_bytes_min: int | None = None
    #: The ``checkpoints-kept`` setting.
    checkpoints_kept: int = 0
    #: The number of entries that the log retains before a checkpoint.
    catchup_entries: int = 0
    #: The rate limits for writing a checkpoint or reading it back, and for sending it.
    write_bytes_per_second: int = sys.maxsize
    send_bytes_per_second: int = sys.maxsize


class LogGrowth(NamedTuple):
    """Describes the state machine's progress and how much of the log would be replayed after a restart."""

    #: Last index that the state machine has applied.
    applied_index: Index
    #: Index of the newest checkpoint that has a mark in the log, or 0 if there is none.
    marked_index: Index
    #: Size in bytes of the log after ``marked_index``.
    bytes_since_mark: int
    #: Index of the newest checkpoint, even if it has not been recorded in the log yet, or 0 if there is none.
    checkpoint_index: Index = 0
    #: Size in bytes that a copy of the store would have if it were taken now.
    copy_bytes: int = 0
    #: The last index in the log, or 0 to use the applied index.
    last_index: Index = 0
    #: Size in bytes of the newest checkpoint's file, or 0 if there is none.
    file_bytes: int = 0
    #: Whether the log's recent syncs were slow.
    is_disk_slow: bool = False
    #: The first index in the log.
    first_index: Index = 0
    #: The disk space that is available for checkpoints.
    free_bytes: int = sys.maxsize
    #: The bytes in use in the store, whose large values are compressed. A checkpoint's file is no larger.
    used_bytes: int = sys.maxsize
    #: Size in bytes of the whole log.
    log_bytes: int = 0
    #: The revisions of the store and of the newest checkpoint.
    revision: Revision = 0
    checkpoint_revision: Revision = 0


def kept_count(configured: int, store_bytes: int) -> int:
    """Return the number of checkpoints to retain. ``configured`` is the ``checkpoints-kept`` setting."""
    return configured or (2 if store_bytes <= SMALL_STORE_BYTES else 1)


def is_due(growth: LogGrowth, options: PolicyOptions) -> bool:
    """Return whether it is time to take a checkpoint."""
    if growth.applied_index <= growth.checkpoint_index:
        return False
    if growth.checkpoint_index < growth.marked_index:
        # The checkpoint that the log refers to is missing, and the entries before it may have been deleted. A new
        # checkpoint is needed so that the store can be rebuilt.
        return growth.applied_index >= growth.marked_index
    entries = growth.applied_index - growth.marked_index
    log_bytes = _applied_bytes(growth)
    if log_bytes < max(options.log_bytes_min, growth.copy_bytes // COPY_SHARE):
        return False
    if entries >= options.entries_min or log_bytes >= options.log_bytes_max:
        return True
    if options.early_bytes_min is None or log_bytes < options.early_bytes_min:
        return False
    is_worthwhile = log_bytes >= _SLOW_DISK_COPIES * growth.copy_bytes or (
        not growth.is_disk_slow and log_bytes >= growth.file_bytes
    )
    return is_worthwhile and _has_room(growth, options, log_bytes)


def worthwhile_wait(growth: LogGrowth, options: PolicyOptions) -> int:
    """Return how many seconds a new member should wait for a fresh checkpoint, or 0 if the log is cheaper."""
    is_current = growth.marked_index == growth.checkpoint_index < growth.applied_index
    log_bytes = _applied_bytes(growth)
    if not is_current or growth.is_disk_slow or not _has_room(growth, options, log_bytes):
        return 0
    replay = _replay_seconds(log_bytes, growth.revision - growth.checkpoint_revision, options)
    # The checkpoint is written and read back. The member would otherwise fetch the previous one.
    making = 2 * growth.used_bytes / options.write_bytes_per_second
    sending = max(0, growth.used_bytes - growth.file_bytes) / options.send_bytes_per_second
    # Allow twice the estimate, because a busy machine is slower at both.
    return _REQUEST_SECONDS + math.ceil(2 * replay) if making + sending < replay else 0


def replaces_log(growth: LogGrowth, options: PolicyOptions) -> bool:
    """Return whether a new member should get the newest checkpoint, although the log is complete without it."""
    log_bytes = growth.log_bytes - growth.bytes_since_mark
    if growth.first_index > 1 or not 0 < growth.file_bytes < log_bytes:
        return False
    # Loading the checkpoint takes about as long as sending it.
    fetching = 2 * growth.file_bytes / options.send_bytes_per_second
    return fetching < _replay_seconds(log_bytes, growth.checkpoint_revision, options)


def _replay_seconds(log_bytes: int, revisions: int, options: PolicyOptions) -> float:
    """Estimate the time that a new member saves by skipping a part of the log."""
    revisions = min(revisions, log_bytes // _REVISION_BYTES_MIN)
    saved_bytes = log_bytes - options.log_bytes_min // _FIXED_COST_SHARE
    return saved_bytes / _REPLAY_BYTES_PER_SECOND + revisions * _REVISION_SECONDS


def _applied_bytes(growth: LogGrowth) -> int:
    """Estimate how many bytes of the log after the mark have been applied."""
    if growth.last_index <= growth.applied_index:
        return growth.bytes_since_mark
    entries = growth.applied_index - growth.marked_index
    return growth.bytes_since_mark * entries // max(1, growth.last_index - growth.marked_index)


def _has_room(growth: LogGrowth, options: PolicyOptions, log_bytes: int) -> bool:
    """Return whether an early checkpoint is small beside the free space, or releases as much log as it adds.

    It cannot be deleted when space runs out, because a log whose marked checkpoint is missing counts as damaged.
    """
    bytes_max = min(growth.copy_bytes, growth.used_bytes, growth.file_bytes + log_bytes)
    kept_bytes = kept_count(options.checkpoints_kept, growth.copy_bytes) * bytes_max
    if _FREE_SHARE * kept_bytes <= growth.free_bytes:
        return True
    entries = growth.applied_index - growth.marked_index
    surplus = growth.applied_index - options.catchup_entries - growth.first_index
    released_bytes = log_bytes if surplus >= entries else log_bytes * surplus // max(1, entries)
    return released_bytes >= bytes_max - growth.file_bytes
