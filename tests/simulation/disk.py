"""Simulated disk faults, including slow I/O, errors, crashes in the middle of a call, and lost pages."""

from __future__ import annotations

import errno
import random
from collections.abc import Callable

from tests.doubles.files import MemoryFileSystem


class Killed(BaseException):
    """Raised when a process or machine dies during a call. Only the simulator may catch this exception."""

    def __init__(self, where: str, *, is_power_loss: bool = False) -> None:
        super().__init__(where)
        self.is_power_loss = is_power_loss


def fail_at(disk: MemoryFileSystem, calls: int, error: int) -> None:
    """Make disk call number ``calls``, counting from now, and all later calls fail with ``error``."""
    disk.fail_call(calls, error)


def fail_sync(disk: MemoryFileSystem) -> None:
    """Make the next fdatasync fail, and make the kernel treat the unwritten pages as clean.

    A restarted process would still read the data from the page cache, and its own fdatasync would succeed.
    """

    def forget(kind: str) -> None:
        if kind == "fdatasync":
            disk.before_call = None
            disk.forget_unsynced()
            raise OSError(errno.EIO, "injected failure of fdatasync")

    disk.before_call = forget


def kill_at(disk: MemoryFileSystem, calls: int, *, is_power_loss: bool) -> None:
    """Kill the process or machine just before disk call number ``calls``, counting from now, takes effect."""
    left = calls

    def count_down(kind: str) -> None:
        nonlocal left
        left -= 1
        if left <= 0:
            raise Killed(kind, is_power_loss=is_power_loss)

    disk.before_call = count_down


def after_power_loss(
    disk: MemoryFileSystem, rng: random.Random, unordered: str | None = None
) -> MemoryFileSystem:
    """Return the disk as it might look after a power loss.

    A random subset of the unsynced pages survives, along with a random prefix of the unsynced directory changes.
    In the directory ``unordered``, operations within that prefix can be lost too.
    """
    share = rng.choice((0.0, 0.5, 0.5, 1.0))
    keeps: Callable[[str, int], bool] = lambda _path, _page: rng.random() < share  # noqa: E731
    operations = disk.unsynced_operations(unordered) if unordered else []
    lost = [each for each in operations if rng.random() < 0.5]
    return disk.crash(keeps, names_kept=rng.randint(0, disk.unsynced_names()), lost_operations=lost)


def only_what_is_sure(disk: MemoryFileSystem, directory: str) -> MemoryFileSystem:
    """Return the contents of one directory after a worst-case power loss."""
    return disk.crash(lambda _path, _page: False, directory=directory)
