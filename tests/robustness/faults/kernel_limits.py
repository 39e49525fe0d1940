"""Denies running processes new threads, file descriptors or memory, by lowering their limits in the kernel."""

from __future__ import annotations

import itertools
import os
import resource
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

import psutil

from tests.kubernetes.rig.cgroups import own_cgroups, remove_cgroup

#: Returns the processes to limit, parents first. Processes come and go during a shortage.
Processes = Callable[[], Sequence[psutil.Process]]

#: poll(2) rejects a list that is longer than the limit, which a real shortage cannot cause.
_DESCRIPTORS_MIN: Final = 10
_MEMORY_UNIT_BYTES: Final = 256 * 1024


def threads_missing() -> str:
    """Return why this machine cannot limit threads, or "" if it can."""
    group = own_cgroups().get("pids")
    return "" if group and os.access(group, os.W_OK) else "this system delegates no pids cgroup"


@contextmanager
def few_threads(processes: Processes, spare: int = 0) -> Iterator[None]:
    """Allow ``spare`` more threads or processes. With 0, not even those that end can be replaced."""
    own = own_cgroups()["pids"]
    group = own / f"zetcd-shortage-{os.getpid()}"
    group.mkdir()
    try:
        _move([each.pid for each in processes()], group)
        used = int((group / "pids.current").read_text())
        (group / "pids.max").write_text(str(used + spare if spare else 0))
        yield
    finally:
        while pids := (group / "cgroup.procs").read_text().split():
            _move([int(each) for each in pids], own)
        remove_cgroup(group)


def _move(pids: Sequence[int], group: Path) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            (group / "cgroup.procs").write_text(str(pid))


def few_descriptors(processes: Processes, spare: int = 0) -> ExitStack:
    """Allow each process ``spare`` more descriptors. With 0, hardly any that it closes can be replaced."""

    def limit(process: psutil.Process) -> int:
        used = {int(each.name) for each in Path(f"/proc/{process.pid}/fd").iterdir()}
        free = (each for each in itertools.count() if each not in used)
        first_denied = next(itertools.islice(free, spare, None))
        return first_denied if spare else min(first_denied, _DESCRIPTORS_MIN)

    return lowered(processes, resource.RLIMIT_NOFILE, limit)


def little_memory(processes: Processes, spare: int = 0) -> ExitStack:
    """Make allocations fail, as strict overcommit does, once a process has grown by ``spare`` quarters of a MiB."""

    def limit(process: psutil.Process) -> int:
        return process.memory_info().data + spare * _MEMORY_UNIT_BYTES if spare else 1

    return lowered(processes, resource.RLIMIT_DATA, limit)


def lowered(processes: Processes, kind: int, limit: Callable[[psutil.Process], int]) -> ExitStack:
    """Lower a soft limit of each process, and return a context that raises it to the hard limit when it ends."""
    hard = resource.getrlimit(kind)[1]

    def apply(chosen: Sequence[psutil.Process], soft: Callable[[psutil.Process], int]) -> None:
        for process in chosen:
            with suppress(psutil.NoSuchProcess, FileNotFoundError, ProcessLookupError):
                process.rlimit(kind, (soft(process), hard))

    def lift() -> None:
        # The second pass finds the processes that were forked during the first.
        for _ in range(2):
            apply(processes()[::-1], lambda _: hard)

    with ExitStack() as stack:
        stack.callback(lift)
        apply(processes(), limit)
        return stack.pop_all()
