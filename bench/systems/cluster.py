"""Manages a benchmark cluster, including startup, leadership transfers and shutdown."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator
from types import TracebackType
from typing import Self

from bench.drivers import MemberView, ask_members, move_leader
from bench.guard import Directory
from bench.systems.member import Member, MemberPlan, dead_actors
from bench.systems.slow_disk import SlowDisk

MEMBERS = 3
_READY_SECONDS_MAX = 90.0
_LOOK_SECONDS = 0.2


class ClusterFailed(Exception):
    """Raised when a cluster fails to reach the expected state."""


class ClusterLate(ClusterFailed):
    """Raised when a cluster's members are running but do not reach the expected state in time."""


class Cluster:
    """A context manager that starts a cluster's members on entry and cleans up everything on exit."""

    def __init__(self, system: str, plans: list[MemberPlan], directory: Directory) -> None:
        """Set up the cluster without starting it. `directory` is removed when the context exits."""
        self.system = system
        self.directory = directory
        self.start_seconds_max = _READY_SECONDS_MAX
        #: Set this if the benchmark kills actors on purpose.
        self.expects_dead_actors = False
        self.members = [Member(plan, directory) for plan in plans]

    @property
    def endpoints(self) -> list[str]:
        """Return the members' etcd API endpoints."""
        return [member.plan.endpoint for member in self.members]

    @property
    def native(self) -> list[str]:
        """Return the members' native (ZeroMQ) endpoints."""
        return [member.plan.native for member in self.members if member.plan.native]

    def with_slow_disks(self) -> Self:
        """Enable `delay_syncs` for all members. This must be called before the members start."""
        for member in self.members:
            member.disk = SlowDisk(self.directory.path / f"{member.plan.name}.disk")
        return self

    def delay_syncs(self, milliseconds: int, numbers: Iterable[int] = range(MEMBERS)) -> None:
        """Delay every disk sync on the given members by `milliseconds`."""
        for number in numbers:
            disk = self.members[number].disk
            if disk is not None:
                disk.delay(milliseconds)

    def __enter__(self) -> Self:
        """Start all members and wait until they agree on a leader."""
        try:
            for member in self.members:
                member.start()
            self.wait_ready(self.start_seconds_max)
        except BaseException:
            self._end()
            raise
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        """Stop all members and remove their directory.

        Raises:
            ClusterFailed: a member or an actor had exited on its own at some point, even if it was started again.
        """
        failures = self._end()
        if failures and error is None:
            raise ClusterFailed(failures[0])

    def _end(self) -> list[str]:
        try:
            self.delay_syncs(0, range(len(self.members)))
            # Signal all members at once. If they were stopped one at a time, the last ones would wait for a quorum that
            # no longer exists.
            for member in self.members:
                member.ask_to_stop()
            for member in self.members:
                member.stop()
            return list(self._failures())
        finally:
            self.directory.remove()

    def _failures(self) -> Iterator[str]:
        for member in self.members:
            yield from member.unplanned_exits
            if not self.expects_dead_actors:
                yield from dead_actors(member.log)

    def view(self) -> list[MemberView]:
        """Query the status of every member."""
        return ask_members(self.endpoints)

    def hand_over(self, view: list[MemberView], number: int) -> None:
        """Request a leadership transfer to the given member. The leader may reject the request."""
        move_leader(view[number].member_id, self.endpoints)

    def leader(self) -> int:
        """Return the leader's member number, or -1 if the members do not agree on a leader."""
        return leader_of(self.view())

    def wait_ready(self, seconds: float = _READY_SECONDS_MAX) -> None:
        """Wait until all members respond and report the same leader."""
        self.wait(lambda: self.leader() >= 0, "a leader on which all agree", seconds)

    def wait(self, condition: Callable[[], bool], what: str, seconds: float) -> None:
        """Wait until ``condition`` returns true.

        Raises:
            ClusterLate: the condition was not met in time.
            ClusterFailed: a member exited.
        """
        deadline = time.monotonic() + seconds
        while not condition():
            for member in self.members:
                if member.has_ended():
                    raise ClusterFailed(f"{member.plan.name} ended:\n{member.log_tail()}")
            if time.monotonic() > deadline:
                raise ClusterLate(f"{what} (not within {seconds:.0f} s)")
            time.sleep(_LOOK_SECONDS)

    def let_lead(self, number: int, seconds: float = _READY_SECONDS_MAX) -> None:
        """Transfer leadership to the given member and wait until it is the leader."""

        def leads() -> bool:
            view = self.view()
            if leader_of(view) == number:
                return True
            if view[number].member_id:
                self.hand_over(view, number)
            return False

        self.wait(leads, f"{self.members[number].plan.name} leads", seconds)


def leader_of(view: list[MemberView]) -> int:
    """Return the index of the member that all members report as leader, or -1 if they disagree."""
    ids = [member.member_id for member in view]
    named = {member.leader for member in view}
    leader = next(iter(named)) if len(named) == 1 else ""
    return ids.index(leader) if leader not in ("", "0") and leader in ids else -1
