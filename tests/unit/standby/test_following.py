"""Tests for the replicator's proposals and status reports."""

from __future__ import annotations

import pytest

from zetcd.health.verdict.standby import ReplicationObstacle
from zetcd.messages.health import ReplicatorReport
from zetcd.messages.kv import Event, EventType, KeyValue
from zetcd.messages.standby import Outcome, Phase, ReplayedLease, StandbyRecord, StandbyStatus
from zetcd.standby.following import (
    BATCH_BYTES_MAX,
    Follower,
    ReplicationBlocked,
    RevisionAssembler,
    SourceIdentity,
    are_users_newer,
)

SOURCE = SourceIdentity(0xE7CD, frozenset({11, 12}))


def put(revision, key=b"k", value=b"", lease=0):
    return Event(EventType.PUT, KeyValue(key, revision, revision, 1, value, lease))


def status(revision, outcome=Outcome.DONE, leader=1, **record):
    record = StandbyRecord(**{"is_standby": True, "peer": SOURCE.cluster_id, **record})
    return StandbyStatus(outcome, "", record, revision, 0, 0x2E7, 1, leader, ())


def receive(core, *revisions, now=0):
    core.received([(put(each),) for each in revisions], {}, now)


def following(revision=5, **more):
    core = Follower(0)
    core.record_member_status(status(revision, **more), 0)
    assert core.watch_from(SOURCE, 99, 0) == revision
    receive(core, revision)
    core.mark_sample_verified(core.sample)
    return core


def proposed(core, now=0):
    request = core.proposal(now)
    return request and [each[0].kv.mod_revision for each in request.revisions]


def fails(core, task, work):
    with pytest.raises(ReplicationBlocked) as raised:
        work()
    core.record_failure(task, raised.value, 0)
    return raised.value.obstacle


def test_fragments_are_joined_and_a_revision_is_released_when_the_next_begins():
    joiner = RevisionAssembler(1, 1000)
    assert joiner.join([put(2), put(3, b"a")], is_fragment=True) == [(put(2),)]
    assert joiner.join([put(3, b"b")], is_fragment=True) == []
    assert joiner.join([put(3, b"c")], is_fragment=False) == [
        (put(3, b"a"), put(3, b"b"), put(3, b"c"))
    ]


def test_a_revision_that_is_too_large_stops_following_unless_the_snapshot_had_it():
    joiner, large = RevisionAssembler(2, 1000), bytes(600)
    assert joiner.join([put(2, b"a", large), put(2, b"b", large)], is_fragment=False) == []
    with pytest.raises(ReplicationBlocked, match="revision 3 is larger than 1,000 bytes"):
        joiner.join([put(3, b"a", large), put(3, b"b", large)], is_fragment=True)


def test_the_first_revision_of_a_watch_is_compared_and_not_replayed():
    core = Follower(0)
    core.record_member_status(status(5), 0)
    core.watch_from(SOURCE, 99, 0)
    receive(core, 5, 6, 7)
    assert (core.sample, proposed(core), core.is_source_verified(0)) == ((put(5),), None, False)
    core.mark_sample_verified(core.sample)
    assert (proposed(core), core.is_source_verified(0)) == ([6, 7], True)


def test_a_batch_is_bounded_and_carries_the_leases_of_its_events():
    core = following()
    revisions = [(put(6, lease=9),), (put(7, value=bytes(BATCH_BYTES_MAX), lease=8),), (put(8),)]
    core.received(revisions, {8: 80, 9: 90}, 0)
    first = core.proposal(0)
    assert (first.after, proposed(core), first.leases) == (5, [6], (ReplayedLease(9, 90),))
    core.on_proposal_result(first, status(6), 0)
    assert proposed(core) == [7]


def test_a_gap_stops_following_until_the_member_changes():
    core = following()
    assert fails(core, "watch", lambda: receive(core, 7)) is ReplicationObstacle.DIVERGED
    core.record_member_status(status(5), 1)
    assert core.is_stopped
    assert core.report(1).detail == "received revision 7 directly after revision 5"
    core.record_member_status(status(8), 2)
    assert not core.is_stopped


def test_a_watch_that_is_compacted_behind_the_member_only_starts_over():
    core = following()
    core.record_member_status(status(50), 0)
    core.record_failure("watch", ReplicationBlocked(ReplicationObstacle.COMPACTED), 0)
    assert not core.is_stopped
    assert core.watch_from(SOURCE, 99, 0) == 50


def test_a_source_that_went_back_is_noticed():
    core = following()
    receive(core, 6)
    assert core.watch_from(SOURCE, 99, 0) == 6
    changed = [(put(6, b"other"),)]
    assert (
        fails(core, "watch", lambda: core.received(changed, {}, 0)) is ReplicationObstacle.DIVERGED
    )
    assert (
        fails(core, "poll", lambda: core.record_source_revision(4, 5, 0))
        is ReplicationObstacle.DIVERGED
    )
    assert core.is_stopped


