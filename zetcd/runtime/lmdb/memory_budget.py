"""Calculates a store's memory budget, without doing any I/O.

The kernel cannot reclaim memory used by a store on a tmpfs, so the store is limited to a fraction of the currently free
memory. The budget shrinks as more memory is used by the member's processes or by other members that share the same
memory limit.
"""

from __future__ import annotations

from typing import NamedTuple

from zetcd.config import Config


class Budget(NamedTuple):
    """The soft and hard size limits for an in-memory store."""

    #: If the store exceeds this size, it is moved to disk incrementally while the member continues to serve requests.
    soft_bytes: int
    #: If the combined size of the store and its copy exceeds this limit, writes are blocked until the store has moved
    #: to disk.
    hard_bytes: int

    def admits_copy(self, copy_bytes: int, held_bytes: int) -> bool:
        """Return whether a copy fits in the budget on top of ``held_bytes``, with room to grow by a third."""
        wanted = copy_bytes * 4 // 3
        return wanted < self.soft_bytes and held_bytes + wanted < self.hard_bytes


def reserve_bytes(config: Config) -> int:
    """Return the amount of memory reserved for the raft actor's backlog and for responses."""
    raft = config.raft
    backlog = 2 * raft.unstable_bytes_max + max(
        raft.log_tail_bytes_max, 2 * raft.inflight_bytes_max
    )
    return backlog + config.gateway.read_memory_bytes_max


def budget_of(*, free_bytes: int, reserved_bytes: int, tmpfs_bytes: int) -> Budget:
    """Compute the budget from the free memory and tmpfs space, counting the store's own usage as free."""
    spare = max(0, free_bytes - reserved_bytes)
    return Budget(min(spare // 3, tmpfs_bytes // 2), min(spare // 2, tmpfs_bytes * 3 // 4))
