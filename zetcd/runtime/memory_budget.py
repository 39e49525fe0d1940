"""Divides a member's memory among its store, its batches and its responses, without doing any I/O.

The kernel cannot reclaim memory used by a store on a tmpfs, so the store is limited to a fraction of the currently free
memory. The budget shrinks as more memory is used by the member's processes or by other members that share the same
memory limit.

A large store may only use memory beyond a reserve for the member's worst case. A small store may also use a little of
that reserve, because moving it to disk would free almost nothing.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final, NamedTuple

from zetcd.config import Config
from zetcd.config.sections import MIB

#: The size up to which a store may use part of the reserve. It is half of a container's default /dev/shm.
SMALL_STORE_BYTES: Final = 32 * MIB
#: The free memory must be at least this many times the size of a store that uses the reserve.
_SMALL_STORE_SHARE: Final = 8
#: Deleting all keys in one request grows the file by up to this many times the size of the index.
_DELETE_GROWTH: Final = 6
#: The memory that a busy member's processes need in addition to the raft actor's backlog.
_PROCESSES_BYTES: Final = 256 * MIB
#: A member with less memory than this passes at most `SMALL_BATCH_BYTES` to its wal and apply actors at a time.
_SMALL_MEMORY_BYTES: Final = 768 * MIB
SMALL_BATCH_BYTES: Final = 8 * MIB


class MemoryBudget(NamedTuple):
    """The soft and hard size limits for an in-memory store."""

    #: If the store exceeds this size, it is moved to disk incrementally while the member continues to serve requests.
    soft_bytes: int
    #: If the combined size of the store and its copy exceeds this limit, writes are blocked until the store has moved
    #: to disk.
    hard_bytes: int
    #: Whether the store uses part of the reserve, and must therefore give way quickly if the member needs the memory.
    uses_reserve: bool = False

    def fits_copy(self, copy_bytes: int, held_bytes: int) -> bool:
        """Return whether a copy fits in the budget on top of ``held_bytes``.

        A copy that is alone in memory has the same budget as a store at startup. A second copy needs room to grow.
        """
        if not held_bytes:
            return copy_bytes <= self.soft_bytes
        wanted = with_growth(copy_bytes)
        return wanted < self.soft_bytes and held_bytes + wanted < self.hard_bytes


def with_growth(store_bytes: int) -> int:
    """Return the budget that leaves a store enough room to grow by a third."""
    return store_bytes * 4 // 3


def reserve_bytes(config: Config) -> int:
    """Return the amount of memory reserved for the raft actor's backlog and for responses."""
    return _backlog_bytes(config) + config.gateway.read_memory_bytes_max


def catch_up_bytes(config: Config) -> int:
    """Return the amount of memory that a member needs to catch up with its peers, wherever its store is."""
    return _PROCESSES_BYTES + _backlog_bytes(config)


def _backlog_bytes(config: Config) -> int:
    raft = config.raft
    return 2 * raft.unstable_bytes_max + max(raft.log_tail_bytes_max, 2 * raft.inflight_bytes_max)


def fit_batches(config: Config, limit_bytes: int) -> Config:
    """Return ``config`` with smaller batches if the memory limit is small.

    The wal and apply actors each hold several copies of the entries that they work on. Other members keep their large
    batches, because a slow disk writes only one batch per sync.
    """
    if limit_bytes >= _SMALL_MEMORY_BYTES:
        return config
    raft, wal = config.raft, config.wal
    applying = min(raft.applying_bytes_max, max(raft.apply_bytes_max, SMALL_BATCH_BYTES))
    return replace(
        config,
        raft=replace(raft, applying_bytes_max=applying),
        wal=replace(wal, batch_bytes_max=min(wal.batch_bytes_max, SMALL_BATCH_BYTES)),
    )


def wal_window_bytes(config: Config) -> int:
    """Return how much of its backlog the raft actor copies to the wal actor, which needs two batches at most."""
    batch = max(config.wal.batch_bytes_max, SMALL_BATCH_BYTES)
    return min(config.raft.unstable_bytes_max // 2, 2 * batch)


def usable_space(tmpfs_bytes: int, index_bytes: int) -> int:
    """Return how much of the room on a tmpfs counts toward the budget.

    A store cannot move in the middle of a transaction. Its budget normally lets it double, but deleting many small keys
    can more than triple it. A small tmpfs therefore keeps up to three quarters of its room free for such a request.
    """
    growth = min(_DELETE_GROWTH * index_bytes, tmpfs_bytes * 3 // 4, 2 * SMALL_STORE_BYTES)
    return min(tmpfs_bytes, 2 * (tmpfs_bytes - growth))


def budget_of(*, free_bytes: int, reserved_bytes: int, tmpfs_bytes: int) -> MemoryBudget:
    """Compute the budget from the free memory and tmpfs space, counting the store's own usage as free."""
    spare = max(0, free_bytes - reserved_bytes)
    small = min(SMALL_STORE_BYTES, max(0, free_bytes) // _SMALL_STORE_SHARE)
    return MemoryBudget(
        min(max(spare // 3, small), tmpfs_bytes // 2),
        min(max(spare // 2, 2 * small), tmpfs_bytes * 3 // 4),
        uses_reserve=small > spare // 3,
    )


def snapshot_budget_of(*, free_bytes: int, reserved_bytes: int, store_bytes: int) -> int:
    """Compute how much memory the clients' snapshots may use, counting their usage and the store's as free.

    Snapshots get the half of the spare memory that is beyond the hard limit of the store and its copy. They also leave
    the store a budget in which it can grow, which protects other members on the same machine too.
    """
    spare = free_bytes - reserved_bytes
    return max(0, min(spare // 2, spare - 3 * with_growth(store_bytes)))
