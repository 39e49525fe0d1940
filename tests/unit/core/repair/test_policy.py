"""Tests for how the repair policy reacts to damage reports and reader crashes."""

from __future__ import annotations

import signal

import pytest

from zetcd.core.repair.policy import (
    WINDOW_SECONDS,
    DamageReport,
    Ledger,
    ObservedState,
    RepairPolicy,
)
from zetcd.errors import ExitCode
from zetcd.messages.damage import DamageFound, LogDamage, Part
from zetcd.messages.node import ActorRole

STORE, LOG = (DamageReport(DamageFound(each, "why")) for each in (Part.STORE, Part.LOG))
WELL = ObservedState(9, 2, 9, log_counts=True, has_log=True, is_scrubbed=True)
LOST = ObservedState(9, 2, has_log=True, log_damage=LogDamage("why", is_usable=False))
NOBODY: frozenset[ActorRole] = frozenset()


@pytest.fixture
def policy() -> RepairPolicy:
    return RepairPolicy(Ledger(), 2)


def repair(
    policy: RepairPolicy, found: DamageReport, now: float, seen: ObservedState = WELL
) -> None:
    assert policy.record_damage(found, now)
    if move := policy.next_move(NOBODY):
        policy.record_moved(move)
    assert len(policy.observe(seen, now)) == 1


def test_a_store_is_moved_when_its_readers_are_gone_and_is_repaired_at_its_old_index(policy):
    assert policy.record_damage(STORE, 0)
    assert not policy.record_damage(DamageReport(DamageFound(Part.STORE, "another reader")), 0)
    assert ActorRole.GATEWAY in policy.held_actors()
    assert ActorRole.RAFT not in policy.held_actors()
    assert not policy.observe(WELL, 0)
    assert policy.next_move(frozenset({ActorRole.WATCH})) is None
    policy.record_moved(policy.next_move(frozenset({ActorRole.RAFT})))
    assert not policy.held_actors()
    assert not policy.observe(WELL._replace(applied=8), 1)
    assert policy.condition(1).part == "store"
    assert policy.observe(WELL, 2)
    assert (policy.part, policy.condition(2).repaired) == (None, ("store",))


def test_a_member_serves_while_wal_repairs_a_usable_log(policy):
    policy.record_damage(LOG, 0)
    assert not policy.observe(WELL._replace(log_damage=LogDamage("why"), has_active_leader=True), 0)
    assert (policy.part, policy.held_actors()) == (None, NOBODY)
    assert policy.observe(WELL, 1)


@pytest.mark.parametrize(
    ("damage", "heard", "is_replaced"),
    [
        ({}, {}, False),
        ({}, {"has_active_leader": True}, True),
        ({}, {"has_active_candidate": True}, False),
        ({}, {"has_active_candidate": True, "other_voters": 1}, True),
        ({"may_pass": True}, {"has_active_leader": True}, False),
        ({"needed_index": 9}, {"has_active_leader": True}, False),
        ({"needed_index": 10}, {"has_active_leader": True}, True),
    ],
)
def test_a_log_is_replaced_only_if_it_is_lost_and_can_be_admitted(
    policy, damage, heard, is_replaced
):
    policy.record_damage(LOG, 0)
    policy.observe(LOST._replace(log_damage=LogDamage(is_usable=False, **damage), **heard), 0)
    assert (policy.part, policy.stop_reason(0)) == (Part.LOG, "")
    assert (policy.next_move(NOBODY) is not None) is is_replaced


def test_a_log_is_repaired_only_when_the_new_one_counts_also_after_a_restart(policy):
    policy.record_damage(LOG, 0)
    policy.observe(LOST._replace(has_active_leader=True), 0)
    policy = RepairPolicy(policy.ledger, 2)
    assert policy.next_move(NOBODY) is None
    assert not policy.observe(WELL._replace(log_counts=False), 1)
    assert policy.part is Part.LOG
    assert policy.observe(WELL, 2)


def test_the_log_of_the_only_voter_stays_however_often_it_starts(policy):
    for hour in range(5):
        policy = RepairPolicy(policy.ledger, 2)
        policy.record_damage(LOG, hour * 4_000)
        policy.observe(LOST._replace(other_voters=0), hour * 4_000)
        assert policy.stop_reason(hour * 4_000)
        assert (policy.next_move(NOBODY), policy.ledger.gave_up) == (None, "")


