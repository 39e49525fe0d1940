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
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path
from typing import Final

from tests import crashes
from tests.rig.bystanders import bystanders_missing
from tests.robustness.arena import Arena
from tests.robustness.changes import Changes, Timeline, changes_of
from tests.robustness.checkers.cluster_facts import check_cluster_facts
from tests.robustness.checkers.damaged_reads import incomplete_reads
from tests.robustness.checkers.durability import origins_of
from tests.robustness.checkers.hygiene import Footprint, check_footprints, check_log
from tests.robustness.checkers.lease_guarantees import check_all_gone, check_leases
from tests.robustness.checkers.linearizability import check_linearizability
from tests.robustness.checkers.monotonic_revisions import check_caught_up, check_monotonic
from tests.robustness.checkers.ownership import check_ownership
from tests.robustness.checkers.replay import check_replay
from tests.robustness.checkers.same_history import check_hashes
from tests.robustness.checkers.streamed_lists import check_lists
from tests.robustness.checkers.watch_guarantees import check_is_complete, check_options, check_watch
from tests.robustness.faults.fault import Fault, Stage
from tests.robustness.history import PREFIX, History, Outcome, WatchHistory, WatchRecord
from tests.robustness.load import Load
from tests.robustness.varied_clients import VariedClients
from tests.surroundings.site import Site
from zetcd.client import Client
from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import ZetcdError
from zetcd.runtime.lmdb.memory_directory import remove_orphans

#: How long the workload runs before the fault, in seconds. A slow machine gets extra time to reach the minimum number
#: of responses.
TRAFFIC_SECONDS: Final = 1.5
_TRAFFIC_ANSWERS_MIN: Final = 75
#: The number of writes that each member must acknowledge to count as recovered.
_WRITES_AFTER: Final = 5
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
    notes: list[str] = field(default_factory=list)
    #: The violations found, each prefixed with the name of its checker.
    violations: list[str] = field(default_factory=list)


