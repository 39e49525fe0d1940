"""Defines what a fault is, and what it can use while it runs."""

from __future__ import annotations

import contextlib
import random
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from tests.rig.cluster import Cluster
from tests.rig.judge import Counts
from tests.rig.node import Node
from tests.waiting import poll
from zetcd.client import Client
from zetcd.errors import ZetcdError

#: The time limit for service to recover, in seconds. It is generous so that a busy machine does not cause a failure.
RECOVERY_SECONDS_MAX = 30.0


class Incompatible(Exception):
    """Raised by `Fault.equip` if an earlier fault has equipped the node in a way that rules this one out."""


@dataclass(kw_only=True)
class Stage:
    """A running cluster, and what its faults have found."""

    cluster: Cluster
    rng: random.Random
    directory: Path
    #: The number of times that the fault actually took effect. If it is 0, the run proves nothing.
    strikes: int = 0
    #: Failures of the fault's own checks.
    complaints: list[str] = field(default_factory=list)
    #: Measurements to show in the summary table.
    notes: list[str] = field(default_factory=list)
    #: Members whose machine lost power, and which may therefore serve older state than before.
    forgetful: set[str] = field(default_factory=set)
    #: What the event has cost the clients that it brought itself.
    costs: dict[str, Counts] = field(default_factory=dict)

    def expect(self, is_so: bool, what: str) -> None:
        """Record a violation if ``is_so`` is false."""
        if not is_so:
            self.complaints.append(what)

    def note(self, text: str) -> None:
        self.notes.append(text)

    def hold(self, seconds: float) -> None:
        """Let the clients run for the given time."""
        time.sleep(seconds)

    def wait(self, condition: Callable[[], object], seconds: float = RECOVERY_SECONDS_MAX) -> bool:
        """Wait up to ``seconds`` for ``condition`` to become true, and return whether it did."""
        return bool(poll(condition, seconds))

    def wait_writes(self, count: int, what: str, seconds: float = RECOVERY_SECONDS_MAX) -> float:
        """Wait for ``count`` more writes to be acknowledged, and return how long that took.

        A timeout is recorded as a violation.
        """
        began = time.monotonic()
        self.expect(
            all(self.wait(self._writes, seconds) for _ in range(count)), f"no writes {what}"
        )
        return time.monotonic() - began

    def _writes(self) -> bool:
        up = [each.endpoint for each in self.cluster.running if not each.is_frozen]
        with contextlib.suppress(ZetcdError), Client(up, timeout=2.0) as client:
            client.put("serving")
            return True
        return False

    def victim(self, role: str) -> Node:
        """Return the leader or a follower."""
        return self.cluster.leader() if role == "leader" else self.cluster.followers()[0]

    def victims(self, role: str) -> list[Node]:
        """Return the leader, a follower, or "all" members."""
        return list(self.cluster.nodes) if role == "all" else [self.victim(role)]


class Fault:
    """Something that makes a cluster's life harder. An instance serves one cluster, which calls its methods in order.

    A *condition* lasts as long as the cluster. An *event* happens in `inject`.
    """

    name: str = ""

    @cached_property
    def resources(self) -> contextlib.ExitStack:
        """What `clean_up` releases."""
        return contextlib.ExitStack()

    def missing(self) -> str:
        """Return what this machine lacks to run the fault, or "" if it can run."""
        return ""

    def equip(self, node: Node) -> None:
        """Choose a node's machine, disk or settings, before its configuration is written."""

    def prepare(self, cluster: Cluster) -> None:
        """Set up the running cluster before the clients start."""

    def inject(self, stage: Stage) -> None:
        """Let the event run its course, and count it in ``stage.strikes`` if it really happened."""

    def heal(self, stage: Stage) -> None:
        """Undo the event, so that all members run again."""

    def clean_up(self) -> None:
        """Release the fault's resources. This is called after the cluster has ended, even if the run failed."""
        self.resources.close()


def first_missing(faults: Sequence[Fault]) -> str:
    """Return the first thing that this machine lacks to run the faults, or "" if it can run them."""
    return next(filter(None, (each.missing() for each in faults)), "")


@contextlib.contextmanager
def equipment(faults: Sequence[Fault]) -> Iterator[Callable[[Node], None]]:
    """Yield the ``equip`` argument for a cluster that has these faults, and clean up after them."""

    def equip(node: Node) -> None:
        for each in faults:
            each.equip(node)

    with contextlib.ExitStack() as stack:
        for each in faults:
            stack.callback(each.clean_up)
        yield equip


@contextlib.contextmanager
def launched(directory: Path, faults: Sequence[Fault], **options) -> Iterator[Cluster]:
    """Run a `Cluster` that the faults have equipped and prepared."""
    with equipment(faults) as equip, Cluster(directory, equip=equip, **options) as cluster:
        for each in faults:
            each.prepare(cluster)
        yield cluster
