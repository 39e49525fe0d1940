"""Defines the base class for faults and the state that a fault can access during its round."""

from __future__ import annotations

import random
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from tests import waiting
from tests.robustness.arena import Arena, ArenaNode, ArenaSetting
from tests.robustness.history import Outcome
from tests.robustness.load import Load

#: The time limit for service to recover, in seconds. It is generous so that a busy machine does not cause a failure.
RECOVERY_SECONDS_MAX = 30.0


@dataclass(slots=True)
class Stage:
    """The state of a running round."""

    arena: Arena
    load: Load
    rng: random.Random
    directory: Path
    #: The number of times that the fault actually took effect. If it is 0, the round proves nothing.
    strikes: int = 0
    #: Failures of fault-specific checks, as opposed to the checks that run in every round.
    complaints: list[str] = field(default_factory=list)
    #: Measurements to show in the summary table.
    notes: list[str] = field(default_factory=list)
    #: Members whose machine lost power, and which may therefore serve older state than before.
    forgetful: set[str] = field(default_factory=set)
    #: The time at which each wiped member was started on an empty disk.
    emptied: dict[str, float] = field(default_factory=dict)
    #: The periods during which a store was damaged, as (member, start time, end time).
    damaged_stores: list[tuple[str, float, float]] = field(default_factory=list)
    #: If nonzero, writes acknowledged before this time are allowed to be lost, because no protocol could prevent it.
    history_begins: float = 0.0

    def forget_history(self) -> None:
        """Restrict checking to linearizable calls that start from now on. All members must be stopped."""
        self.history_begins = time.monotonic()

    def expect(self, is_so: bool, what: str) -> None:
        """Record a violation if ``is_so`` is false."""
        if not is_so:
            self.complaints.append(what)

    def note(self, text: str) -> None:
        """Add a measurement to the summary table."""
        self.notes.append(text)

    def hold(self, seconds: float) -> None:
        """Let the workload run for the given time while the fault is active."""
        time.sleep(seconds)
        self.load.assert_well()

    def wait(self, condition: Callable[[], bool], seconds: float = RECOVERY_SECONDS_MAX) -> bool:
        """Wait up to ``seconds`` for ``condition`` to become true, and return whether it did."""
        return bool(waiting.poll(condition, seconds))

    def wait_writes(self, count: int, what: str, seconds: float = RECOVERY_SECONDS_MAX) -> float:
        """Wait for ``count`` more writes to be acknowledged, and return the elapsed time in seconds.

        A timeout is recorded as a violation.
        """
        began, goal = time.monotonic(), len(self.load.counters.write_times) + count
        times = self.load.counters.write_times
        self.expect(self.wait(lambda: len(times) >= goal, seconds), f"no writes {what}")
        return time.monotonic() - began

    def expect_others_unharmed(self, victim: ArenaNode, since: float) -> None:
        """Report a violation if a write sent after ``since`` failed on any member other than the victim."""
        failed = [
            operation
            for operation in list(self.load.history.operations)
            if operation.is_mutation
            and operation.is_steady
            and operation.invoked >= since
            and operation.member not in ("", victim.name)
            and operation.outcome in (Outcome.REFUSED, Outcome.UNKNOWN)
        ]
        self.expect(not failed, f"{len(failed)} writes failed at other members: {failed[:2]}")

    def victim(self, role: str) -> ArenaNode:
        """Return the leader or a follower."""
        if role == "leader":
            return self.arena.arena_leader()
        return self.arena.arena_followers()[0]


class Fault:
    """Base class for faults that can be injected into a cluster. Each instance is used for one round.

    After starting the cluster and the workload, the round calls `inject`, which returns once the fault has run its
    course. It then calls `heal`, which must remove the fault and leave all members running.
    """

    #: The fault's row in the table in ``tests/robustness/README.md``.
    row: int = 0
    #: Log messages that the fault is expected to cause and that do not indicate a bug.
    expected_log: tuple[str, ...] = ()
    #: The names of checkers to skip because the fault breaks their assumptions. This is noted in the summary table.
    exempt: tuple[str, ...] = ()
    name: str = ""
    #: Whether the fault requires the varied clients because the steady clients alone would reveal little.
    needs_varied_clients: bool = False
    #: Request types that the varied clients do not send while this fault is being tested.
    spared: tuple[type, ...] = ()
    #: A multiplier for the steady clients' pauses between requests.
    slowdown: int = 1

    def missing(self) -> str:
        """Return a description of any prerequisite that this machine lacks, or "" if the fault can run."""
        return ""

    def setting(self, directory: Path) -> ArenaSetting:
        """Return the cluster setup that the fault requires. This may create mounts under ``directory``."""
        return ArenaSetting()

    def prepare(self, arena: Arena) -> None:
        """Set up the running cluster's initial state before the workload starts."""

    def inject(self, stage: Stage) -> None:
        """Inject the fault while the workload is running."""
        raise NotImplementedError

    def heal(self, stage: Stage) -> None:
        """Remove the fault and restore normal operation."""

    def after_stop(self, stage: Stage) -> None:
        """Inspect or damage the members' files after the members have been stopped and checked."""

    def clean_up(self) -> None:
        """Release the resources created by `setting`. This is called even if the round fails."""
