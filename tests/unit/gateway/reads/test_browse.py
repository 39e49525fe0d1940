"""Tests for the gateway's console calls: permissions, limits, budgets, audit logging and page size."""

from __future__ import annotations

import pytest

from tests.unit.gateway.browsing import guarded, pages
from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import ALICE, BOB, Stage
from zetcd.errors import (
    Compacted,
    EmptyKey,
    FutureRev,
    InvalidArgument,
    PermissionDenied,
    RateLimited,
    Timeout,
    UserEmpty,
)
from zetcd.gateway.audit.lines import describe_request
from zetcd.gateway.reads.turn import RevisionBounds, RevisionTimes
from zetcd.messages.auth import Permission, PermissionType, RoleGrantPermissionRequest
from zetcd.messages.browse import (
    Child,
    ChildrenRequest,
    HistoryRequest,
    LeasePageRequest,
    ListedLease,
    OverviewRequest,
)
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.limits import BudgetLimitSetRequest, Limit, LimitSetRequest
from zetcd.messages.node import OverviewQuery, OverviewResult


def test_a_user_sees_only_the_names_and_leases_of_keys_that_it_may_read():
    stage = guarded()
    assert stage.do(ChildrenRequest(separator=b"/")).children == (Child(b"a/", 2), Child(b"ab"))
    assert stage.do(LeasePageRequest(keys=9)).leases == (ListedLease(7, 60, 1, keys=(b"a/1",)),)
    assert len(stage.do(HistoryRequest(b"ab")).changes) == 1
    assert stage.refusal(ChildrenRequest(b"c/")) is PermissionDenied
    assert stage.refusal(HistoryRequest(b"c/1")) is PermissionDenied
    for request in (ChildrenRequest(), HistoryRequest(b"ab"), LeasePageRequest()):
        assert stage.refusal(request, BOB) is UserEmpty


@pytest.mark.parametrize(("client", "needs_user"), [(ALICE, False), (BOB, True)])
def test_without_a_user_an_overview_has_only_the_verdict(client, needs_user):
    stage = guarded()
    request_id = stage.request(OverviewRequest(5), client)
    assert stage.turn().to_apply == [OverviewQuery(1, 5, needs_user, hides_addresses=needs_user)]
    stage.step_node(OverviewResult(1, "{}"))
    stage.turn()
    assert stage.answer(request_id, client).overview == "{}"


def test_an_overview_needs_no_leader_and_ends_if_the_supervisor_is_silent():
    stage = Stage(has_leader=False)
    stage.hello()
    request_id = stage.request(OverviewRequest())
    assert stage.turn().to_apply == [OverviewQuery(1)]
    stage.turn(8)
    assert stage.error(request_id).number == Timeout.number


@pytest.mark.parametrize("limit", [Limit("al", requests=1), Limit(prefix=b"a/", requests=1)])
@pytest.mark.parametrize("request_", [ChildrenRequest(b"a/"), HistoryRequest(b"a/1")])
def test_pages_count_towards_the_limits_of_the_user_and_of_the_prefix(limit, request_):
    stage = guarded(LimitSetRequest(limit))
    ids = [stage.request(request_) for _ in range(5)]
    stage.settle()
    stage.turn(5)
    assert stage.answer(ids[0]).header.revision
    assert stage.error(ids[-1]).number == RateLimited.number


@pytest.mark.parametrize("numbers", [{"request_keys": 2}, {"response_bytes": 80}])
def test_a_page_ends_within_the_budget_of_its_user(numbers):
    stage = guarded(BudgetLimitSetRequest(Limit("al", **numbers)))
    first = stage.do(ChildrenRequest())
    assert [each.key for each in first.children] == [b"a/1", b"a/2"]
    assert stage.do(ChildrenRequest(start=first.next)).children == (Child(b"ab"),)


def test_an_audit_line_names_the_prefix_or_the_key():
    assert describe_request(ChildrenRequest(b"a/")) == {"request": "Children", "prefix": "a/"}
    assert describe_request(HistoryRequest(b"a")) == {"request": "History", "key": "a"}


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        (ChildrenRequest(limit=501), InvalidArgument),
        (ChildrenRequest(separator=bytes(9)), InvalidArgument),
        (ChildrenRequest(revision=2), Compacted),
        (ChildrenRequest(revision=99), FutureRev),
        (HistoryRequest(b""), EmptyKey),
        (HistoryRequest(b"a", before=-1), InvalidArgument),
        (LeasePageRequest(start=2**63), InvalidArgument),
        (LeasePageRequest(keys=101), InvalidArgument),
    ],
)
def test_a_wrong_request_is_refused(request_, error):
    assert guarded(CompactionRequest(4)).do(request_).number == error.number


