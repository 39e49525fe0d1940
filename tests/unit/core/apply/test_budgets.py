"""Tests for the budgets in log entries.

All members reject the same requests, and do so before making any changes. Entries without a budget are always executed.
"""

import pytest

from tests.unit.core.apply.machine import OTHER_NODE_ID, Machine
from tests.wording import mentions
from zetcd.errors import LimitReached
from zetcd.messages.auth import (
    Caller,
    RoleAddRequest,
    RoleDeleteRequest,
    UserAddRequest,
    UserGrantRoleRequest,
)
from zetcd.messages.client import ErrorBody
from zetcd.messages.kv import (
    CompactionRequest,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    TxnRequest,
)
from zetcd.messages.lease import LeaseExpireRequest, LeaseGrantRequest, LeaseRevokeRequest
from zetcd.messages.limits import Budget

UNCHANGED = Compare(CompareResult.EQUAL, CompareTarget.VALUE, b"/a/", b"v", b"/a0")
INNER = TxnRequest(compare=(UNCHANGED,) * 4)
#: Visits 3 x 3 x 4 x 20 keys.
MANY_COMPARES = TxnRequest(success=(PutRequest(b"x"), *[TxnRequest(success=(INNER,) * 3)] * 3))
#: Returns 50 x 1019 bytes.
MANY_READS = TxnRequest(success=(PutRequest(b"x"), *[RangeRequest(b"big")] * 50))
DELETION = DeleteRangeRequest(b"/a/", b"/a0")


def machine(**options):
    """Return a member with 20 live keys and 20 tombstones under /a/, plus one large value."""
    made = Machine(**options)
    made.ask(*[PutRequest(b"/a/%02d" % number, b"v") for number in range(40)])
    made.ask(DeleteRangeRequest(b"/a/10", b"/a/30"), PutRequest(b"big", bytes(1000)))
    made.ask(CompactionRequest(made.applier.state.current_revision))
    return made


@pytest.mark.parametrize("is_origin", [True, False])
@pytest.mark.parametrize("has_tombstones", [True, False])
@pytest.mark.parametrize(
    ("request_", "enough", "too_little"),
    [
        (MANY_COMPARES, Budget(keys=720), Budget(keys=719)),
        (MANY_READS, Budget(response_bytes=50_950), Budget(response_bytes=50_949)),
        (DELETION, Budget(keys=20), Budget(keys=19)),
        (PutRequest(b"big", prev_kv=True), Budget(1, 1019), Budget(1, 1018)),
    ],
)
def test_every_member_draws_the_line_at_the_same_place(
    request_, enough, too_little, has_tombstones, is_origin
):
    member = machine()
    while not has_tombstones and member.applier.is_compacting:
        member.applier.compact_step(100)
    before = member.applier.state.current_revision
    for budget, changes in ((too_little, 0), (enough, 1)):
        origin = {} if is_origin else {"node": OTHER_NODE_ID}
        output = member.apply(member.entry(request_, budgets=(budget,), **origin))
        assert output.counts.errors == 1 - changes
        assert member.applier.state.current_revision == before + changes


def test_the_refusal_names_limit_and_value_and_concerns_only_its_caller():
    refused, executed = machine().ask(
        DELETION,
        DELETION,
        callers=(Caller("small"), Caller("large")),
        caller_of=b"\0\1",
        budgets=(Budget(keys=5), Budget(keys=500)),
    )
    assert refused.number == LimitReached.number
    assert mentions(refused.detail, "20 keys", "limit", "5")
    assert executed.deleted == 20


def test_without_a_budget_too_large_a_response_is_given_up_and_the_request_executed():
    member = machine(response_bytes_max=10_000)
    given_up, following = member.ask(MANY_READS, PutRequest(b"x", prev_kv=True))
    assert isinstance(given_up, ErrorBody)
    assert "was executed" in given_up.detail
    assert following.prev_kv.version == 1


def test_the_keys_of_a_lease_count_for_its_revocation_and_not_for_its_expiry():
    member = Machine()
    for lease in (7, 8):
        puts = [PutRequest(b"%d/%d" % (lease, it), lease=lease) for it in range(1_500)]
        member.ask(LeaseGrantRequest(60, lease), *puts)
    (refused,) = member.ask(LeaseRevokeRequest(7), budgets=(Budget(keys=1_499),))
    assert (refused.number, sorted(member.lessor.leases)) == (LimitReached.number, [7, 8])
    member.ask(LeaseRevokeRequest(7), budgets=(Budget(keys=1_500),))
    assert member.output.counts.deletes == 1_500
    member.apply(member.entry(LeaseExpireRequest((8,), member.term), budgets=(Budget(keys=1),)))
    assert member.output.counts.deletes == 1_500


def test_a_lease_that_is_granted_after_a_long_deletion_counts_from_then():
    member = machine(slice_keys=4)
    member.lessor.promote(0.0, 0.0)
    first, second = member.entry(DELETION, LeaseGrantRequest(10, 7)), member.entry(PutRequest(b"y"))
    output = member.applier.apply_entries([first, second], 0.0, lambda: 100.0)
    assert member.lessor.leases[7].expiry == 110.0
    # The transaction ended right after the long-running entry.
    assert (output.counts.entries, member.applier.state.consistent_index) == (1, first.index)


def test_the_deletion_of_a_role_pauses_between_users():
    member, pauses = Machine(slice_keys=10), []
    member.ask(
        RoleAddRequest("r"), *[UserAddRequest(f"u{it}", password_hash=b"h") for it in range(99)]
    )
    member.ask(*[UserGrantRoleRequest(f"u{it}", "r") for it in range(99)])
    entry = member.entry(RoleDeleteRequest("r"))
    output = member.applier.apply_entries([entry], 0.0, lambda: pauses.append(1) or 0.0)
    # The first deletion reads all users, and then reads and writes those who have the role.
    assert (output.counts.errors, len(pauses)) == (0, (1 + 3 * 99) // 10)


def test_a_response_that_nobody_waits_for_any_more_is_not_built():
    member = machine(slice_keys=4)
    entry = member.entry(DeleteRangeRequest(b"/a/", b"/a0", prev_kv=True))
    output = member.applier.apply_entries(
        [entry], 0.0, lambda: member.applier.discard_responses() or 0.0
    )
    assert output.counts.deletes == 20
    assert b"/a/" not in bytes(output.results[0].results.bodies[0])