@pytest.mark.parametrize(
    ("origin", "record", "text"),
    [
        (SourceIdentity(0x2E7, frozenset()), {}, "is the standby itself"),
        (
            SourceIdentity(0xBAD, SOURCE.member_ids),
            {},
            "connected to cluster bad, but expected e7cd",
        ),
        (
            SOURCE,
            {"peer": 0, "source_members": (13,)},
            "none of the members listed in the snapshot",
        ),
    ],
)
def test_another_cluster_is_not_followed(origin, record, text):
    core = Follower(0)
    core.watch_from(origin, 5, 0)
    core.record_member_status(status(5, **record), 0)
    with pytest.raises(ReplicationBlocked, match=text):
        core.proposal(0)
    with pytest.raises(ReplicationBlocked, match=text):
        core.watch_from(origin, 5, 0)


def test_the_first_proposal_names_the_source_even_without_events():
    request = following(peer=0, source_members=(12, 13)).proposal(0)
    assert (request.source, request.revisions) == (SOURCE.cluster_id, ())


def test_before_the_member_is_restored_the_newest_revisions_are_kept():
    core = Follower(0, buffer_bytes_max=2_000)
    assert core.watch_from(SOURCE, 5, 0) == 5
    receive(core, *range(5, 21))
    assert not core.is_full
    core.record_member_status(status(7), 0)
    assert (core.is_member_before_buffer, proposed(core)) == (True, None)
    core.record_member_status(status(18), 0)
    assert core.sample == (put(18),)
    core.mark_sample_verified(core.sample)
    assert proposed(core) == [19, 20]
    receive(core, *range(21, 30))
    assert core.is_full
    assert proposed(core) == list(range(19, 30))


def test_another_replicator_steps_in_and_stays_until_one_is_faster():
    core = following(leader=2)
    receive(core, 6, now=10)
    assert (proposed(core, 11.9), proposed(core, 12)) == (None, [6])
    core.on_proposal_result(core.proposal(12), status(6, leader=2), 12)
    receive(core, 7, 8, now=13)
    core.on_proposal_result(core.proposal(13), status(7, Outcome.REFUSED, leader=2), 13)
    assert proposed(core, 13) is None
    core.record_member_status(status(7, leader=2, phase=Phase.HELD), 13)
    assert proposed(core, 13) == [8]


def test_the_lag_is_the_age_of_the_oldest_change_that_waits_or_of_the_last_answer():
    core = following()
    core.record_source_revision(7, 5, 1)
    receive(core, 6, 7, 8, now=2)
    assert core.report(2.5) == ReplicatorReport(1500)
    core.record_member_status(status(7), 2.5)
    assert core.report(2.5) == ReplicatorReport(500)
    core.record_member_status(status(8), 2.5)
    assert (core.report(2.5).lag_ms, core.report(9).lag_ms) == (0, 8000)


def test_a_source_that_is_out_of_reach_is_reported_once_that_lasts():
    core, error = (
        following(),
        ReplicationBlocked(ReplicationObstacle.UNREACHABLE, private="10.0.0.1: refused"),
    )
    assert [core.record_failure("poll", error, now) for now in (1, 2)] == [True, False]
    assert [core.report(now).obstacle for now in (5, 6)] == ["", ReplicationObstacle.UNREACHABLE]
    assert core.report(6).detail == ""
    assert core.record_success("poll")
    assert not core.report(7).obstacle


@pytest.mark.parametrize(
    "obstacle",
    [ReplicationObstacle.UNREACHABLE, ReplicationObstacle.DENIED, ReplicationObstacle.WRONG_SOURCE],
)
def test_a_source_is_lost_only_if_reads_have_got_no_answer_for_a_while(obstacle):
    core = following()
    assert not core.report(60).is_source_lost
    core.record_source_revision(5, 5, 60)
    core.record_failure("poll", ReplicationBlocked(obstacle), 61)
    assert not core.report(62).is_source_lost
    assert core.report(66).is_source_lost == (obstacle is ReplicationObstacle.UNREACHABLE)


def test_a_promotion_ends_the_watch():
    core = following()
    generation = core.generation
    receive(core, 6)
    core.on_proposal_result(core.proposal(0), status(5, Outcome.REFUSED, is_standby=False), 0)
    assert (core.generation > generation, proposed(core)) == (True, None)


def test_enabling_authentication_counts_as_a_change_of_users():
    record = StandbyRecord(users_revision=4)
    assert not are_users_newer(record, 4, is_enabled=False)
    assert are_users_newer(record, 4, is_enabled=True)
