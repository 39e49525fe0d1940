"""The soak test's faults. Each is a context manager that affects one member during its `with` block."""

from __future__ import annotations

import random
import signal
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

import psutil

from bench.soak.samples import processes_of
from bench.systems.cluster import Cluster, leader_of
from bench.systems.member import Member


@contextmanager
def kill_member(_cluster: Cluster, member: Member) -> Iterator[None]:
    """Kill all of a member's processes, and restart the member when the context exits."""
    member.stop(seconds_max=0)
    yield
    member.start()


@contextmanager
def restart_member(_cluster: Cluster, member: Member) -> Iterator[None]:
    """Stop a member gracefully, and restart it when the context exits."""
    member.stop()
    yield
    member.start()


@contextmanager
def pause_member(_cluster: Cluster, member: Member) -> Iterator[None]:
    """Suspend all of a member's processes, as happens during a virtual machine migration."""
    processes = [process for _, process in processes_of(member.pid)]

    def send(number: int) -> None:
        for process in processes:
            with suppress(psutil.NoSuchProcess):
                process.send_signal(number)

    send(signal.SIGSTOP)
    try:
        yield
    finally:
        send(signal.SIGCONT)


@contextmanager
def kill_actor(_cluster: Cluster, member: Member) -> Iterator[None]:
    """Kill a random actor and let the supervisor restart it."""
    actors = [process for name, process in processes_of(member.pid) if name[-1].isdigit()]
    if actors:
        with suppress(psutil.NoSuchProcess):
            random.choice(actors).kill()
    yield


@contextmanager
def move_leader(cluster: Cluster, _member: Member) -> Iterator[None]:
    """Transfer leadership to the next member."""
    view = cluster.view()
    if (leader := leader_of(view)) >= 0:
        cluster.hand_over(view, (leader + 1) % len(view))
    yield


#: The sequence of faults, each paired with the number of its target member. Restarts would hide resource growth, so
#: none of the first member's processes are ever restarted, and neither is the second member's supervisor.
ROTATION: Final = (
    (kill_member, 2),
    (move_leader, 0),
    (kill_actor, 1),
    (pause_member, 2),
    (restart_member, 2),
)
