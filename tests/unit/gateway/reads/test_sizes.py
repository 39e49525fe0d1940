"""Tests for size and search requests: permissions, budgets, step and page limits, and invalid requests."""

from __future__ import annotations

import pytest

from tests.unit.gateway.browsing import guarded, pages
from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import BOB
from zetcd.api.sizes import LargestChildren
from zetcd.config.sections import GatewayConfig
from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.view import View
from zetcd.errors import Compacted, FutureRev, InvalidArgument, PermissionDenied, UserEmpty
from zetcd.gateway.reads.sizes import measure_children
from zetcd.gateway.reads.turn import ReadIteration
from zetcd.messages.browse import ChildSize, SearchRequest, SizesRequest
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest
from zetcd.messages.limits import Budget, BudgetLimitSetRequest, Limit


def steps_of(stage, request):
    """Yield the steps that produce one page, running each in a separate read transaction."""
    turn = ReadIteration(GatewayConfig())
    steps = measure_children(turn, request, Meter(Budget()), [(b"\0", None)])
    while True:
        with stage.backend.read() as transaction:
            turn.view = View(transaction)
            step = next(steps)
        yield step
        if step.is_last:
            return


def test_a_user_counts_and_finds_only_the_keys_that_it_may_read():
    stage = guarded(PutRequest(b"a/1", b"new"), DeleteRangeRequest(b"a/2"))
    page = stage.do(SizesRequest(separator=b"/"))
    assert page.children == (ChildSize(b"a/", True, 1, 6, 3, 9), ChildSize(b"ab", False, 1, 2))
    assert page.total == ChildSize(b"", True, 2, 8, 3, 9)
    found = stage.do(SearchRequest(contains=b"/", deleted=True))
    assert [(each.key, each.is_deleted) for each in found.keys] == [(b"a/1", False), (b"a/2", True)]
    assert found.searched == 3
    for kind in (SizesRequest, SearchRequest):
        assert stage.refusal(kind(b"c/")) is PermissionDenied
        assert stage.refusal(kind(), BOB) is UserEmpty


def test_a_page_ends_within_the_budget_and_says_how_many_readable_keys_are_left():
    stage = guarded(BudgetLimitSetRequest(Limit("al", request_keys=2)))
    first = stage.do(SizesRequest())
    assert (first.total.keys, first.keys_left) == (2, 1)
    last = stage.do(SizesRequest(start=first.next))
    assert (last.children, last.next) == ((ChildSize(b"ab", False, 1, 2),), b"")


def test_a_search_finds_no_deletion_from_before_the_compaction():
    stage = guarded(DeleteRangeRequest(b"a/2"), DeleteRangeRequest(b"ab"))
    stage.change(CompactionRequest(stage.do(SearchRequest()).header.revision))
    assert [each.key for each in stage.do(SearchRequest(deleted=True)).keys] == [b"a/1", b"ab"]


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        (SizesRequest(separator=bytes(9)), InvalidArgument),
        (SizesRequest(larger_than=-1), InvalidArgument),
        (SizesRequest(start=b"a/1"), InvalidArgument),
        (SearchRequest(start=bytes(600)), InvalidArgument),
        (SearchRequest(contains=bytes(1_025)), InvalidArgument),
        (SearchRequest(limit=501), InvalidArgument),
        (SearchRequest(revision=2), Compacted),
        (SearchRequest(revision=99), FutureRev),
    ],
)
def test_a_wrong_request_is_refused(request_, error):
    assert guarded(CompactionRequest(4)).do(request_).number == error.number


def test_many_children_come_in_small_pages_and_later_pages_leave_out_the_small_ones():
    stage = EtcdStage()
    stage.fill(2_000)
    stage.store([PutRequest(b"k001500", bytes(50))])
    assert sum(len(page["children"]) for page in pages(stage, "sizes", {})) == 2_000
    largest, listed = LargestChildren(SizesRequest(), 2), []
    while largest.request:
        *_, last = steps_of(stage, largest.request)
        largest.add(last.response)
        listed.append(len(last.response.children))
    assert [each.key for each in largest.children] == [b"k001500", b"k000000"]
    assert (largest.child_count, listed[1:]) == (2_000, [3])


def test_a_step_reads_one_large_value_and_a_compaction_between_steps_ends_no_count():
    stage = EtcdStage()
    for _ in range(5):
        stage.store([PutRequest(b"large", bytes(300_000))])
    steps = steps_of(stage, SizesRequest())
    assert not next(steps).is_last
    stage.store([CompactionRequest(6)])
    *between, last = steps
    assert len(between) >= 3
    assert (last.response.total.keys, last.response.total.live_bytes) == (1, 300_005)


def test_a_put_is_answered_while_a_count_is_under_way():
    stage = guarded(*(PutRequest(b"a/large", bytes(300_000)) for _ in range(30)))
    count = stage.request(SizesRequest(serializable=True))
    stage.turn()
    put = stage.request(PutRequest(b"a/new"))
    stage.turn()
    stage.commit()
    stage.turn()
    assert (stage.has_answer(put), stage.has_answer(count)) == (True, False)
    stage.settle()
    assert stage.answer(count).total.old_revisions == 29
