"""Tests for the divergence check that runs when there is no running digest.

The leader compares the key histories of all members and raises an alarm if they differ. A check that fails to complete
does not count as passed.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest
import structlog
from msgspec.structs import replace
from structlog.testing import capture_logs

from tests.unit.actors.repair.checked_cluster import CheckedCluster, CheckedMember
from zetcd.actors.repair.hash_jobs import (
    BEHIND_PAUSE_SECONDS,
    EXPIRY_SECONDS,
    SLICE_RECORDS,
    HashJobs,
)
from zetcd.core.apply.auth_tables import WritableAuthTables
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.revision import pack_key
from zetcd.messages.auth import User, UserAddRequest
from zetcd.messages.cluster import AlarmAction, AlarmRequest, AlarmType
from zetcd.messages.codec import encode
from zetcd.messages.kv import CompactionRequest, PutRequest
from zetcd.messages.node import (
    ActorRole,
    HashProgress,
    HashQuery,
    Origin,
    ProposalBatch,
)
from zetcd.messages.raft import EntryType, LogEntry


@pytest.fixture
def cluster() -> Iterator[CheckedCluster]:
    cluster = CheckedCluster()
    yield cluster
    for member in cluster.members:
        member.applier.check()


def test_the_first_comparison_after_a_compaction_is_told_of() -> None:
    structlog.reset_defaults()
    with capture_logs() as logs:
        cluster = CheckedCluster()
        cluster.lead(0)
        cluster.run(5.0)
        assert logs == []
        cluster.apply(CompactionRequest(10))
        cluster.run(5.0)
    (said,) = logs
    assert said["event"] == "finished compaction hash check"
    assert (said["number_of_hashes_checked"], said["compact_revision"]) == (1, 10)


def test_a_member_that_is_catching_up_causes_no_warning() -> None:
    structlog.reset_defaults()
    with capture_logs() as logs:
        cluster = CheckedCluster()
        behind = cluster.members[2]
        behind.is_away = True
        cluster.apply(PutRequest(b"late"))
        behind.is_away = False
        cluster.lead(0)
        cluster.run(70)
    (said,) = logs
    assert said["log_level"] == "info"
    assert f"{behind.id:x}" in said["reason"]


def tamper(member: CheckedMember) -> None:
    with member.backend.write() as transaction:
        record = transaction.table(Table.REV).get(pack_key(9, 0))
        assert record is not None
        transaction.table(Table.REV).put(pack_key(9, 0), record[:-1] + b"!")


def test_equal_members_pass_round_after_round(cluster: CheckedCluster) -> None:
    cluster.lead(0)
    cluster.run(10)
    facts = cluster.members[0].facts()
    assert int(facts["checks_passed"]) >= 6
    assert (facts["checks_failed"], facts["checks_different"]) == ("0", "0")
    assert facts["checks_last"] == "passed at revision 21, 3 members"
    assert cluster.members[1].facts()["checks_last"] == "by the leader"
    assert cluster.alarms == []


@pytest.mark.parametrize("wrong", [0, 1, 2])
def test_a_member_that_differs_is_named_also_the_leader(
    cluster: CheckedCluster, wrong: int
) -> None:
    tamper(cluster.members[wrong])
    cluster.lead(0)
    cluster.run(6)
    suspect = cluster.members[wrong].id
    # The alarm is proposed only once, because after that it is recorded in the store.
    assert cluster.alarms == [AlarmRequest(AlarmAction.ACTIVATE, suspect, AlarmType.CORRUPT)]
    facts = cluster.members[0].facts()
    assert int(facts["checks_different"]) >= 2
    assert facts["checks_last"] == f"DIFFERENT at revision 21, member {suspect:016x}"


def test_an_alarm_that_was_turned_off_is_raised_again_while_its_cause_lasts(
    cluster: CheckedCluster,
) -> None:
    tamper(cluster.members[1])
    cluster.lead(0)
    cluster.run(3)
    (alarm,) = cluster.alarms
    cluster.apply(AlarmRequest(AlarmAction.DEACTIVATE, alarm.member_id, alarm.alarm))
    cluster.run(3)
    assert cluster.alarms == [alarm, alarm]


def test_a_member_that_is_away_makes_the_round_fail_and_not_pass(cluster: CheckedCluster) -> None:
    cluster.members[2].is_away = True
    cluster.lead(0)
    cluster.run(20)
    facts = cluster.members[0].facts()
    assert (facts["checks_passed"], facts["checks_failed"]) == ("0", "1")
    assert f"{cluster.members[2].id:016x}: it did not answer" in facts["checks_last"]
    assert cluster.alarms == []


def test_two_that_differ_while_the_third_is_away_name_nobody(cluster: CheckedCluster) -> None:
    tamper(cluster.members[1])
    cluster.members[2].is_away = True
    cluster.lead(0)
    cluster.run(20)
    assert [alarm.member_id for alarm in cluster.alarms] == [0]


def test_a_member_behind_is_waited_for(cluster: CheckedCluster) -> None:
    behind = cluster.members[2]
    behind.is_away = True
    cluster.apply(PutRequest(b"late"))
    behind.is_away = False
    cluster.lead(0)
    cluster.run(5)
    assert cluster.members[0].facts()["checks_passed"] == "0"
    batch = ProposalBatch(Origin(0, ActorRole.GATEWAY, 0, 1), 2, (PutRequest(b"late"),))
    behind.applier.apply_entries([LogEntry(EntryType.NORMAL, 1, 2, encode(batch))], 0.0)
    cluster.run(3)
    assert int(cluster.members[0].facts()["checks_passed"]) >= 1


def test_a_compaction_in_between_is_no_difference(cluster: CheckedCluster) -> None:
    cluster.lead(0)
    for revision in range(2, 20):
        cluster.run(0.7)
        cluster.apply(CompactionRequest(revision))
    facts = cluster.members[0].facts()
    assert int(facts["checks_passed"]) >= 3
    assert facts["checks_different"] == "0"


def test_who_does_not_lead_any_more_drops_its_round(cluster: CheckedCluster) -> None:
    tamper(cluster.members[1])
    cluster.members[2].is_away = True
    cluster.lead(0)
    cluster.run(3)
    cluster.lead(1)
    cluster.members[2].is_away = False
    cluster.run(5)
    assert cluster.members[0].facts()["checks_last"] == "by the leader"
    assert [alarm.member_id for alarm in cluster.alarms] == [cluster.members[1].id]


# --- hash computation ----------------------------------------------------------------------------


def query(round_id: int = 1, sender: int = 8, revision: int = 21) -> HashQuery:
    return HashQuery(sender, 9, round_id, revision)


@pytest.mark.slow
def test_a_hash_is_computed_in_slices_with_rests(cluster: CheckedCluster) -> None:
    cluster.apply(*(PutRequest(b"more") for _ in range(3 * SLICE_RECORDS)))
    backend, clock = cluster.members[0].backend, cluster.clock
    jobs = HashJobs(clock)
    assert jobs.wake_at() == float("inf")
    asked = query(revision=21 + 3 * SLICE_RECORDS)
    assert jobs.request(asked, clock.now()).progress is HashProgress.WORKING
    slices, final = 0, None
    while final is None:
        final = jobs.advance(backend, clock.now())
        slices += 1
        assert slices < 10
    assert slices == 4
    assert final.progress is HashProgress.DONE
    assert jobs.request(asked, clock.now()) == final
    assert jobs.wake_at() == float("inf")


def test_a_revision_that_is_not_there_yet_or_not_any_more(cluster: CheckedCluster) -> None:
    backend, clock = cluster.members[0].backend, cluster.clock
    jobs = HashJobs(clock)
    jobs.request(query(revision=22), clock.now())
    assert jobs.advance(backend, clock.now()) is None
    assert jobs.request(query(revision=22), clock.now()).progress is HashProgress.BEHIND
    assert jobs.wake_at() == clock.now() + BEHIND_PAUSE_SECONDS
    cluster.apply(PutRequest(b"late"), CompactionRequest(20))
    jobs.request(query(2, revision=5), clock.now())
    clock.advance(1.0)
    final = jobs.advance(backend, clock.now())
    assert final is not None
    assert final.progress is HashProgress.COMPACTED


def test_a_new_question_replaces_the_old_one_and_others_go_on(cluster: CheckedCluster) -> None:
    backend, clock = cluster.members[0].backend, cluster.clock
    jobs = HashJobs(clock)
    first = query()
    jobs.request(first, clock.now())
    jobs.request(replace(first, round_id=2), clock.now())
    jobs.request(query(sender=7), clock.now())
    finals = []
    for _ in range(5):
        final = jobs.advance(backend, clock.now())
        finals += [] if final is None else [(final.to, final.round_id)]
    assert sorted(finals) == [(7, 1), (8, 2)]


def test_who_stops_asking_is_forgotten(cluster: CheckedCluster) -> None:
    clock = cluster.clock
    jobs = HashJobs(clock)
    jobs.request(query(revision=99), clock.now())
    clock.advance(EXPIRY_SECONDS + 1)
    jobs.advance(cluster.members[0].backend, clock.now())
    assert jobs.wake_at() == float("inf")


def test_a_member_with_other_users_is_named(cluster: CheckedCluster) -> None:
    cluster.apply(UserAddRequest("al"))
    cluster.lead(0)
    cluster.run(3)
    assert cluster.alarms == []
    wrong = cluster.members[2]
    with wrong.backend.write() as transaction:
        WritableAuthTables(transaction).save_user(User("al", roles=("root",), since=2))
    cluster.run(3)
    assert cluster.alarms == [AlarmRequest(AlarmAction.ACTIVATE, wrong.id, AlarmType.CORRUPT)]