def run_round(
    fault: Fault,
    seed: int,
    directory: Path,
    *,
    is_varied: bool = False,
    programs: Path | None = None,
    site: Site | None = None,
) -> Report:
    """Run one round in the empty ``directory``.

    The varied clients are used if ``is_varied`` is true or the fault requires them. To test another build, set
    ``programs`` to the directory that contains its ``zetcd`` executable.
    """
    report = Report(fault.row, fault.name, seed)
    report.reason = fault.missing() or bystanders_missing()
    if report.reason:
        report.verdict = Verdict.NOT_AVAILABLE
        return report
    began = time.monotonic()
    try:
        _Round(fault, report, directory).run(
            programs, site, is_varied=is_varied or fault.needs_varied_clients
        )
    except Exception:  # noqa: BLE001 - a round that breaks is a failed one, and the next one follows
        report.verdict = Verdict.FAILED
        report.violations.append("round: " + traceback.format_exc())
    finally:
        fault.clean_up()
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

    def __init__(self, fault: Fault, report: Report, directory: Path) -> None:
        self._fault = fault
        self._report = report
        self._directory = directory
        self._before: dict[str, dict[str, Footprint]] = {}

    def run(self, programs: Path | None, site: Site | None, *, is_varied: bool) -> None:
        directory = self._directory
        directory.mkdir(parents=True, exist_ok=True)
        setting = self._fault.setting(directory)
        setting.programs, setting.site = programs, site
        is_local = setting.needs_loopback or setting.is_proxied or setting.has_snapshot_proxies
        if site is not None and is_local:
            self._report.verdict = Verdict.NOT_AVAILABLE
            self._report.reason = "this fault runs only on loopback"
            return
        with Arena(directory, setting, self._report.seed) as arena:
            self._fault.prepare(arena)
            arena.start_bystanders()
            load = Load(arena.members, self._report.seed, self._fault.slowdown)
            stage = Stage(arena, load, random.Random(self._report.seed), directory)
            try:
                load.start()
                if not self._has_traffic(stage):
                    self._report.verdict = Verdict.VOID
                    return
                self._before = _footprints(arena)
                if is_varied:
                    self._vary(stage)
                if site is not None:
                    _disturb(stage, site)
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
                and all(load.writes_at(name) for name in stage.arena.members)
            )
        )

    def _vary(self, stage: Stage) -> None:
        """Start the varied clients, and let them run against the healthy cluster for a while."""
        arena = stage.arena
        ports = {node.name: node.client_port for node in arena.nodes}
        clients = VariedClients(stage.load.history, arena.members, ports, self._report.seed)
        clients.spared.update(self._fault.spared)
        stage.load.start_varied(clients)
        stage.hold(TRAFFIC_SECONDS)

    def _hurt(self, stage: Stage) -> None:
        """Inject the fault, heal it, and wait until every member is serving again."""
        term, began = stage.arena.highest_term(), time.monotonic()
        healthy = stage.load.writes_per_second(1.0)
        try:
            self._fault.inject(stage)
        finally:
            self._fault.heal(stage)
        mended = time.monotonic()
        stage.load.end_leases()
        stage.arena.wait_serving()
        for name in stage.arena.members:
            goal = stage.load.writes_at(name) + _WRITES_AFTER

            def serves(name: str = name, goal: int = goal) -> bool:
                return stage.load.writes_at(name) >= goal

            stage.expect(stage.wait(serves), f"no writes at {name} after everything was mended")
        now = time.monotonic()
        self._report.recovery_seconds = now - mended
        stage.note(f"gap {stage.load.longest_gap(began, now):.2f} s")
        stage.note(f"terms +{stage.arena.highest_term() - term}")
        if now - mended > _RECOVERY_SECONDS:
            stage.note(f"recovery took more than {_RECOVERY_SECONDS:g} s")
        stage.hold(_AFTER_SECONDS)
        if not stage.wait(lambda: stage.load.writes_per_second(0.5) >= 0.8 * healthy, 10.0):
            stage.note(f"{stage.load.writes_per_second(1.0):.0f} writes/s, {healthy:.0f} before")

    def _look_back(self, stage: Stage) -> None:
        """Stop the workload and run all checks."""
        arena, load = stage.arena, stage.load
        report, history = self._report, load.history
        load.stop_varied()
        self._check("hygiene", self._settled_footprints(arena))
        load.stop()
        self._check("leases", check_all_gone(*_wait_leases_gone(stage)))
        report.operations = history.count(Outcome.OK)
        report.unknown = history.count(Outcome.UNKNOWN)
        # The lists are collected first, so that the history includes their revisions.
        lists = [each for each in arena.bystanders.lists() if each[1].began >= stage.history_begins]
        changes, last = _whole_history(arena, history)
        self._check_history(history, changes, stage)
        timeline = Timeline(history.operations, changes)
        self._check("lists", check_lists(lists, timeline, stage.damaged_stores))
        self._check("hash", check_hashes(arena.hashes(last), last))
        for node in arena.nodes:
            if node.is_running:
                code = node.stop()
                stage.expect(code == 0, f"{node.name} ended with {code} on SIGTERM")
        arena.bystanders.close()
        self._check("bystanders", arena.bystanders.surprises(timeline.maybe_compacted))
        for node in arena.nodes:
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
        origins = origins_of(timeline)
        members = [node.config.member_id() for node in stage.arena.nodes]
        self._check("linearizability", check_linearizability(timeline))
        self._check("durability", origins.violations)
        self._check("ownership", check_ownership(timeline, origins))
        self._check("revisions", check_monotonic(operations, stage.forgetful))
        self._check("revisions", check_caught_up(timeline, history.short_watches, stage.emptied))
        self._check("leases", check_leases(timeline, origins, history.first_seen()))
        self._check("cluster", check_cluster_facts(operations, members))
        last = max((each.revision for each in operations if each.is_mutation), default=0)
        for watch in history.watches:
            self._check("watch", check_watch(watch, changes))
            self._check("watch", check_is_complete(watch, last))
        short = history.short_watches
        self._check("watch", (text for each in short for text in check_watch(each, changes)))
        self._check("watch", (text for each in short for text in check_options(each, timeline)))

    def _check(self, name: str, violations: Iterable[str]) -> None:
        found = list(violations)
        if name in self._fault.exempt:
            self._report.notes += [f"{name} not checked"] * bool(found)
            return
        self._report.violations += [f"{name}: {text[:1500]}" for text in found[:_SHOWN_MAX]]
        if len(found) > _SHOWN_MAX:
            self._report.violations.append(f"{name}: and {len(found) - _SHOWN_MAX} more")

    def _settled_footprints(self, arena: Arena) -> Iterator[str]:
        """Compare resource usage with the pre-fault baseline, allowing some time for connections to close."""
        deadline = time.monotonic() + _FOOTPRINT_SECONDS_MAX
        while True:
            after = _footprints(arena)
            found = [
                text
                for name, before in self._before.items()
                for text in check_footprints(name, before, after.get(name, {}))
            ]
            if not found or time.monotonic() >= deadline:
                return iter(found)
            time.sleep(0.2)


