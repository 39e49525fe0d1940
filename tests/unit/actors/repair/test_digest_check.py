"""Tests that a member is repaired if its running digest differs from the majority's.

If it is unclear which member is wrong, an alarm is raised instead.
"""

from __future__ import annotations

import pytest

from tests.unit.actors.repair.checked_cluster import CheckedCluster, CheckedMember
from zetcd.common.version import LOG_VERSION_DIGEST
from zetcd.core.apply.running_digest import STEP_ROWS
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.index_key import index_key
from zetcd.core.mvcc.revision import record_key_of
from zetcd.core.repair.divergence.decision import REPAIRS_MAX
from zetcd.messages.cluster import AlarmAction, AlarmRequest, AlarmType, ClusterVersionRequest
from zetcd.messages.damage import Part
from zetcd.messages.digest import DigestResult
from zetcd.messages.kv import CompactionRequest, PutRequest
from zetcd.runtime.files.copy_marks import is_copy, mark_copy


@pytest.fixture
def cluster() -> CheckedCluster:
    cluster = CheckedCluster()
    cluster.apply(ClusterVersionRequest(LOG_VERSION_DIGEST))
    return cluster


def diverge(cluster: CheckedCluster, *wrong: int) -> None:
    """Delete a different key from the index of each given member, then write to those keys."""
    for at in wrong:
        with cluster.members[at].backend.write() as transaction:
            transaction.table(Table.INDEX).delete(index_key(b"k%d" % at))
        # Without a restart, the apply actor would remember the key and detect the damage on its own.
        cluster.members[at].restart()
    cluster.apply(*(PutRequest(b"k%d" % at) for at in wrong))


def change_value(member: CheckedMember, key: bytes) -> None:
    with member.backend.write() as transaction:
        record_key = record_key_of(transaction.table(Table.INDEX).get(index_key(key)))
        records = transaction.table(Table.REV)
        records.put(record_key, records.get(record_key) + b"!")


def run_until(cluster: CheckedCluster, condition) -> None:
    for _ in range(1_000):
        if condition():
            return
        cluster.run(0.06)
    pytest.fail("it did not happen")


def test_every_member_learns_when_all_were_found_equal(cluster: CheckedCluster) -> None:
    assert not any(each.check.metrics() for each in cluster.members)
    cluster.lead(0)
    cluster.run(1)
    assert all(each.check.metrics() for each in cluster.members)
    assert int(cluster.members[0].facts()["checks_passed"]) >= 2
    assert len(cluster.log) == 2, "an idle cluster writes nothing"


@pytest.mark.parametrize("wrong", [0, 2])
def test_a_member_that_differs_reports_damage_and_writes_continue(
    cluster: CheckedCluster, wrong: int
) -> None:
    cluster.lead(0)
    cluster.run(1)
    agreed, member = cluster.index, cluster.members[wrong]
    diverge(cluster, wrong)
    run_until(cluster, lambda: member.damage)
    assert [(each.part, each.suspect_from) for each in member.damage] == [(Part.STORE, agreed + 1)]
    member.rebuild(cluster.log)
    cluster.run(3)
    assert sum(len(each.damage) for each in cluster.members) == 1
    assert cluster.alarms == []
    assert cluster.members[0].facts()["checks_last"].startswith("passed")


def test_one_that_differs_after_its_repairs_is_named_whoever_leads(cluster: CheckedCluster) -> None:
    member = cluster.members[2]
    diverge(cluster, 2)
    cluster.lead(0)
    run_until(cluster, lambda: member.damage)
    cluster.lead(1)
    cluster.run(4)
    assert [each.suspect_from for each in member.damage] == [0] * REPAIRS_MAX
    assert cluster.alarms == [AlarmRequest(AlarmAction.ACTIVATE, member.id, AlarmType.CORRUPT)]


def test_without_a_majority_nobody_is_repaired(cluster: CheckedCluster) -> None:
    diverge(cluster, 1, 2)
    cluster.lead(0)
    cluster.run(2)
    assert [each.member_id for each in cluster.alarms] == [0]
    assert not any(each.damage for each in cluster.members)


def test_a_copy_makes_no_majority_although_it_agreed_while_the_third_member_was_away(
    cluster: CheckedCluster,
) -> None:
    diverge(cluster, 1)
    mark_copy(cluster.members[2].files, cluster.index)
    cluster.members[1].is_away = True
    cluster.lead(0)
    run_until(cluster, lambda: cluster.members[0].facts()["checks_failed"] == "1")
    cluster.members[1].is_away = False
    cluster.run(3)
    assert [each.member_id for each in cluster.alarms] == [0]
    assert not any(each.damage for each in cluster.members)


def test_under_an_alarm_that_names_nobody_a_majority_repairs_nobody(
    cluster: CheckedCluster,
) -> None:
    diverge(cluster, 1)
    cluster.apply(AlarmRequest(AlarmAction.ACTIVATE, 0, AlarmType.CORRUPT))
    cluster.lead(0)
    cluster.run(2)
    assert cluster.members[0].facts()["checks_different"] != "0"
    assert not any(each.damage for each in cluster.members)


@pytest.mark.parametrize("copies", [1, 2, 3])
def test_copies_count_again_once_all_have_agreed(cluster: CheckedCluster, copies: int) -> None:
    for member in cluster.members[:copies]:
        mark_copy(member.files, cluster.index)
    cluster.lead(0)
    cluster.run(1)
    diverge(cluster, 2)
    run_until(cluster, lambda: cluster.members[2].damage)
    assert cluster.alarms == []


