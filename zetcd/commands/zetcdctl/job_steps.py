"""Finds the steps of a job, which are its processes, in ``/proc``."""

from __future__ import annotations

import os
import resource
import sys
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.common.process_list import stat_fields

#: The limit on file locks, which Linux does not enforce, and which `resource` has no name for.
_RLIMIT_LOCKS: Final = 10
#: The limits that can carry a mark, one for each nested lock. The others are those on resident memory, which is not
#: enforced either, and on real-time CPU use, for which a mark means millennia.
_MARK_LIMITS: Final = (_RLIMIT_LOCKS, 5, 15)


class Process(NamedTuple):
    """What ``/proc`` says about a process."""

    pid: int
    parent: int
    is_in_session: bool
    is_zombie: bool

    def is_step_of(self, owner: int, known: Collection[int]) -> bool:
        """Return whether this is a child of ``owner``. One in another session is a daemon, unless it is ``known``."""
        return self.parent == owner and (self.is_in_session or self.pid in known)

    def has_mark(self, mark: int) -> bool:
        """Return whether the process has inherited ``mark``. env(1) can clear the variable, and su(1) the limit."""
        return self._has("limits", b" %d " % mark) or self._has("environ", variable_of(mark) + b"=")

    def _has(self, file: str, text: bytes) -> bool:
        with suppress(OSError):
            return text in Path(f"/proc/{self.pid}/{file}").read_bytes()
        return False


def new_mark() -> int:
    """Return a number that no process has as a limit."""
    return (1 << 62) + int.from_bytes(os.urandom(7))


def variable_of(mark: int) -> bytes:
    """Return the environment variable that carries ``mark``. Its name differs from those of outer locks."""
    return b"ZETCDCTL_JOB_%d" % mark


def set_mark(mark: int) -> None:
    """Mark this process and its future descendants with a limit that neither the user nor an outer lock has set."""
    for limit in _MARK_LIMITS if sys.platform == "linux" else ():
        soft, hard = resource.getrlimit(limit)
        if soft == resource.RLIM_INFINITY:
            with suppress(OSError):  # A sandbox may forbid the call.
                resource.setrlimit(limit, (mark, hard))
            return


def with_descendants(is_root: Callable[[Process], bool]) -> dict[int, Process]:
    """Return the processes that ``is_root`` selects, and their descendants, by id."""
    found: list[Process] = []
    children: dict[int, list[Process]] = defaultdict(list)
    for each in _processes():
        (found if is_root(each) else children[each.parent]).append(each)
    for each in found:
        found.extend(children.pop(each.pid, []))
    return {each.pid: each for each in found}


def send_signal(pids: Collection[int], number: int) -> None:
    """Signal those of the processes that still exist."""
    for pid in sorted(pids):
        with suppress(OSError):
            os.kill(pid, number)


def _processes() -> Iterator[Process]:
    own_session = os.getsid(0)
    for path in Path("/proc").glob("[0-9]*"):
        with suppress(OSError, ValueError):
            state, parent, _, session = stat_fields(path.name)[:4]
            yield Process(int(path.name), int(parent), int(session) == own_session, state == b"Z")
