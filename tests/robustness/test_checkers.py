"""Tests that each checker accepts a valid history and reports every type of invalid history."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable

import pytest

from tests.robustness.calls import Claim, Claimed, Done, Leader, Leaders, Proclaim, Saved, Unlock
from tests.robustness.changes import Changes, Timeline
from tests.robustness.checkers.cluster_facts import check_cluster_facts
from tests.robustness.checkers.durability import origins_of
from tests.robustness.checkers.hygiene import Footprint, check_footprints, check_log
from tests.robustness.checkers.lease_guarantees import check_all_gone, check_leases
from tests.robustness.checkers.linearizability import check_linearizability
from tests.robustness.checkers.monotonic_revisions import check_caught_up, check_monotonic
from tests.robustness.checkers.ownership import check_ownership
from tests.robustness.checkers.same_history import check_hashes
from tests.robustness.checkers.watch_guarantees import check_is_complete, check_options, check_watch
from tests.robustness.history import Operation, Outcome, WatchHistory, WatchRecord
from tests.robustness.sample_operations import A, B, done, header, kv, written
from zetcd.client import get, mod_revision, put
from zetcd.client.txn import Conditions
from zetcd.errors import (
    Compacted,
    ElectionNoLeader,
    ElectionNotLeader,
    FutureRev,
    KeyNotFound,
    LeaseExist,
    LeaseNotFound,
    NotCapable,
)
from zetcd.messages import browse, cluster
from zetcd.messages.base import Message
from zetcd.messages.fence import FenceRequest
from zetcd.messages.kv import (
    CompactionRequest,
    CompactionResponse,
    DeleteRangeRequest,
    DeleteRangeResponse,
    Event,
    EventType,
    KeyValue,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseLeasesRequest,
    LeaseLeasesResponse,
    LeaseRevokeRequest,
    LeaseRevokeResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from zetcd.messages.watch import WatchCreateRequest, WatchFilter


def lost(request: Message, at: float, outcome: Outcome = Outcome.UNKNOWN) -> Operation:
    return Operation(9, request, at, "", at + 0.5, outcome)


def refused(request: Message, error: type[Exception], at: float) -> Operation:
    return dataclasses.replace(lost(request, at, Outcome.REFUSED), error=error())


def deleted(key: bytes, revision: int) -> Event:
    return Event(EventType.DELETE, KeyValue(key, 0, revision))


def a_put(value: bytes, revision: int, at: float, key: bytes = A) -> Operation:
    return done(PutRequest(key, value), PutResponse(header(revision)), at)


def a_read(at: float, revision: int, *kvs: KeyValue, serializable: bool = False) -> Operation:
    request = RangeRequest(A, serializable=serializable)
    return done(request, RangeResponse(header(revision), kvs, count=len(kvs)), at, client=2)


def a_delete(at: float, revision: int, count: int) -> Operation:
    return done(DeleteRangeRequest(A), DeleteRangeResponse(header(revision), count), at)


def a_txn(*, if_revision: int) -> TxnRequest:
    conditions = Conditions((mod_revision(A) == if_revision,))
    return conditions.then(put(A, b"t"), put(B, b"t'")).otherwise(get(A)).request()


CHANGES: Changes = {
    2: (written(A, b"1", 2),),
    3: (written(A, b"2", 3),),
    4: (written(A, b"t", 4), written(B, b"t'", 4)),
    5: (deleted(A, 5),),
}
GOOD = [
    a_put(b"1", 2, 1.0),
    a_read(2.0, 2, kv(A, b"1", 2)),
    lost(PutRequest(A, b"2"), 3.0),
    done(a_txn(if_revision=3), TxnResponse(header(4), True, (PutResponse(header(4)),) * 2), 5.0),
    done(
        a_txn(if_revision=3),
        TxnResponse(header(4), responses=(RangeResponse(header(4), (kv(A, b"t", 4),), count=1),)),
        6.0,
    ),
    a_delete(7.0, 5, 1),
    a_delete(8.0, 5, 0),
    a_read(9.0, 5),
    # A serializable read may return an old state, as long as that state really existed.
    a_read(9.5, 3, kv(A, b"2", 3), serializable=True),
    lost(PutRequest(A, b"never"), 10.0),
    lost(PutRequest(A, b"refused"), 10.0, Outcome.REFUSED),
]


def found(texts: Iterable[str]) -> str:
    return "\n".join(texts)


def changed(position: int, **fields: object) -> list[Operation]:
    """Return a copy of the valid history with one operation modified."""
    operations = list(GOOD)
    operations[position] = dataclasses.replace(GOOD[position], **fields)  # type: ignore[arg-type]
    return operations


def wrong_answers(operations: list[Operation], changes: Changes = CHANGES) -> str:
    return found(check_linearizability(Timeline(operations, changes)))


def wrong_origins(operations: list[Operation], changes: Changes = CHANGES) -> str:
    return found(origins_of(Timeline(operations, changes)).violations)


# --- linearizability ----------------------------------------------------------------------------------


def test_a_good_history_is_linearizable() -> None:
    assert not wrong_answers(GOOD)


@pytest.mark.parametrize(
    "operations",
    [
        pytest.param([*GOOD, a_read(20.0, 4, kv(A, b"t", 4))], id="stale read"),
        pytest.param([*GOOD, a_read(20.0, 5, kv(A, b"t", 4))], id="value of another revision"),
        pytest.param([*GOOD, a_read(0.2, 3, kv(A, b"1", 2))], id="read lacks a write"),
        pytest.param(changed(0, invoked=8.0, returned=8.2), id="write before what was read"),
        pytest.param(changed(3, request=a_txn(if_revision=2)), id="condition did not hold"),
        pytest.param(
            changed(6, response=DeleteRangeResponse(header(5), 1)), id="told, not deleted"
        ),
        pytest.param(
            [*GOOD, a_read(9.6, 3, kv(A, b"1", 2), serializable=True)], id="a state never there"
        ),
    ],
)
def test_a_bad_history_is_not_linearizable(operations: list[Operation]) -> None:
    assert wrong_answers(operations)


def test_an_acknowledged_put_that_is_missing_is_not_linearizable() -> None:
    changes = {revision: events for revision, events in CHANGES.items() if revision != 2}
    assert wrong_answers(GOOD, changes)


def compares(at: float, revision: int, *, holds: bool, ranges: tuple = ()) -> Operation:
    """Return a read-only transaction that tests whether the mod revision of A is 3."""
    request = TxnRequest((mod_revision(A) == 3,), failure=ranges)
    return done(request, TxnResponse(header(revision), holds), at)


def a_snapshot(at: float, revision: int, *revisions: int) -> Operation:
    events = tuple(event for each in revisions for event in CHANGES[each])
    return done(cluster.SnapshotReadRequest(), Saved(header(revision), events), at)


def an_old_read(at: float, *kvs: KeyValue) -> Operation:
    return done(RangeRequest(A, revision=2), RangeResponse(header(5), kvs, count=len(kvs)), at)


def a_page(*keys: bytes) -> Operation:
    children = tuple(browse.Child(key) for key in keys)
    return done(browse.ChildrenRequest(b"r/"), browse.ChildrenResponse(header(5), children), 20.0)


def a_key_history(*changes: tuple[int, int]) -> Operation:
    listed = tuple(browse.KeyChange(*each) for each in changes)
    return done(browse.HistoryRequest(A), browse.HistoryResponse(header(5), listed), 20.0)


LOCAL, CONFIRMED = RangeRequest(A, serializable=True), RangeRequest(A)
COMPACTION = done(CompactionRequest(3), CompactionResponse(header(5)), 15.0)
OLD_READ = RangeRequest(A, revision=2)
KEEPS_VALUE = PutRequest(A, ignore_value=True)


@pytest.mark.parametrize(
    ("good", "bad"),
    [
        pytest.param(
            compares(20.0, 5, holds=False), compares(20.0, 3, holds=True), id="compares only"
        ),
        pytest.param(
            compares(3.5, 3, holds=True), compares(3.5, 3, holds=False), id="wrong branch"
        ),
        pytest.param(
            compares(20.0, 3, holds=True, ranges=(LOCAL,)),
            compares(20.0, 3, holds=True, ranges=(LOCAL, CONFIRMED)),
            id="not all ranges are serializable",
        ),
        pytest.param(an_old_read(12.0, kv(A, b"1", 2)), an_old_read(12.0), id="old revision"),
        pytest.param(
            refused(OLD_READ, Compacted, 20.0), an_old_read(20.0, kv(A, b"1", 2)), id="compacted"
        ),
        pytest.param(
            refused(OLD_READ, Compacted, 14.8),
            refused(OLD_READ, Compacted, 12.0),
            id="not compacted",
        ),
        pytest.param(
            refused(OLD_READ, FutureRev, 0.2), refused(OLD_READ, FutureRev, 6.0), id="future"
        ),
        pytest.param(
            refused(KEEPS_VALUE, KeyNotFound, 9.0),
            refused(KEEPS_VALUE, KeyNotFound, 2.6),
            id="no key",
        ),
        pytest.param(
            refused(CompactionRequest(3), Compacted, 20.0),
            dataclasses.replace(COMPACTION, invoked=20.0, returned=21.0),
            id="compacted twice",
        ),
        pytest.param(
            lost(FenceRequest(b"", 1), 20.0),
            refused(FenceRequest(b"", 1), NotCapable, 20.0),
            id="a final refusal without a cause",
        ),
        pytest.param(a_snapshot(3.0, 3, 2, 3), a_snapshot(3.0, 3, 3), id="snapshot lacks history"),
        pytest.param(a_snapshot(20.0, 5, 4, 5), a_snapshot(20.0, 5, 5), id="snapshot lacks a key"),
        pytest.param(a_page(B), a_page(A, B), id="page of keys"),
        pytest.param(
            a_key_history((5, 0), (4, 3)), a_key_history((5, 0), (3, 2)), id="key's history"
        ),
    ],
)
def test_the_model_tells_a_right_answer_from_a_wrong_one(good: Operation, bad: Operation) -> None:
    assert not wrong_answers([*GOOD, COMPACTION, good])
    assert wrong_answers([*GOOD, COMPACTION, bad])


# --- durability ---------------------------------------------------------------------------------------


def test_a_good_history_is_durable() -> None:
    assert not wrong_origins(GOOD)


@pytest.mark.parametrize(
    ("operations", "changes", "says"),
    [
        pytest.param(GOOD, {**CHANGES, 2: ()}, "acknowledged at revision 2", id="lost"),
        pytest.param(
            GOOD, {**CHANGES, 6: (written(B, b"1", 6),)}, "is ok and not done here", id="twice"
        ),
        pytest.param(
            GOOD, {**CHANGES, 6: (written(B, b"2", 6),)}, "nothing explains", id="unknown, twice"
        ),
        pytest.param(changed(2, invoked=6.2), CHANGES, "nothing explains", id="before it was sent"),
        pytest.param(GOOD, {**CHANGES, 6: (written(B, b"refused", 6),)}, "refused", id="refused"),
        pytest.param(
            GOOD, {**CHANGES, 6: (written(B, b"?", 6),)}, "nothing explains", id="invented"
        ),
        pytest.param(
            GOOD, {**CHANGES, 6: (deleted(B, 6),)}, "nothing explains", id="deleted by nobody"
        ),
        pytest.param(
            [*GOOD, a_delete(20.0, 7, 1)], CHANGES, "acknowledged at revision 7", id="lost delete"
        ),
        pytest.param(
            [*GOOD, a_put(b"3", 2, 20.0)], CHANGES, "was given to 2", id="reused revision"
        ),
        pytest.param(
            changed(3, response=TxnResponse(header(4), succeeded=False)),
            CHANGES,
            "is ok and not done here",
            id="denied, yet done",
        ),
        pytest.param(
            changed(5, response=DeleteRangeResponse(header(5), 0)),
            CHANGES,
            "nothing explains",
            id="deleted, not told",
        ),
    ],
)
def test_a_bad_history_is_not_durable(
    operations: list[Operation], changes: Changes, says: str
) -> None:
    assert says in wrong_origins(operations, changes)


def test_an_unknown_delete_and_the_end_of_a_lease_explain_deletions() -> None:
    changes: Changes = {
        2: (written(A, b"1", 2),),
        3: (deleted(A, 3),),
        4: (written(B, b"2", 4, lease=7),),
        5: (deleted(B, 5),),
    }
    operations = [
        a_put(b"1", 2, 1.0),
        lost(DeleteRangeRequest(A), 2.0),
        done(PutRequest(B, b"2", lease=7), PutResponse(header(4)), 3.0),
    ]
    assert not wrong_origins(operations, changes)


@pytest.mark.parametrize(
    ("is_fenced", "values", "is_good"),
    [
        pytest.param(True, (b"given up", b"next"), True, id="before the next write"),
        pytest.param(True, (b"next",), True, id="never"),
        pytest.param(True, (b"next", b"given up"), False, id="overwrites the next write"),
        pytest.param(False, (b"next", b"given up"), True, id="no fence was promised"),
    ],
)
def test_a_write_that_its_client_gave_up(is_fenced: bool, values: tuple, is_good: bool) -> None:
    changes = {revision: (written(A, value, revision),) for revision, value in enumerate(values, 2)}
    given_up = dataclasses.replace(
        lost(PutRequest(A, b"given up"), 1.0), client=1, is_fenced=is_fenced
    )
    operations = [given_up, a_put(b"next", 2 + values.index(b"next"), 2.0)]
    assert ("after its fence" in wrong_origins(operations, changes)) is not is_good
    assert not wrong_answers(operations, changes)


# --- locks and elections ------------------------------------------------------------------------------

LOCK, FIRST, SECOND = b"r/lock", b"r/lock/7", b"r/lock/8"
#: Two leases, each with an unrelated key attached, join the lock queue. Then only the first key in the queue is
#: deleted.
QUEUE: Changes = {
    2: (written(A, b"1", 2, lease=7),),
    3: (written(B, b"2", 3, lease=8),),
    4: (written(FIRST, b"", 4, lease=7),),
    5: (written(SECOND, b"", 5, lease=8),),
    6: (deleted(FIRST, 6),),
}
OWNER = done(Claim(LOCK, 7), Claimed(header(4), FIRST), 1.0)
WAITER = lost(Claim(LOCK, 8), 2.0)
ASKED_AGAIN = lost(Claim(LOCK, 7), 3.0)
UNLOCK = done(Unlock(FIRST), Done(header(6)), 4.0)


@pytest.mark.parametrize(
    ("operations", "says"),
    [
        pytest.param([OWNER, WAITER, ASKED_AGAIN, UNLOCK], "", id="unlocked"),
        pytest.param(
            [OWNER, WAITER, ASKED_AGAIN, lost(Unlock(FIRST), 4.0)], "", id="perhaps unlocked"
        ),
        pytest.param([lost(Claim(LOCK, 7), 1.0), WAITER], "", id="nobody was told that it owns"),
        pytest.param([OWNER, WAITER, ASKED_AGAIN], "an abandoned call deleted", id="taken back"),
        pytest.param(
            [OWNER, done(Claim(LOCK, 8), Claimed(header(5), SECOND), 2.0), a_read(3.0, 5), UNLOCK],
            "not the first",
            id="two owners",
        ),
    ],
)
def test_the_owner_of_a_lock(operations: list[Operation], says: str) -> None:
    timeline = Timeline(operations, QUEUE)
    text = found(check_ownership(timeline, origins_of(timeline)))
    assert says in text
    assert bool(text) == bool(says)


def a_leader(revision: int, created: int) -> Operation:
    leaders = ((revision, QUEUE[created][0].kv),)
    return done(Leader(LOCK), Leaders(header(revision), leaders), 2.0)


@pytest.mark.parametrize(
    ("good", "bad"),
    [
        pytest.param(a_leader(5, 4), a_leader(5, 5), id="the second leads"),
        pytest.param(
            refused(Leader(LOCK), ElectionNoLeader, 0.2),
            refused(Leader(LOCK), ElectionNoLeader, 2.0),
            id="no leader",
        ),
        pytest.param(
            refused(Proclaim(FIRST, 4, 7, b"v"), ElectionNotLeader, 5.0),
            refused(Proclaim(SECOND, 5, 8, b"v"), ElectionNotLeader, 5.0),
            id="not the leader",
        ),
        pytest.param(
            done(Unlock(FIRST), Done(header(6)), 5.0),
            done(Unlock(SECOND), Done(header(6)), 5.0),
            id="unlocked, and still there",
        ),
    ],
)
def test_the_other_calls_of_locks_and_elections(good: Operation, bad: Operation) -> None:
    assert not wrong_answers([OWNER, UNLOCK, good], QUEUE)
    assert wrong_answers([OWNER, UNLOCK, bad], QUEUE)


# --- watches ------------------------------------------------------------------------------------------


def a_watch(*records: tuple[int, tuple[Event, ...]], start: int = 1) -> WatchHistory:
    watch = WatchHistory("watch", b"r/", start)
    watch.records = [WatchRecord(0.0, revision, events) for revision, events in records]
    return watch


WHOLE = [(revision, events) for revision, events in CHANGES.items()]


@pytest.mark.parametrize(
    "watch",
    [
        pytest.param(a_watch(*WHOLE), id="all"),
        pytest.param(a_watch((1, ()), *WHOLE, (5, ()), (9, ())), id="with bookmarks"),
        pytest.param(a_watch(*WHOLE[:2], (3, ())), id="not at the end yet"),
        pytest.param(a_watch((3, CHANGES[2] + CHANGES[3]), *WHOLE[2:]), id="two in one response"),
        pytest.param(a_watch(*WHOLE[2:], start=4), id="from the middle"),
    ],
)
def test_a_good_watch(watch: WatchHistory) -> None:
    assert not found(check_watch(watch, CHANGES))


@pytest.mark.parametrize(
    "watch",
    [
        pytest.param(a_watch(WHOLE[0], *WHOLE[2:]), id="gap"),
        pytest.param(a_watch(*WHOLE[:2], WHOLE[1], *WHOLE[2:]), id="twice"),
        pytest.param(a_watch(WHOLE[1], WHOLE[0], *WHOLE[2:]), id="out of order"),
        pytest.param(a_watch((3, CHANGES[3] + CHANGES[2])), id="out of order in one response"),
        pytest.param(
            a_watch(*WHOLE[:2], (4, CHANGES[4][:1]), (4, CHANGES[4][1:]), WHOLE[3]), id="not atomic"
        ),
        pytest.param(a_watch(*WHOLE[:2], (4, ()), *WHOLE[2:]), id="bookmark ahead of its events"),
        pytest.param(a_watch(*WHOLE[:3], (5, ())), id="bookmark instead of an event"),
        pytest.param(a_watch((1, CHANGES[2])), id="revision behind its events"),
        pytest.param(a_watch(*WHOLE, (6, (written(A, b"?", 6),))), id="invented"),
        pytest.param(a_watch(WHOLE[0], (3, (written(A, b"x", 3),)), *WHOLE[2:]), id="other value"),
        pytest.param(a_watch(*WHOLE, start=4), id="before its start"),
    ],
)
def test_a_bad_watch(watch: WatchHistory) -> None:
    assert found(check_watch(watch, CHANGES))


def test_a_watch_that_stopped_on_the_way_is_incomplete() -> None:
    watch = a_watch(*WHOLE[:2])
    assert found(check_is_complete(watch, 5))
    assert not found(check_is_complete(watch, 3))
    watch.ended = "etcdserver: no leader"
    assert not found(check_is_complete(watch, 5))


def a_short_watch(
    *records: tuple, start: int = 0, first: int = 0, **options: object
) -> WatchHistory:
    """Return a watch on key A that was created on node0 at 20 s.

    ``first`` is the effective start revision if the request does not specify one.
    """
    watch = a_watch(*records, start=start or first)
    watch.request = WatchCreateRequest(0, A, start_revision=start, **options)
    watch.member, watch.invoked, watch.created = "node0", 20.0, 20.01
    return watch


def wrong_options(watch: WatchHistory, *operations: Operation) -> str:
    timeline = Timeline([*GOOD, *operations], CHANGES)
    return found([*check_options(watch, timeline), *check_watch(watch, CHANGES)])


QUORUM = [done(CONFIRMED, RangeResponse(header(5)), at, took=0.01) for at in (19.9, 20.1)]


def test_a_watch_from_now_starts_after_what_was_answered_if_its_member_has_a_quorum() -> None:
    assert not wrong_options(a_short_watch(first=6), *QUORUM)
    assert "starts now" in wrong_options(a_short_watch(first=5), *QUORUM)
    assert not wrong_options(a_short_watch(first=5), QUORUM[0])


def test_a_snapshot_has_what_was_answered_if_its_member_has_a_quorum() -> None:
    old = dataclasses.replace(a_snapshot(20.0, 3, 2, 3), returned=20.05)
    assert "stale" in wrong_answers([*GOOD, *QUORUM, old])
    assert not wrong_answers([*GOOD, QUORUM[0], old])
    assert not wrong_answers([*GOOD, *QUORUM, dataclasses.replace(old, returned=21.0)])


def test_the_headers_of_a_stream_do_not_fall() -> None:
    watch = a_short_watch(first=6)
    watch.headers = [5, 5, 6]
    assert not wrong_options(watch)
    watch.headers = [5, 6, 5]
    assert "fall" in wrong_options(watch)


def test_a_watch_keeps_to_its_range_and_filters() -> None:
    no_puts = (WatchFilter.NOPUT,)
    assert not wrong_options(a_short_watch((4, CHANGES[4][:1]), start=4))
    assert wrong_options(a_short_watch(WHOLE[2], start=4))
    assert not wrong_options(a_short_watch(WHOLE[3], start=4, filters=no_puts))
    assert wrong_options(a_short_watch((4, CHANGES[4][:1]), start=4, filters=no_puts))


def test_a_watch_has_the_previous_values_that_it_asked_for() -> None:
    event = Event(EventType.DELETE, KeyValue(A, 0, 5), kv(A, b"t", 4))
    assert not wrong_options(a_short_watch((5, (event,)), start=5, prev_kv=True))
    assert "follows" in wrong_options(a_short_watch((5, (event,)), start=5))
    assert "follows" in wrong_options(a_short_watch(WHOLE[3], start=5, prev_kv=True))


def test_only_a_watch_behind_a_compaction_is_ended_by_it() -> None:
    behind, level = a_short_watch(start=2), a_short_watch(start=3)
    behind.compact_revision = level.compact_revision = 3
    assert not wrong_options(behind, COMPACTION)
    assert wrong_options(behind)
    assert wrong_options(level, COMPACTION)
    wants_previous = a_short_watch(start=3, prev_kv=True)
    wants_previous.compact_revision = 3
    assert not wrong_options(wants_previous, COMPACTION)


# --- revisions ----------------------------------------------------------------------------------------


def test_revisions_that_stand_still_or_ascend_are_good() -> None:
    assert not found(check_monotonic(GOOD[:8]))


def test_a_revision_that_goes_back_is_bad() -> None:
    operations = [a_read(1.0, 5), a_read(2.0, 4)]
    assert found(check_monotonic(operations))
    other_member = dataclasses.replace(operations[1], member="node1")
    assert not found(check_monotonic([operations[0], other_member]))


def test_a_member_does_not_go_behind_what_it_has_confirmed() -> None:
    operations = [a_read(1.0, 5), a_read(2.0, 4, serializable=True)]
    assert found(check_monotonic(operations))
    assert not found(check_monotonic(operations, {"node0"}))


def test_a_member_on_an_empty_disk_shows_nothing_before_it_has_caught_up() -> None:
    def shown(operations: list[Operation], *watches: WatchHistory) -> str:
        return found(
            check_caught_up(Timeline(GOOD + operations, CHANGES), watches, {"node0": 15.0})
        )

    assert not shown([a_read(20.0, 5, serializable=True)], a_short_watch(first=6))
    assert shown([a_read(20.0, 1, serializable=True)])
    assert shown([a_snapshot(20.0, 1)])
    assert shown([], a_short_watch(first=2))


# --- leases -------------------------------------------------------------------------------------------


GRANT = done(LeaseGrantRequest(5, 7), LeaseGrantResponse(header(1), 7, 5), 10.0)
RENEWAL = done(LeaseKeepAliveRequest(7), LeaseKeepAliveResponse(header(2), 7, 5), 12.0)
REVOCATION = done(LeaseRevokeRequest(7), LeaseRevokeResponse(header(3)), 13.0)
LEASED: Changes = {2: (written(A, b"1", 2, lease=7),), 3: (deleted(A, 3),)}


@pytest.mark.parametrize(
    ("operations", "seen", "is_good"),
    [
        pytest.param([GRANT], 15.1, True, id="in time"),
        pytest.param([GRANT], 14.9, False, id="early"),
        pytest.param([GRANT, RENEWAL], 17.1, True, id="after its renewal"),
        pytest.param([GRANT, RENEWAL], 16.0, False, id="in spite of its renewal"),
        pytest.param([GRANT, RENEWAL], 12.3, False, id="renewal under way, grant not over"),
        pytest.param([GRANT, RENEWAL, REVOCATION], 13.2, True, id="revoked"),
    ],
)
def test_the_end_of_a_lease(operations: list[Operation], seen: float, is_good: bool) -> None:
    assert bool(wrong_leases(operations, seen)) is not is_good


def wrong_leases(operations: list[Operation], seen: float = 99.0) -> str:
    timeline = Timeline(operations, LEASED)
    return found(check_leases(timeline, origins_of(timeline), {3: seen}))


def time_left(ttl: int, at: float, *keys: bytes, lease: int = 7, granted: int = 5) -> Operation:
    response = LeaseTimeToLiveResponse(header(2), lease, ttl, granted, keys)
    return done(LeaseTimeToLiveRequest(lease, bool(keys)), response, at, took=0.1)


def a_renewal(ttl: int, at: float) -> Operation:
    return done(LeaseKeepAliveRequest(7), LeaseKeepAliveResponse(header(2), 7, ttl), at)


def a_list(at: float, *leases: int) -> Operation:
    return done(LeaseLeasesRequest(), LeaseLeasesResponse(header(1), leases), at)


@pytest.mark.parametrize(
    ("good", "bad"),
    [
        pytest.param(time_left(-1, 14.0), time_left(-1, 11.0), id="said to be gone"),
        pytest.param(time_left(3, 11.0), time_left(3, 14.0), id="time left after its revocation"),
        pytest.param(time_left(3, 11.0, A), time_left(3, 11.0, B), id="keys of another"),
        pytest.param(a_renewal(0, 14.0), a_renewal(0, 11.0), id="not renewed"),
        pytest.param(a_renewal(5, 11.0), a_renewal(5, 14.0), id="renewed after its revocation"),
        pytest.param(a_list(11.0, 7), a_list(11.0), id="not listed"),
        pytest.param(a_list(14.0), a_list(14.0, 7), id="still listed"),
        pytest.param(
            refused(PutRequest(B, lease=7), LeaseNotFound, 14.0),
            refused(PutRequest(B, lease=7), LeaseNotFound, 11.0),
            id="not found",
        ),
        pytest.param(
            refused(LeaseGrantRequest(5, 7), LeaseExist, 11.0),
            refused(LeaseGrantRequest(5, 8), LeaseExist, 11.0),
            id="exists",
        ),
    ],
)
def test_answers_about_a_lease(good: Operation, bad: Operation) -> None:
    assert not wrong_leases([GRANT, REVOCATION, good])
    assert wrong_leases([GRANT, REVOCATION, bad])


def test_a_list_of_leases_has_those_of_the_keys_at_its_revision() -> None:
    def at_revision_2(*leases: int) -> list[Operation]:
        return [done(LeaseLeasesRequest(), LeaseLeasesResponse(header(2), leases), 1.0)]

    assert not wrong_answers(at_revision_2(7), LEASED)
    assert wrong_answers(at_revision_2(), LEASED)


def test_only_a_long_list_may_lack_a_lease_that_ended_while_it_was_read() -> None:
    def read_at_2(count: int, *, until: float) -> list[Operation]:
        response = LeaseLeasesResponse(header(2), tuple(range(100, 100 + count)))
        listing = done(LeaseLeasesRequest(), response, 1.0, took=until - 1.0)
        return [listing, a_read(12.0, 2, *[each.kv for each in LEASED[2]]), REVOCATION]

    assert not wrong_answers(read_at_2(1000, until=14.0), LEASED)
    assert wrong_answers(read_at_2(999, until=14.0), LEASED)
    assert wrong_answers(read_at_2(1000, until=11.0), LEASED)


@pytest.mark.parametrize(
    ("seconds_left", "others", "is_good"),
    [
        pytest.param((2, 2, 2), [], True, id="both run out"),
        pytest.param((2, 7, 2), [], False, id="the server renews"),
        pytest.param((2, 8, 8), [], True, id="a new leader extends both"),
        pytest.param((-1, 8, -1), [], True, id="the younger one expired before that"),
        pytest.param(
            (2, 7, 2), [lost(LeaseKeepAliveRequest(7), 3.0)], True, id="the client renews"
        ),
    ],
)
def test_who_renews_a_lease(seconds_left: tuple, others: list[Operation], is_good: bool) -> None:
    grants = [
        done(LeaseGrantRequest(8, lease), LeaseGrantResponse(header(1), lease, 8), lease - 7.0)
        for lease in (7, 8)
    ]
    questions = [
        time_left(ttl, 10.0 + number / 5, lease=lease, granted=8)
        for number, (lease, ttl) in enumerate(zip((8, 7, 8), seconds_left, strict=True))
    ]
    assert bool(wrong_leases(grants + others + questions)) is not is_good


def test_a_lease_that_stays_is_bad() -> None:
    assert found(check_all_gone((7,), 20.0))
    assert not found(check_all_gone((), 20.0))


# --- members, processes, logs -------------------------------------------------------------------------


def a_status(leader: int, term: int) -> Operation:
    return done(
        cluster.StatusRequest(), cluster.StatusResponse(header(1), "", 0, leader, 0, term, 0), 1.0
    )


def a_member_list(*ids: int) -> Operation:
    members = tuple(cluster.Member(each) for each in ids)
    return done(cluster.MemberListRequest(), cluster.MemberListResponse(header(1), members), 1.0)


def a_hash(value: int, compacted: int) -> Operation:
    return done(
        cluster.HashKVRequest(5), cluster.HashKVResponse(header(5), value, compacted, 5), 1.0
    )


def an_alarm(alarm: cluster.AlarmType) -> Operation:
    alarms = (cluster.AlarmMember(1, alarm),)
    return done(cluster.AlarmRequest(), cluster.AlarmResponse(header(1), alarms), 1.0)


@pytest.mark.parametrize(
    ("good", "bad"),
    [
        pytest.param(a_status(2, 3), a_status(2, 2), id="two leaders in a term"),
        pytest.param(a_status(0, 2), a_status(9, 3), id="the leader is no member"),
        pytest.param(a_member_list(1, 2), a_member_list(1), id="a member is missing"),
        pytest.param(a_hash(2, 3), a_hash(2, 0), id="another hash"),
        pytest.param(
            an_alarm(cluster.AlarmType.NOSPACE), an_alarm(cluster.AlarmType.CORRUPT), id="alarm"
        ),
    ],
)
def test_what_members_say_of_the_cluster(good: Operation, bad: Operation) -> None:
    earlier = [a_status(1, 2), a_hash(1, 0)]
    assert not found(check_cluster_facts([*earlier, good], (1, 2)))
    assert found(check_cluster_facts([*earlier, bad], (1, 2)))


def test_members_with_different_hashes_or_none_are_bad() -> None:
    assert not found(check_hashes({"node0": 1, "node1": 1}, 9))
    assert "differ" in found(check_hashes({"node0": 1, "node1": 2}, 9))
    assert "no hash" in found(check_hashes({"node0": 1, "node1": None}, 9))


@pytest.mark.parametrize(
    ("after", "is_good"),
    [
        ({"raft-0": Footprint(30, 50_000_000)}, True),
        ({"raft-0": Footprint(300, 50_000_000)}, False),
        ({"raft-0": Footprint(30, 500_000_000)}, False),
        ({}, False),
    ],
)
def test_what_an_actor_occupies(after: dict[str, Footprint], is_good: bool) -> None:
    before = {"raft-0": Footprint(28, 40_000_000)}
    assert bool(found(check_footprints("node0", before, after))) is not is_good


@pytest.mark.parametrize(
    ("actor", "peers", "fds", "is_good"),
    [
        ("wal-0", 4, 49, True),
        ("wal-0", 4, 53, False),
        ("wal-0", 2, 45, False),
        ("raft-0", 4, 45, False),
    ],
)
def test_only_the_wal_actor_may_gain_a_link_to_each_peer(actor, peers, fds, is_good) -> None:
    before, after = {actor: Footprint(33, 1)}, {actor: Footprint(fds, 1)}
    assert bool(found(check_footprints("node0", before, after, peers))) is not is_good


@pytest.mark.parametrize(
    ("line", "is_good"),
    [
        ('{"event": "ready"}', True),
        ('{"event": "put s3cr3t/1/1"}', False),
        ("zetcd.errors.InvariantViolation: entry 3 follows entry 1", False),
        ("Traceback (most recent call last):", False),
    ],
)
def test_what_a_log_says(line: str, is_good: bool) -> None:
    assert bool(found(check_log("node0", line))) is not is_good
