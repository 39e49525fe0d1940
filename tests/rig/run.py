"""Runs one scenario on one system."""

from __future__ import annotations

import copy
import math
import random
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from tests.rig.clients import Caller, Clients
from tests.rig.cluster import Cluster
from tests.rig.faults import Fault, Stage, equipment, first_missing
from tests.rig.judge import Counts, Outcome, longest_pause
from tests.rig.node import Node
from tests.rig.systems import System
from zetcd.runtime.lmdb.memory_directory import remove_orphans

#: How long the clients run undisturbed before and after each strike.
_MARGIN_SECONDS = 1.0


class Void(AssertionError):
    """Raised if a run could not be set up, or if its event had no effect."""


@dataclass(frozen=True)
class Scenario:
    """An event that happens to a cluster and its clients. Member 0 leads each time that it begins."""

    event: Fault
    conditions: tuple[Fault, ...] = ()
    clients: tuple[Caller, ...] = ()
    members: int = 3
    #: How often the event happens in a run.
    strikes: int = 1
    #: The numbers of the members that the event hits.
    hit: tuple[int, ...] = ()

    @property
    def spared(self) -> list[str]:
        """The clients that know none of the members that are hit."""
        return [each.name for each in self.clients if set(each.members).isdisjoint(self.hit)]

    def missing(self) -> str:
        return first_missing([*self.conditions, self.event])


@dataclass(frozen=True)
class _Strike:
    began: float
    ended: float
    counts: dict[str, Counts]
    elections: int


def run(
    scenario: Scenario, system: System, logs: Path, meet: Callable[[], None] = lambda: None
) -> Outcome:
    """Count what each strike costs. ``meet`` waits for the systems that run beside this one.

    Raises:
        Void: the event did not happen.
        AssertionError: the cluster did not recover.
    """
    scenario = copy.deepcopy(scenario)
    logs.mkdir(parents=True, exist_ok=True)
    with ExitStack() as stack:
        try:
            stage = stack.enter_context(_staged(scenario, system, logs))
            meet()
            clients = Clients(scenario.clients, stage.cluster, logs, stack)
        except Exception as error:
            raise Void(f"{type(error).__name__}: {error}") from error
        strikes = [_strike(scenario, stage, meet) for _ in range(scenario.strikes)]
        clients.finish()
        if kills := sum(node.cgroup.kills() for node in stage.cluster.nodes if node.cgroup):
            stage.note(f"{kills} processes ran out of memory")
        counts = list(_counts(strikes, clients))
        counts[-1]["cluster"] = replace(counts[-1]["cluster"], memory_kills=kills)
        return Outcome(counts, notes=stage.notes)


@contextmanager
def _staged(scenario: Scenario, system: System, logs: Path) -> Iterator[Stage]:
    faults = (*scenario.conditions, scenario.event)

    def equip(node: Node) -> None:
        node.log_path = logs / f"{node.name}.log"
        equip_faults(node)

    with ExitStack() as stack:
        # With a short path, the members keep their sockets in their data directories, as they do in production.
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="rig-")))
        stack.callback(remove_orphans, abandoned=directory)
        equip_faults = stack.enter_context(equipment(faults))
        cluster = stack.enter_context(
            Cluster(directory, scenario.members, system=system, equip=equip)
        )
        cluster.move_leader(cluster.nodes[0])
        _log(logs, "the cluster serves")
        for fault in faults:
            fault.prepare(cluster)
        yield Stage(cluster=cluster, rng=random.Random(str(logs.parent)), directory=logs)


def _strike(scenario: Scenario, stage: Stage, meet: Callable[[], None]) -> _Strike:
    event, cluster, before = scenario.event, stage.cluster, stage.strikes
    margin = _MARGIN_SECONDS if scenario.clients else 0
    move = _move_leader_back(stage)
    meet()
    # The random part moves the event relative to the heartbeats and the renewals.
    stage.hold(margin * stage.rng.uniform(0.5, 1.5))
    term, began = cluster.highest_term(), _log(stage.directory, "the event begins")
    event.inject(stage)
    assert not stage.complaints, stage.complaints[0]
    if stage.strikes <= before:
        raise Void("the event did not happen")
    # Starting a member takes the processors from a system whose event is still going on.
    meet()
    _log(stage.directory, "the event ends")
    event.heal(stage)
    cluster.wait_serving()
    stage.hold(margin)
    counts, stage.costs = stage.costs | {"moves": move}, {}
    return _Strike(
        began,
        _log(stage.directory, "the cluster has recovered"),
        counts,
        cluster.highest_term() - term,
    )


def _move_leader_back(stage: Stage) -> Counts:
    cluster, began = stage.cluster, time.monotonic()
    _, term = cluster.leader_and_term()
    requests = cluster.move_leader(cluster.nodes[0])
    elections = cluster.leader_and_term()[1] - term
    return move_cost(requests, elections, time.monotonic() - began, stage.note)


def move_cost(requests: int, elections: int, seconds: float, note: Callable[[str], None]) -> Counts:
    """Count the elections beyond the one that a transfer needs, and note a transfer that was not smooth."""
    if max(requests, elections) > 1:
        note(f"moving the leader took {requests} requests, {elections} elections, {seconds:.1f} s")
    return Counts(elections=max(0, elections - 1))


def _counts(strikes: list[_Strike], clients: Clients) -> Iterator[dict[str, Counts]]:
    """Charge each strike with what ended before the next one began, because a lease is lost only after its TTL."""
    bounds, writes = (
        [*(each.began for each in strikes), math.inf],
        clients.write_times(),
    )
    for strike, since, until in zip(strikes, bounds, bounds[1:], strict=False):
        pause = longest_pause(writes, strike.began, strike.ended) if clients.are_any else 0
        counts = clients.counts(since, until, is_last=strike is strikes[-1])
        yield counts | strike.counts | {"cluster": Counts(elections=strike.elections, pause=pause)}


def _log(logs: Path, text: str) -> float:
    """Note the wall clock of the members' logs and the clock of the clients, and return the latter."""
    with (logs / "run.log").open("a") as file:
        print(time.strftime("%T", time.gmtime()), f"({time.monotonic():.2f})", text, file=file)
    return time.monotonic()