@pytest.mark.slow
def test_large_prefixes_are_counted_to_a_hundred_and_pages_of_deleted_keys_end_early():
    stage = EtcdStage()
    stage.fill(20_000)
    stage.store([PutRequest(b"z")])
    (page,) = pages(stage, "children", {"separator": "MA=="})
    assert page["children"] == [
        {"key": "azA=", "count": "100", "is_partial": True},
        {"key": "eg=="},
    ]
    stage.store([DeleteRangeRequest(b"k", b"l")])
    *empty, last = pages(stage, "children", {})
    assert [each.get("children") for each in empty] == [None]
    assert last["children"] == [{"key": "eg=="}]


def test_long_keys_and_many_leases_come_in_small_pages():
    stage = EtcdStage()
    stage.store(LeaseGrantRequest(60, number) for number in range(1, 601))
    stage.store(PutRequest(b"%04d" % n * 100, lease=1 + n % 3) for n in range(600))
    names = [e for page in pages(stage, "children", {"limit": 500}) for e in page["children"]]
    assert len(names) == 600
    found = pages(stage, "leasepage", {"limit": 500, "keys": 100})
    leases = [each for page in found for each in page["leases"]]
    assert [int(each["id"]) for each in leases] == list(range(1, 601))
    assert [each.get("is_partial", False) for each in leases[:4]] == [True, True, True, False]


def test_a_change_has_the_times_between_which_it_was_applied():
    stage = guarded()
    for seconds in (0, 10):
        stage.now += seconds
        stage.gateway.service.record_time()
    began = int(stage.options.wall_seconds())
    stage.change(PutRequest(b"ab", b"new"))
    stage.now += 2
    stage.gateway.service.record_time()
    new, old = stage.do(HistoryRequest(b"ab")).changes
    assert (new.earliest, new.latest, old.earliest) == (began, began + 3, 0)


def test_old_times_get_coarser_and_stay_true():
    times = RevisionTimes()
    for second in range(1, 20_000):
        times.record(second, second, has_leader=True)
    for revision in range(1, 20_000, 7):
        earliest, latest = times.between(revision)
        assert earliest <= revision <= latest
    assert times.between(19_000) == (18_999, 19_001)


def test_without_a_leader_the_earliest_time_does_not_advance():
    times = RevisionTimes()
    for second, revision, has_leader in ((1, 5, True), (9, 5, True), (90, 5, False), (99, 6, True)):
        times.record(revision, second, has_leader=has_leader)
    assert times.between(6) == (9, 100)


def test_a_time_lies_between_the_revisions_that_were_sampled_around_it():
    times = RevisionTimes()
    assert times.at(100) is None
    for second, revision in ((100, 7), (110, 7), (112, 9), (120, 9)):
        times.record(revision, second, has_leader=True)
    found = {second: times.at(second) for second in (100, 101, 110, 111, 113, 121)}
    assert found == {
        100: RevisionBounds(0, 7, 101),
        101: RevisionBounds(7, 7, 101),
        110: RevisionBounds(7, 7, 101),
        111: RevisionBounds(7, 9, 101),
        113: RevisionBounds(9, 9, 101),
        121: RevisionBounds(9, 0, 101),
    }


def test_a_member_that_was_cut_off_does_not_claim_that_nothing_changed():
    times = RevisionTimes()
    for second, revision in ((100, 7), (110, 7), (150, 7), (160, 90), (170, 90)):
        times.record(revision, second, has_leader=second != 150)
    assert times.at(140) == RevisionBounds(7, 90, 101)


LONG = b"m" * 500


@pytest.mark.parametrize(
    ("ranges", "count"),
    [
        ([], 20),
        ([(b"k120", b"k125"), (b"k140", b""), (b"z", b"\0")], 27),
        ([(b"k", b"l")], 100),
        ([(LONG + b"1", b""), (LONG + b"3", LONG + b"5")], 23),
    ],
)
def test_a_user_finds_a_lease_wherever_its_keys_are_among_the_others(ranges, count):
    keys = [b"%b%03d" % (name, number) for name in (b"0", b"k") for number in range(150)]
    keys += (
        [b"a%d" % number for number in range(20)] + [LONG + b"%d" % n for n in range(9)] + [b"z"]
    )
    grants = [
        RoleGrantPermissionRequest("ra", Permission(PermissionType.READ, *each)) for each in ranges
    ]
    stage = guarded(*grants, *(PutRequest(key, lease=9) for key in keys))
    (lease,) = stage.do(LeasePageRequest(start=9, keys=1)).leases
    assert (lease.id, lease.keys, lease.count, lease.is_partial) == (
        9,
        (b"a0",),
        count,
        count == 100,
    )
