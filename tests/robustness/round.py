"""Runs one round of the robustness test.

A round starts the workload, injects and heals a fault, and waits for recovery. It then stops the workload and the
cluster, runs the checks, and produces a verdict.

A round passes only if clients were served before the fault, the fault took effect, and no check found a violation. If
there was no traffic or the fault had no effect, the round is void and does not count as passed.
"""

from __future__ import annotations

import contextlib
import random
import time
import traceback
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path
from typing import Final

import pytest

from tests import crashes
from tests.rig import faults
from tests.rig.bystanders import Bystanders, Spec, bystanders_missing
from tests.rig.cluster import Cluster
from tests.rig.faults import Incompatible, first_missing, launched
from tests.rig.judge import Counts
from tests.rig.seeds import Say
from tests.rig.systems import TREE, System
from tests.robustness.changes import Changes, Timeline, changes_of
from tests.robustness.checkers.cluster_facts import check_cluster_facts
from tests.robustness.checkers.damaged_reads import incomplete_reads
from tests.robustness.checkers.hygiene import Footprint, check_footprints, check_log, footprints_of
from tests.robustness.checkers.lease_guarantees import check_all_gone
from tests.robustness.checkers.linearizability import check_linearizability
from tests.robustness.checkers.monotonic_revisions import check_caught_up, check_monotonic
from tests.robustness.checkers.replay import check_replay
from tests.robustness.checkers.same_history import check_hashes
from tests.robustness.checkers.streamed_lists import check_lists
from tests.robustness.checkers.whole_history import (
    check_history,
    watch_to_the_end,
)
from tests.robustness.faults.fault import Fault, Stage
from tests.robustness.history import PREFIX, History, Outcome
from tests.robustness.load import Load
from tests.robustness.varied_clients import VariedClients
from zetcd.client import Client
from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import ZetcdError
from zetcd.runtime.lmdb.memory_directory import remove_orphans

#: How long the workload runs before the fault, in seconds. A slow machine gets extra time to reach the minimum number
#: of responses.
TRAFFIC_SECONDS: Final = 1.5
_TRAFFIC_ANSWERS_MIN: Final = 75
#: The expected recovery time in seconds. A slower recovery is noted in the report.
_RECOVERY_SECONDS: Final = 10.0
#: How long the workload continues after recovery, in seconds.
_AFTER_SECONDS: Final = 0.7
#: The time within which an unrenewed lease should expire: its TTL, plus two elections, plus one second for detection.
_LEASE_SECONDS_MAX: Final = 2 + 2 * 1.0 + 1.0
#: Extra time allowed for lease expiry, because a delay caused by a busy machine is not a bug.
_LEASE_PATIENCE_SECONDS: Final = 15.0
#: The TTL of the lease that the server grants when a Lock request does not specify one. Rounds do not wait for these
#: leases to expire.
_SERVER_TTL_SECONDS: Final = 60
_FOOTPRINT_SECONDS_MAX: Final = 10.0
#: The maximum number of violations that a report lists per checker.
_SHOWN_MAX: Final = 4
#: The bystanders watch a key that never changes, and one that the steady clients write.
_BYSTANDERS: Final = Spec(listed=PREFIX.decode(), watched=["quiet", f"{PREFIX.decode()}key/00"])


class Verdict(Enum):
    """The overall result of a round."""

    PASSED = "passed"
    FAILED = "FAILED"
    #: The round is inconclusive, because there was no traffic or the fault had no effect.
    VOID = "void"
    #: The round cannot run on this machine.
    NOT_AVAILABLE = "not available"