def test_a_copy_that_differs_from_the_majority_is_repaired(cluster: CheckedCluster) -> None:
    diverge(cluster, 2)
    mark_copy(cluster.members[2].files, cluster.index)
    cluster.lead(0)
    run_until(cluster, lambda: cluster.members[2].damage)
    assert is_copy(cluster.members[2].files)


def test_a_comparison_does_not_confirm_a_later_snapshot(cluster: CheckedCluster) -> None:
    files = cluster.members[2].files
    for index in (cluster.index, cluster.index + 1, cluster.index):
        mark_copy(files, index)
    cluster.lead(0)
    cluster.run(1)
    assert files.filesystem.list_names(files.directory) == [f"copied-{cluster.index + 1}"]
    cluster.apply(PutRequest(b"later"))
    run_until(cluster, lambda: not is_copy(files))


def test_a_member_that_is_away_for_one_round_still_makes_the_majority(
    cluster: CheckedCluster,
) -> None:
    diverge(cluster, 1)
    cluster.members[2].is_away = True
    cluster.lead(0)
    run_until(cluster, lambda: cluster.members[0].facts()["checks_different"] == "1")
    cluster.members[2].is_away = False
    run_until(cluster, lambda: cluster.members[1].damage)
    assert cluster.alarms == []


def test_a_member_that_has_restarted_since_the_index_is_no_difference(
    cluster: CheckedCluster,
) -> None:
    member = cluster.members[2]
    member.is_away = True
    cluster.lead(0)
    cluster.run(0.5)
    cluster.apply(PutRequest(b"later"))
    member.applier.apply_entries(cluster.log, 0.0)
    member.restart()
    member.is_away = False
    cluster.run(4)
    facts = cluster.members[0].facts()
    assert (facts["checks_different"], facts["checks_failed"]) == ("0", "0")
    assert facts["checks_last"].startswith("passed")


@pytest.mark.parametrize("is_wrong", [False, True])
def test_what_was_stored_before_is_compared_under_constant_compaction(is_wrong: bool) -> None:
    cluster = CheckedCluster()
    cluster.apply(*(PutRequest(b"old%04d" % at) for at in range(3 * STEP_ROWS)))
    if is_wrong:
        change_value(cluster.members[1], b"old%04d" % (3 * STEP_ROWS - 1))
    cluster.apply(ClusterVersionRequest(LOG_VERSION_DIGEST))
    cluster.lead(0)
    for turn in range(12):
        revision = cluster.members[0].applier.state.current_revision
        cluster.apply(PutRequest(b"old%04d" % turn), CompactionRequest(revision + 1))
        cluster.members[turn % 3].applier.compact_step(10_000)
        cluster.run(0.06)
    assert [bool(each.damage) for each in cluster.members] == [False, is_wrong, False]
    assert bool(cluster.members[0].check.metrics()) is not is_wrong


def test_turning_the_alarm_off_compares_the_stores_again(cluster: CheckedCluster) -> None:
    cluster.apply(AlarmRequest(AlarmAction.ACTIVATE, 0, AlarmType.CORRUPT))
    change_value(cluster.members[2], b"k7")
    cluster.lead(0)
    cluster.run(1)
    assert cluster.members[2].damage == []
    cluster.apply(AlarmRequest(AlarmAction.DEACTIVATE, 0, AlarmType.CORRUPT))
    run_until(cluster, lambda: cluster.members[2].damage)


def test_a_round_from_before_the_alarm_was_turned_off_does_not_raise_it_again(
    cluster: CheckedCluster,
) -> None:
    for number, member in enumerate(cluster.members):
        member.applier.digest.effects.total = number
    cluster.apply(AlarmRequest(AlarmAction.ACTIVATE, 0, AlarmType.CORRUPT))
    late = cluster.members[2]
    late.is_away = True
    cluster.lead(0)
    cluster.run(0.5)
    late.is_away = False
    cluster.apply(AlarmRequest(AlarmAction.DEACTIVATE, 0, AlarmType.CORRUPT))
    cluster.run(3)
    facts = cluster.members[0].facts()
    assert (facts["checks_different"], facts["checks_last"][:6]) == ("1", "passed")
    assert cluster.alarms == []


def test_a_leader_that_remembers_no_repair_leaves_a_named_member_alone(
    cluster: CheckedCluster,
) -> None:
    member = cluster.members[2]
    diverge(cluster, 2)
    cluster.apply(AlarmRequest(AlarmAction.ACTIVATE, member.id, AlarmType.CORRUPT))
    cluster.lead(0)
    cluster.run(2)
    assert cluster.members[0].facts()["checks_different"] != "0"
    assert member.damage == []


def test_a_leader_learns_of_its_own_result(cluster: CheckedCluster) -> None:
    leader = cluster.members[0]
    cluster.lead(0)
    cluster.run(1)
    assert leader.results[-1].confirms(leader.id, cluster.index)


def test_a_difference_at_an_index_that_once_agreed_makes_that_index_suspect(
    cluster: CheckedCluster,
) -> None:
    member = cluster.members[2]
    member.check.result(DigestResult(1, member.id, 9, differing=((member.id, 10),)))
    assert [each.suspect_from for each in member.damage] == [9]