def _disturb(stage: Stage, site: Site) -> None:
    """Inject a clock jump and a one-way link failure, if the test environment calls for them."""
    site.jump()
    if site.surroundings.oneway and len(stage.arena.nodes) >= 3:
        with site.one_way(stage.arena.nodes):
            stage.hold(3 * site.surroundings.election / 1000)
            stage.wait_writes(_WRITES_AFTER, "while a link works one way")
        stage.arena.wait_serving()


def _footprints(arena: Arena) -> dict[str, dict[str, Footprint]]:
    return {node.name: node.footprints() for node in arena.arena_nodes if node.is_running}


def _wait_leases_gone(stage: Stage) -> tuple[tuple[LeaseID, ...], float]:
    """Wait for the workload's leases to expire. Return any remaining leases and the seconds waited."""
    began = time.monotonic()
    left: tuple[LeaseID, ...] = ()

    def are_gone() -> bool:
        nonlocal left
        with contextlib.suppress(ZetcdError), Client(stage.arena.endpoints, timeout=5.0) as client:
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


def _whole_history(arena: Arena, history: History) -> tuple[Changes, Revision]:
    """Return the store's complete change history and its current revision.

    Compacted revisions are taken from the events that the watchers recorded.
    """
    compacted = Timeline(history.operations, {}).maybe_compacted()
    rest = _watch_everything(arena, compacted + 1)
    records = [
        {revision: events for revision, events in changes_of(each).items() if revision <= compacted}
        for each in history.watches
    ]
    # Use the history that most watchers agree on, so that a violation is attributed to the faulty member.
    earlier = max(records, key=lambda each: (len(each), records.count(each)))
    return earlier | changes_of(rest), rest.revision


def _watch_everything(arena: Arena, start: Revision) -> WatchHistory:
    """Read the store's history by watching from revision ``start``."""
    history = WatchHistory("watch of everything", PREFIX, start)
    with Client(arena.endpoints, timeout=20.0) as client:
        last: Revision = client.get(b"health").header.revision
        with client.watch_prefix(PREFIX, start_revision=start) as watch:
            while history.revision < last:
                response = watch.next(timeout=20.0)
                assert response is not None, f"a watch of everything stands at {history.revision}"
                history.records.append(
                    WatchRecord(time.monotonic(), response.header.revision, response.events)
                )
    return history


def _without(log: str, expected: tuple[str, ...]) -> str:
    """Return the log without the lines that the fault is expected to cause."""
    return "\n".join(
        line for line in log.splitlines() if not any(text in line for text in expected)
    )