@dataclass(slots=True)
class Report:
    """The results of one round."""

    row: int
    fault: str
    seed: int
    verdict: Verdict = Verdict.FAILED
    reason: str = ""
    seconds: float = 0.0
    strikes: int = 0
    operations: int = 0
    unknown: int = 0
    #: The time from healing the fault until every member was serving again.
    recovery_seconds: float = 0.0
    #: What the fault cost the steady clients until then.
    cost: Counts = field(default_factory=Counts)
    notes: list[str] = field(default_factory=list)
    #: The violations found, each prefixed with the name of its checker.
    violations: list[str] = field(default_factory=list)

    def assert_passed(self, say: Say = print) -> None:
        """Fail unless the round has passed. If this machine cannot run the round, skip the test."""
        if self.verdict is Verdict.NOT_AVAILABLE:
            pytest.skip(f"not available: {self.reason}")
        say("; ".join([f"{self.strikes} strikes, {self.operations} answers", *self.notes]))
        assert self.verdict is Verdict.PASSED, "\n".join(self.violations or [self.reason])


def run_round(
    fault: Fault,
    seed: int,
    directory: Path,
    *,
    is_varied: bool = False,
    system: System = TREE,
    conditions: Sequence[faults.Fault] = (),
) -> Report:
    """Run one round in the empty ``directory``, under the rig's ``conditions``.

    The varied clients are used if ``is_varied`` is true or the fault requires them.
    """
    report = Report(fault.row, fault.name, seed)
    report.reason = first_missing([*conditions, *fault.parts()]) or bystanders_missing()
    if report.reason:
        report.verdict = Verdict.NOT_AVAILABLE
        return report
    began = time.monotonic()
    try:
        _Round(fault, conditions, report, directory).run(
            system, is_varied=is_varied or fault.needs_varied_clients
        )
    except Incompatible as error:
        report.verdict, report.reason = Verdict.NOT_AVAILABLE, str(error)
    except Exception:  # noqa: BLE001 - a round that breaks is a failed one, and the next one follows
        report.verdict = Verdict.FAILED
        report.violations.append("round: " + traceback.format_exc())
    finally:
        remove_orphans(abandoned=directory)
        report.seconds = time.monotonic() - began
    if crashed := crashes.take_unexpected():
        report.verdict = Verdict.FAILED
        report.violations += [f"crash: {each}" for each in crashed[:_SHOWN_MAX]]
    if report.violations and report.verdict is not Verdict.VOID:
        report.verdict = Verdict.FAILED
        report.reason = report.violations[0][:2000]
    return report