@pytest.mark.parametrize(
    ("seconds", "seen", "gives_up"),
    [
        (60, WELL._replace(has_spare_quorum=True), True),
        (WINDOW_SECONDS + 1, WELL._replace(has_spare_quorum=True), False),
        (60, WELL, False),
        (60, WELL._replace(is_scrubbed=False), True),
    ],
)
def test_the_fourth_accident_stops_a_member_that_is_spared_or_beyond_repair(
    policy, seconds, seen, gives_up
):
    for _ in range(3):
        repair(policy, STORE, 0, seen)
    for _ in range(40):
        repair(policy, STORE._replace(is_certain=False), 1, seen)
    assert policy.condition(1).is_at_limit
    policy.record_damage(STORE, seconds)
    policy.record_moved(policy.next_move(NOBODY))
    assert bool(policy.stop_reason(seconds)) is gives_up


def test_damage_in_several_files_is_one_accident(policy):
    first, second = (DamageReport(DamageFound(Part.CHECKPOINT, "why", name)) for name in "ab")
    for minute, found in enumerate((first, STORE, second, LOG)):
        repair(policy, found, 60 * minute)
    repair(policy, LOG, 4_000)
    assert [each.counts for each in policy.ledger.repairs] == [True, False, False, False, True]


def test_waiting_for_a_snapshot_is_a_repair_of_the_store(policy):
    policy.observe(
        ObservedState(0, 0, 9, log_counts=True, wants_snapshot=True, has_active_leader=True), 0
    )
    assert (policy.part, policy.next_move(NOBODY)) == (Part.STORE, None)


@pytest.mark.parametrize(
    ("role", "exit_code", "is_certain"),
    [
        (ActorRole.APPLY, -signal.SIGBUS, True),
        (ActorRole.GATEWAY, -signal.SIGSEGV, False),
        (ActorRole.WATCH, -signal.SIGABRT, False),
        (ActorRole.GATEWAY, -signal.SIGABRT, None),
        (ActorRole.APPLY, -signal.SIGKILL, None),
        (ActorRole.APPLY, ExitCode.FAILED, None),
        (ActorRole.RAFT, -signal.SIGBUS, None),
    ],
)
def test_deaths(
    policy: RepairPolicy, role: ActorRole, exit_code: int, is_certain: bool | None
) -> None:
    found = policy.suspected_damage(role, exit_code, 0, hung=False)
    assert (found and found.is_certain) is is_certain


def test_readers_that_keep_failing_cost_one_rebuild_in_an_hour(policy: RepairPolicy) -> None:
    assert policy.suspected_damage(ActorRole.APPLY, ExitCode.FAILED, 0, hung=False) is None
    found = policy.suspected_damage(ActorRole.GATEWAY, -signal.SIGKILL, 5, hung=True)
    assert found is not None
    assert not found.is_certain
    repair(policy, found, 5)
    assert policy.suspected_damage(ActorRole.APPLY, ExitCode.FAILED, 9, hung=False) is None


@pytest.mark.parametrize("can_be_spared", [True, False])
@pytest.mark.parametrize("hung", [True, False])
def test_peers_replace_a_suspected_store_only_after_a_second_failure(hung, can_be_spared):
    policy, sources = RepairPolicy(Ledger(), 2), []
    exit_code = -signal.SIGKILL if hung else -signal.SIGSEGV
    for now in (1.0, 2.0):
        policy.observe(WELL._replace(has_peer_source=True, has_spare_quorum=can_be_spared), now)
        if found := policy.suspected_damage(ActorRole.WATCH, exit_code, now, hung=hung):
            policy.record_damage(found, now)
            move = policy.next_move(frozenset())
            policy.record_moved(move)
            sources.append(move.has_peer_source)
    assert sources == ([can_be_spared] if hung else [False, can_be_spared])


def diverged(index: int) -> DamageReport:
    return DamageReport(DamageFound(Part.STORE, "it differs", suspect_from=index))


@pytest.mark.parametrize(
    ("first", "second", "seconds", "index"),
    [
        (diverged(5), diverged(5), 15, 5),
        (diverged(0), diverged(0), 15, 1),
        (diverged(5), diverged(8), WINDOW_SECONDS, 0),
        (STORE, diverged(5), 15, 0),
        (diverged(5), STORE, 15, 0),
    ],
)
def test_a_second_divergence_makes_the_log_suspect_until_it_is_repaired(
    policy, first, second, seconds, index
):
    repair(policy, first, 0)
    assert policy.ledger.suspect_index() == 0
    repair(policy, second, seconds)
    policy.record_damage(LOG, seconds)
    assert policy.ledger.suspect_index() == index
    assert policy.condition(seconds).is_log_suspect == bool(index)
    policy.observe(WELL, seconds)
    assert policy.ledger.suspicions() == [(index, seconds)] * bool(index)
    assert policy.ledger.suspect_index() == 0