class _Round:
    """The steps of one round."""

    def __init__(
        self, fault: Fault, conditions: Sequence[faults.Fault], report: Report, directory: Path
    ) -> None:
        self._fault, self._conditions = fault, conditions
        self._report = report
        self._directory = directory
        self._before: dict[str, dict[str, Footprint]] = {}

    def run(self, system: System, *, is_varied: bool) -> None:
        fault, directory, seed = self._fault, self._directory, self._report.seed
        directory.mkdir(parents=True, exist_ok=True)
        fault.proxies.rng.seed(seed)
        parts = [*self._conditions, *fault.parts()]
        with (
            launched(
                directory, parts, size=fault.size, extra=fault.extra, system=system
            ) as cluster,
            contextlib.closing(Bystanders(_BYSTANDERS, directory)) as bystanders,
        ):
            load = Load({node.name: node.endpoint for node in cluster.nodes}, seed, fault.slowdown)
            stage = Stage(
                cluster=cluster,
                rng=random.Random(seed),
                directory=directory,
                load=load,
                bystanders=bystanders,
            )
            try:
                if not fault.release:
                    stage.start_bystanders()
                load.start()
                if not self._has_traffic(stage):
                    self._report.verdict = Verdict.VOID
                    return
                self._before = _footprints(cluster)
                if is_varied:
                    self._vary(stage)
                for condition in self._conditions:
                    condition.inject(stage)
                self._hurt(stage)
                self._look_back(stage)
            finally:
                load.close()
                self._report.notes += stage.notes
                self._report.violations += [f"expected: {each}" for each in stage.complaints]
                self._report.strikes = stage.strikes
        if stage.strikes == 0:
            self._report.verdict = Verdict.VOID
            self._report.reason = "the fault did not strike"
        elif not self._report.violations:
            self._report.verdict = Verdict.PASSED

    def _has_traffic(self, stage: Stage) -> bool:
        """Return whether enough client requests succeeded before the fault."""
        # Add jitter so that the fault is not always injected at the same point in the workload.
        time.sleep(TRAFFIC_SECONDS + stage.rng.uniform(0.0, 0.3))
        stage.load.assert_well()
        load, wanted = stage.load, _TRAFFIC_ANSWERS_MIN / self._fault.slowdown
        self._report.reason = (
            f"fewer than {wanted:.0f} answers before the fault, or a member without a write"
        )
        return stage.wait(
            lambda: (
                load.counters.successes >= wanted
                and all(load.writes_at(name) for name in stage.load.members)
            )
        )

    def _vary(self, stage: Stage) -> None:
        """Start the varied clients, and let them run against the healthy cluster for a while."""
        cluster = stage.cluster
        ports = {node.name: node.client_port for node in cluster.nodes}
        stage.load.history.has_earlier_release = bool(self._fault.release)
        clients = VariedClients(stage.load.history, stage.load.members, ports, self._report.seed)
        clients.spared.update(self._fault.spared)
        stage.load.start_varied(clients)
        stage.hold(TRAFFIC_SECONDS)

    def _hurt(self, stage: Stage) -> None:
        """Inject the fault, heal it, and wait until every member is serving again."""
        term, began = stage.cluster.highest_term(), time.monotonic()
        healthy = stage.load.writes_per_second(1.0)
        try:
            self._fault.inject(stage)
        finally:
            self._fault.heal(stage)
        mended = time.monotonic()
        stage.load.end_leases()
        stage.cluster.wait_serving()
        for name in stage.load.members:
            stage.wait_writes_at(name, "after everything was mended")
        now = time.monotonic()
        self._report.recovery_seconds = now - mended
        cost = self._report.cost = stage.load.cost(began, now, stage.cluster.highest_term() - term)
        stage.note(f"{cost.failed_calls} of {cost.calls} calls failed")
        stage.note(f"gap {cost.pause:.2f} s")
        stage.note(f"terms +{cost.elections}")
        if now - mended > _RECOVERY_SECONDS:
            stage.note(f"recovery took more than {_RECOVERY_SECONDS:g} s")
        stage.hold(_AFTER_SECONDS)
        if not stage.wait(lambda: stage.load.writes_per_second(0.5) >= 0.8 * healthy, 10.0):
            stage.note(f"{stage.load.writes_per_second(1.0):.0f} writes/s, {healthy:.0f} before")

    def _look_back(self, stage: Stage) -> None:
        """Stop the workload and run all checks."""
        cluster, load = stage.cluster, stage.load
        report, history = self._report, load.history
        load.stop_varied()
        self._check("hygiene", self._settled_footprints(cluster))
        load.stop()
        self._check("leases", check_all_gone(*_wait_leases_gone(stage)))
        report.operations = history.count(Outcome.OK)
        report.unknown = history.count(Outcome.UNKNOWN)
        # The lists are collected first, so that the history includes their revisions.
        lists = [each for each in stage.bystanders.lists() if each[1].began >= stage.history_begins]
        changes, last = _whole_history(cluster, history)
        self._check_history(history, changes, stage)
        timeline = Timeline(history.operations, changes)
        self._check("lists", check_lists(lists, timeline, stage.damaged_stores))
        self._check("hash", check_hashes(dict.fromkeys(load.members) | cluster.hashes(last), last))
        for node in cluster.nodes:
            if node.is_running:
                code = node.stop()
                stage.expect(code == 0, f"{node.name} ended with {code} on SIGTERM")
        stage.bystanders.close()
        self._check("bystanders", stage.bystanders.surprises(timeline.maybe_compacted))
        for node in cluster.nodes:
            scratch = self._directory / "scratch"
            scratch.mkdir(exist_ok=True)
            self._check("replay", check_replay(node.config, scratch))
            log = _without(node.log(), self._fault.expected_log)
            self._check("hygiene", check_log(node.name, log))
        self._fault.after_stop(stage)

    def _check_history(self, history: History, changes: Changes, stage: Stage) -> None:
        operations = history.operations
        if stage.history_begins:
            later = [each for each in operations if each.invoked >= stage.history_begins]
            timeline = Timeline([each for each in later if each.is_ordered], changes)
            self._check("linearizability", check_linearizability(timeline))
            return
        timeline = Timeline(operations, changes)
        if incomplete := incomplete_reads(timeline, stage.damaged_stores):
            stage.note(f"{len(incomplete)} reads of a damaged index had missing or older keys")
            timeline = Timeline([each for each in operations if each not in incomplete], changes)
        for name, violations in check_history(history, timeline):
            self._check(name, violations)
        members = [node.config.member_id() for node in stage.cluster.nodes]
        self._check("revisions", check_monotonic(operations, stage.forgetful))
        self._check("revisions", check_caught_up(timeline, history.short_watches, stage.emptied))
        self._check("cluster", check_cluster_facts(operations, members))

    def _check(self, name: str, violations: Iterable[str]) -> None:
        found = list(violations)
        if name in self._fault.exempt:
            self._report.notes += [f"{name} not checked"] * bool(found)
            return
        self._report.violations += [f"{name}: {text[:1500]}" for text in found[:_SHOWN_MAX]]
        if len(found) > _SHOWN_MAX:
            self._report.violations.append(f"{name}: and {len(found) - _SHOWN_MAX} more")

    def _settled_footprints(self, cluster: Cluster) -> Iterator[str]:
        """Compare resource usage with the pre-fault baseline, allowing some time for connections to close."""
        deadline = time.monotonic() + _FOOTPRINT_SECONDS_MAX
        while True:
            after = _footprints(cluster)
            found = [
                text
                for name, before in self._before.items()
                for text in check_footprints(name, before, after.get(name, {}), len(after) - 1)
            ]
            if not found or time.monotonic() >= deadline:
                return iter(found)
            time.sleep(0.2)


def _footprints(cluster: Cluster) -> dict[str, dict[str, Footprint]]:
    return {node.name: footprints_of(node) for node in cluster.running}


def _wait_leases_gone(stage: Stage) -> tuple[tuple[LeaseID, ...], float]:
    """Wait for the workload's leases to expire. Return any remaining leases and the seconds waited."""
    began = time.monotonic()
    left: tuple[LeaseID, ...] = ()

    def are_gone() -> bool:
        nonlocal left
        with (
            contextlib.suppress(ZetcdError),
            Client(stage.cluster.endpoints, timeout=5.0) as client,
        ):
            listed = client.leases().leases
            # The list is sorted by the granted TTL.
            are_own = listed and client.time_to_live(listed[0]).granted_ttl == _SERVER_TTL_SECONDS
            left = () if are_own else listed
            return not left
        return False

    stage.wait(are_gone, _LEASE_SECONDS_MAX + _LEASE_PATIENCE_SECONDS)
    seconds = time.monotonic() - began
    if seconds > _LEASE_SECONDS_MAX:
        stage.note(f"leases gone after {seconds:.1f} s")
    return left, seconds


def _whole_history(cluster: Cluster, history: History) -> tuple[Changes, Revision]:
    """Return the store's complete change history and its current revision.

    Compacted revisions are taken from the events that the watchers recorded.
    """
    compacted = Timeline(history.operations, {}).maybe_compacted()
    with Client(cluster.endpoints, timeout=20.0) as client:
        rest = watch_to_the_end(client, compacted + 1, PREFIX)
    records = [
        {revision: events for revision, events in changes_of(each).items() if revision <= compacted}
        for each in history.watches
    ]
    # Use the history that most watchers agree on, so that a violation is attributed to the faulty member.
    earlier = max(records, key=lambda each: (len(each), records.count(each)))
    return earlier | changes_of(rest), rest.revision


def _without(log: str, expected: tuple[str, ...]) -> str:
    """Return the log without the lines that the fault is expected to cause."""
    return "\n".join(
        line for line in log.splitlines() if not any(text in line for text in expected)
    )
