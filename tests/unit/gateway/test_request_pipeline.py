"""Tests for handling proposals, reads and leader requests, including across restarts and leader changes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.unit.gateway.stage import ALICE, BOB, NODE, TERM, Stage, options_of
from zetcd.errors import (
    Compacted,
    DuplicateKey,
    EmptyKey,
    FutureRev,
    InvalidArgument,
    KeyNotFound,
    LeaderChanged,
    LeaseNotFound,
    LeaseProvided,
    LeaseTTLTooLarge,
    NoLeader,
    NoSpace,
    RequestTooManyRequests,
    RetryClass,
    Timeout,
    TimeoutDueToLeaderFail,
    TimeoutWaitAppliedIndex,
    TooManyOps,
    UnknownOutcome,
    ValueProvided,
    ZetcdError,
)
from zetcd.gateway.writes import batching
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody
from zetcd.messages.cluster import (
    AlarmAction,
    AlarmRequest,
    AlarmType,
    HashKVRequest,
    HashKVResponse,
)
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import (
    CompactionRequest,
    CompactionResponse,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    PutTTLRequest,
    PutTTLResponse,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    LeaseLeasesRequest,
    LeaseLeasesResponse,
    LeaseRevokeRequest,
    LeaseRevokeResponse,
    LeaseTimeToLiveRequest,
)
from zetcd.messages.node import (
    ActorRole,
    LeaderInfo,
    ProposalBatch,
    Propose,
    ProposeRefused,
    ReadIndex,
    ReadIndexResult,
    Role,
)
from zetcd.messages.raft import EntryType, LogEntry

OTHER = NODE + 1


def put(stage: Stage, key: bytes, value: bytes = b"") -> None:
    assert isinstance(stage.do(PutRequest(key, value)), PutResponse)


# --- validation -----------------------------------------------------------------------------------

_LONG = tuple(RangeRequest(b"a") for _ in range(129))


@pytest.mark.parametrize(
    ("request_", "kind"),
    [
        (PutRequest(b""), EmptyKey),
        (PutRequest(b"a", b"v", ignore_value=True), ValueProvided),
        (PutRequest(b"a", lease=1, ignore_lease=True), LeaseProvided),
        (PutRequest(b"a", lease=2**64 - 1), InvalidArgument),
        (RangeRequest(b""), EmptyKey),
        (DeleteRangeRequest(b""), EmptyKey),
        (TxnRequest((), _LONG), TooManyOps),
        (TxnRequest((), (PutRequest(b"a"), PutRequest(b"a"))), DuplicateKey),
        (TxnRequest((), (PutRequest(b""),)), EmptyKey),
        (TxnRequest((Compare(CompareResult.EQUAL, CompareTarget.MOD, b""),)), EmptyKey),
        (
            TxnRequest((Compare(CompareResult.EQUAL, CompareTarget.VALUE, b"a", 1),)),
            InvalidArgument,
        ),
        (PutTTLRequest(b"", b"", 9), EmptyKey),
        (PutTTLRequest(b"a", b"v", 9, ignore_value=True), ValueProvided),
        (PutTTLRequest(b"a", b"", 0), InvalidArgument),
        (PutTTLRequest(b"a", b"", 9_000_000_001), LeaseTTLTooLarge),
        (PutTTLRequest(b"a", b"", 9, id=2**63), InvalidArgument),
        (LeaseGrantRequest(9_000_000_001), LeaseTTLTooLarge),
        (LeaseGrantRequest(1, 2**63), InvalidArgument),
        (LeaseRevokeRequest(2**63), InvalidArgument),
        (LeaseKeepAliveRequest(2**63), InvalidArgument),
        (LeaseTimeToLiveRequest(2**63), InvalidArgument),
        (CompactionRequest(2**63), InvalidArgument),
        (HashKVRequest(2**63), InvalidArgument),
        (RangeRequest(b"a", b"b", limit=2**63), InvalidArgument),
        (RangeRequest(b"a", revision=2**64 - 1), InvalidArgument),
        (TxnRequest((), (PutRequest(b"a"), RangeRequest(b"a", limit=2**63))), InvalidArgument),
        (AlarmRequest(AlarmAction.ACTIVATE, -1, AlarmType.NOSPACE), InvalidArgument),
        (AlarmRequest(AlarmAction.DEACTIVATE, -(2**63), AlarmType.NOSPACE), InvalidArgument),
    ],
)
def test_what_no_store_could_accept_is_refused_before_it_costs_anything(
    stage: Stage, request_: Message, kind: type[ZetcdError]
) -> None:
    request_id = stage.request(request_)
    stage.turn()
    error = stage.error(request_id)
    assert (error.number, error.code, error.text) == (kind.number, kind.code, kind.text)
    assert not stage.to_raft


@pytest.mark.parametrize(
    ("request_", "kind"),
    [
        (RangeRequest(b"a", revision=99), FutureRev),
        (RangeRequest(b"a", b"z", revision=99), FutureRev),
        (RangeRequest(b"a", revision=1), Compacted),
        (TxnRequest((), (RangeRequest(b"a", revision=99),)), FutureRev),
        (PutRequest(b"missing", ignore_value=True), KeyNotFound),
        (PutRequest(b"a", lease=404), LeaseNotFound),
        (LeaseRevokeRequest(404), LeaseNotFound),
        (CompactionRequest(99), FutureRev),
        (CompactionRequest(-1), Compacted),
        (HashKVRequest(99), FutureRev),
        (HashKVRequest(1), Compacted),
    ],
)
def test_what_the_store_refuses_has_etcds_code_and_text(
    stage: Stage, request_: Message, kind: type[ZetcdError]
) -> None:
    put(stage, b"a")
    put(stage, b"a")
    assert isinstance(stage.do(CompactionRequest(2)), CompactionResponse)
    error = stage.do(request_)
    assert isinstance(error, ErrorBody)
    assert (error.number, error.code, error.text) == (kind.number, kind.code, kind.text)


def test_negative_limits_and_revisions_mean_what_they_mean_in_etcd(stage: Stage) -> None:
    put(stage, b"a")
    put(stage, b"b")
    answer = stage.do(RangeRequest(b"a", b"z", limit=-5, revision=-7))
    assert isinstance(answer, RangeResponse)
    assert (answer.count, len(answer.kvs), answer.more) == (2, 2, False)


# --- mutations ------------------------------------------------------------------------------------


def test_mutations_of_a_turn_share_a_proposal(stage: Stage) -> None:
    first = stage.request(PutRequest(b"a", b"1"), ALICE)
    second = stage.request(DeleteRangeRequest(b"a"), BOB)
    third = stage.request(PutRequest(b"a", lease=404), ALICE)
    stage.turn()
    proposals = stage.proposals()
    assert len(proposals) == 1
    stage.commit(*proposals)
    stage.turn()
    assert isinstance(stage.answer(first, ALICE), PutResponse)
    assert stage.answer(second, BOB) == DeleteRangeResponse(ResponseHeader(3, TERM), 1)
    assert stage.error(third, ALICE).number == LeaseNotFound.number


def test_with_enough_proposals_on_their_way_requests_wait_and_batches_grow() -> None:
    stage = Stage(options_of(batches_inflight_max=2))
    stage.hello()
    ids = []
    for _ in range(5):
        ids.append(stage.request(PutRequest(b"a")))
        stage.turn()
    first, second = stage.proposals()
    stage.commit(first)
    stage.turn()
    [third] = stage.proposals()
    stage.commit(second, third)
    stage.turn()
    assert all(isinstance(stage.answer(each), PutResponse) for each in ids)


def test_batches_are_limited_in_requests_and_bytes() -> None:
    stage = Stage(options_of(batch_requests_max=3, batch_bytes_max=4096, batches_inflight_max=100))
    stage.hello()
    for _ in range(7):
        stage.request(PutRequest(b"a"))
    stage.turn()
    assert len(stage.proposals()) == 3
    for _ in range(4):
        stage.request(PutRequest(b"a", bytes(3000)))
    stage.request(PutRequest(b"a", bytes(9000)))
    stage.turn()
    assert len(stage.proposals()) == 5


@pytest.mark.interpreted
def test_the_queue_is_limited_in_bytes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(batching, "QUEUE_BYTES_MAX", 1000)
    stage = Stage(options_of(batches_inflight_max=1))
    stage.hello()
    stage.request(PutRequest(b"a"))
    stage.turn()
    stage.request(PutRequest(b"a", bytes(2000)))
    refused = stage.request(PutRequest(b"b", bytes(2000)))
    stage.request(PutRequest(b"small"))
    stage.turn()
    assert stage.gateway.facts()["queued"] == 2
    error = stage.error(refused)
    assert (error.number, error.retry) == (RequestTooManyRequests.number, RetryClass.SAFE)


def test_no_leader_is_passed_on_as_safe_to_repeat(stage: Stage) -> None:
    request_id = stage.request(PutRequest(b"a"))
    stage.turn()
    [proposal] = stage.proposals()
    stage.step_node(ProposeRefused(proposal.batch_id, NoLeader.number))
    stage.turn()
    error = stage.error(request_id)
    assert (error.number, error.retry) == (NoLeader.number, RetryClass.SAFE)


def test_a_proposed_mutation_without_result_times_out_as_ambiguous(stage: Stage) -> None:
    request_id = stage.request(PutRequest(b"a"))
    stage.turn()
    stage.turn(6.9)
    assert not stage.has_answer(request_id)
    stage.turn(0.2)
    error = stage.error(request_id)
    assert (error.number, error.text) == (Timeout.number, "etcdserver: request timed out")
    assert error.retry == RetryClass.AMBIGUOUS
    # A result that arrives after the timeout is discarded.
    stage.commit()
    stage.turn()
    assert not stage.has_answer(request_id)


@pytest.mark.parametrize("has_new_leader", [False, True])
def test_a_physical_compaction_has_time_while_it_works_and_holds_up_no_write(
    has_new_leader: bool,
) -> None:
    stage = Stage(options_of(batches_inflight_max=1))
    stage.hello()
    for _ in range(2):
        stage.do(PutRequest(b"a"))
    compaction = stage.request(CompactionRequest(3, physical=True))
    stage.turn()
    (proposal,) = stage.proposals()
    stage.index += 1
    entry = LogEntry(EntryType.NORMAL, TERM, stage.index, proposal.data)
    (held,) = stage.applier.apply_entries([entry], stage.now).results
    if has_new_leader:
        stage.step_node(LeaderInfo(TERM + 1, OTHER, Role.FOLLOWER))
        stage.settle()
    stage.turn(30.0)
    assert not stage.has_answer(compaction)
    assert isinstance(stage.do(PutRequest(b"b")), PutResponse)
    assert stage.applier.compact_step(100).is_finished
    stage.step_node(held.results)
    stage.turn()
    assert isinstance(stage.answer(compaction), CompactionResponse)


def test_a_physical_compaction_shares_no_batch_and_holds_no_slot() -> None:
    stage = Stage(options_of(batches_inflight_max=2))
    stage.hello()
    for request in (PutRequest(b"a"), CompactionRequest(1, physical=True), PutRequest(b"b")):
        stage.request(request)
    stage.turn()
    batches = [decoder_of(ProposalBatch).decode(each.data) for each in stage.proposals()]
    kinds = [[type(request) for request in each.requests] for each in batches]
    assert kinds == [[PutRequest], [CompactionRequest], [PutRequest]]


def test_a_physical_compaction_that_is_not_applied_times_out(stage: Stage) -> None:
    compaction = stage.request(CompactionRequest(1, physical=True))
    stage.turn()
    stage.turn(7.1)
    assert stage.error(compaction).number == Timeout.number


def test_the_clients_deadline_counts_if_it_is_earlier(stage: Stage) -> None:
    soon = stage.request(PutRequest(b"a"), deadline_ms=100)
    late = stage.request(PutRequest(b"a"), deadline_ms=1_000_000)
    stage.turn()
    assert stage.gateway.wake_at() <= stage.now + 0.1
    stage.turn(0.1)
    assert stage.error(soon).number == Timeout.number
    assert not stage.has_answer(late)


def test_a_mutation_that_was_never_proposed_times_out_as_safe() -> None:
    stage = Stage(options_of(batches_inflight_max=1))
    stage.hello()
    stage.request(PutRequest(b"a"))
    stage.turn()
    waiting = stage.request(PutRequest(b"b"), deadline_ms=100)
    stage.turn(0.2)
    assert stage.error(waiting).retry == RetryClass.SAFE
    stage.settle()
    assert stage.applier.state.current_revision == 2


def test_after_the_leader_was_lost_the_timeout_says_so(stage: Stage) -> None:
    request_id = stage.request(PutRequest(b"a"), deadline_ms=500)
    stage.turn(0.1)
    stage.step_node(LeaderInfo(TERM, 0, Role.FOLLOWER))
    stage.turn(0.5)
    error = stage.error(request_id)
    assert error.text == TimeoutDueToLeaderFail.text
    assert error.retry == RetryClass.AMBIGUOUS


def test_what_a_new_leader_does_not_have_is_given_up_once_its_log_is_applied(stage: Stage) -> None:
    lost = stage.request(PutRequest(b"a"))
    stage.turn()
    [lost_proposal] = stage.proposals()
    kept = stage.request(PutRequest(b"b"))
    stage.turn()
    [kept_proposal] = stage.proposals()
    stage.turn(stage.options.election_timeout_seconds)
    stage.step_node(LeaderInfo(TERM + 1, OTHER, Role.FOLLOWER))
    stage.turn()
    stage.confirm_reads()
    stage.turn()
    # The gateway knows that no more results are coming only when the apply actor confirms it, because the confirmation
    # follows the results on the same pipe.
    assert stage.to_apply
    stage.commit(kept_proposal)
    stage.reach()
    stage.turn()
    assert isinstance(stage.answer(kept), PutResponse)
    error = stage.error(lost)
    assert error.text == TimeoutDueToLeaderFail.text
    assert error.retry == RetryClass.AMBIGUOUS
    assert lost_proposal.batch_id != kept_proposal.batch_id


def test_what_a_former_leader_may_still_relay_has_one_election_timeout(stage: Stage) -> None:
    lost = stage.request(PutRequest(b"a"))
    stage.turn()
    late = stage.request(PutRequest(b"b"))
    stage.turn()
    _, relayed = stage.proposals()
    stage.step_node(LeaderInfo(TERM + 1, OTHER, Role.FOLLOWER))
    stage.turn()
    stage.confirm_reads()
    stage.turn()
    stage.reach()
    stage.turn(0.9)
    stage.commit(relayed)
    stage.turn(0.1)
    assert isinstance(stage.answer(late), PutResponse)
    error = stage.error(lost)
    assert (error.text, error.retry) == (TimeoutDueToLeaderFail.text, RetryClass.AMBIGUOUS)
    assert not stage.proposals()


def test_proposals_lost_with_an_old_leader_do_not_hold_up_new_ones() -> None:
    stage = Stage(options_of(batches_inflight_max=1))
    stage.hello()
    lost = stage.request(PutRequest(b"a"))
    stage.turn()
    stage.proposals()
    stage.begin_term(TERM + 1)
    fresh = stage.request(PutRequest(b"b"))
    for _ in range(2):
        stage.turn()
        stage.commit()
    stage.turn()
    assert isinstance(stage.answer(lost), PutResponse)
    assert isinstance(stage.answer(fresh), PutResponse)


@pytest.mark.parametrize("neighbour", ["raft", "apply"])
def test_a_restart_of_raft_or_apply_leaves_the_outcome_unknown(
    stage: Stage, neighbour: str
) -> None:
    proposed = stage.request(PutRequest(b"a"))
    stage.turn()
    stage.proposals()
    waiting = stage.request(PutRequest(b"b"))
    if neighbour == "raft":
        stage.restart(ActorRole.RAFT)
    else:
        stage.restart(ActorRole.APPLY)
    stage.turn()
    error = stage.error(proposed)
    assert error.number == UnknownOutcome.number
    assert (error.text, error.retry) == (Timeout.text, RetryClass.AMBIGUOUS)
    stage.settle()
    assert isinstance(stage.answer(waiting), PutResponse)


# --- reads ----------------------------------------------------------------------------------------


def test_reads_of_a_turn_share_a_round_and_later_ones_wait_for_the_next(stage: Stage) -> None:
    put(stage, b"a", b"1")
    early = [stage.request(RangeRequest(b"a")), stage.request(RangeRequest(b"a", b"\0"))]
    stage.turn()
    late = stage.request(RangeRequest(b"a"))
    stage.turn()
    rounds = stage.taken(ReadIndex)
    assert len(rounds) == 1
    stage.step_node(ReadIndexResult(rounds[0].request_id, stage.index))  # type: ignore[attr-defined]
    stage.turn()
    assert all(isinstance(stage.answer(each), RangeResponse) for each in early)
    assert not stage.has_answer(late)
    assert stage.confirm_reads() == 1
    stage.turn()
    assert isinstance(stage.answer(late), RangeResponse)


def test_a_write_and_a_read_that_follow_answers_leave_at_once(stage: Stage) -> None:
    for _ in range(2):
        stage.request(RangeRequest(b"a"))
    stage.turn()
    stage.confirm_reads()
    stage.turn()
    stage.request_and_turn(PutRequest(b"a"))
    assert [type(each) for each in stage.to_raft] == [Propose]
    stage.request_and_turn(RangeRequest(b"a"))
    assert [type(each) for each in stage.to_raft] == [Propose, ReadIndex]


def test_a_read_waits_until_its_index_is_applied(stage: Stage) -> None:
    put(stage, b"a", b"old")
    stage.request(PutRequest(b"a", b"new"))
    stage.turn()
    [proposal] = stage.proposals()
    read = stage.request(RangeRequest(b"a"))
    stage.turn()
    [question] = stage.taken(ReadIndex)
    stage.step_node(ReadIndexResult(question.request_id, stage.index + 1))  # type: ignore[attr-defined]
    stage.turn()
    assert [wait.index for wait in stage.to_apply] == [stage.index + 1]
    assert not stage.has_answer(read)
    stage.turn()
    assert len(stage.to_apply) == 1
    stage.commit(proposal)
    stage.reach()
    stage.turn()
    answer = stage.answer(read)
    assert isinstance(answer, RangeResponse)
    assert answer.kvs[0].value == b"new"


def test_a_new_apply_is_asked_again(stage: Stage) -> None:
    read = stage.request(RangeRequest(b"a"))
    stage.turn()
    [question] = stage.taken(ReadIndex)
    stage.step_node(ReadIndexResult(question.request_id, 5))  # type: ignore[attr-defined]
    stage.turn()
    stage.to_apply.clear()
    stage.restart(ActorRole.APPLY)
    stage.turn()
    assert [wait.index for wait in stage.to_apply] == [5]
    stage.advance_to(5)
    stage.reach()
    stage.turn()
    assert isinstance(stage.answer(read), RangeResponse)


def test_a_read_that_waits_for_apply_too_long_says_so(stage: Stage) -> None:
    read = stage.request(RangeRequest(b"a"), deadline_ms=100)
    stage.turn()
    [question] = stage.taken(ReadIndex)
    stage.step_node(ReadIndexResult(question.request_id, 5))  # type: ignore[attr-defined]
    stage.turn()
    stage.turn(0.2)
    error = stage.error(read)
    assert (error.text, error.retry) == (TimeoutWaitAppliedIndex.text, RetryClass.SAFE)


def test_a_round_without_answer_is_asked_again_under_a_new_id(stage: Stage) -> None:
    read = stage.request(RangeRequest(b"a"))
    stage.turn()
    stage.turn(0.4)
    stage.turn(0.2)
    first, second = stage.taken(ReadIndex)
    assert isinstance(first, ReadIndex)
    assert isinstance(second, ReadIndex)
    assert first.request_id != second.request_id
    # Both read index requests were sent after the read arrived, so either response is valid.
    stage.step_node(ReadIndexResult(first.request_id, 0))
    stage.turn()
    assert isinstance(stage.answer(read), RangeResponse)
    # A response for a finished read round does not complete the next round.
    other = stage.request(RangeRequest(b"a"))
    stage.turn()
    stage.step_node(ReadIndexResult(second.request_id, 0))
    stage.turn()
    assert not stage.has_answer(other)


@pytest.mark.parametrize("error", [NoLeader.number, LeaderChanged.number])
def test_a_refused_round_is_asked_again_until_the_deadline(stage: Stage, error: int) -> None:
    read = stage.request(RangeRequest(b"a"), deadline_ms=300)
    for _ in range(5):
        stage.turn(0.05)
        assert stage.confirm_reads(error) == 1
    assert not stage.has_answer(read)
    stage.turn(0.1)
    failure = stage.error(read)
    assert (failure.number, failure.retry) == (Timeout.number, RetryClass.SAFE)


@pytest.mark.parametrize("event", ["raft restarts", "a leader appears"])
def test_a_round_is_asked_again_at_once(stage: Stage, event: str) -> None:
    stage.request(RangeRequest(b"a"))
    stage.turn()
    stage.taken(ReadIndex)
    if event == "raft restarts":
        stage.restart(ActorRole.RAFT)
    else:
        stage.step_node(LeaderInfo(TERM + 1, OTHER, Role.FOLLOWER))
    stage.turn()
    assert len(stage.taken(ReadIndex)) == 1


def test_serializable_reads_need_no_leader() -> None:
    stage = Stage(has_leader=False)
    stage.hello()
    read = stage.request(RangeRequest(b"a", serializable=True))
    txn = stage.request(TxnRequest((), (RangeRequest(b"a", serializable=True),)))
    stage.turn()
    assert isinstance(stage.answer(read), RangeResponse)
    assert isinstance(stage.answer(txn), TxnResponse)
    assert not stage.to_raft


def test_a_serializable_read_of_a_revision_not_heard_of_yet_asks_the_leader(stage: Stage) -> None:
    """Another member has already returned the revision, but this member is lagging slightly."""
    before = stage.do(PutRequest(b"b", b"0"))
    assert isinstance(before, PutResponse)
    revision = before.header.revision + 1
    request = RangeRequest(b"a", revision=revision, serializable=True)
    read, txn = stage.request(request), stage.request(TxnRequest((), (request,)))
    stage.turn()
    assert not stage.has_answer(read)
    assert not stage.has_answer(txn)
    stage.do(PutRequest(b"a", b"1"))
    answer = stage.answer(read)
    assert isinstance(answer, RangeResponse)
    assert [each.value for each in answer.kvs] == [b"1"]
    assert isinstance(stage.answer(txn), TxnResponse)
    # If the leader does not have the revision either, it really is a future revision.
    future = stage.request(RangeRequest(b"a", revision=revision + 1, serializable=True))
    stage.settle()
    assert stage.error(future).number == FutureRev.number


def test_without_a_leader_nobody_can_say_that_a_revision_lies_in_the_future() -> None:
    stage = Stage(has_leader=False)
    stage.hello()
    error = stage.error(stage.request_and_turn(RangeRequest(b"a", revision=9, serializable=True)))
    assert error.retry == RetryClass.SAFE
    assert FutureRev.text in error.detail


def test_a_read_only_transaction_is_not_proposed(stage: Stage) -> None:
    txn = stage.request(TxnRequest((), (RangeRequest(b"a"),), (RangeRequest(b"b"),)))
    stage.turn()
    assert not stage.proposals()
    assert stage.confirm_reads() == 1
    stage.turn()
    assert isinstance(stage.answer(txn), TxnResponse)


def test_without_a_store_reads_wait(stage: Stage) -> None:
    stage.gateway.service.set_backend(None)
    read = stage.request(RangeRequest(b"a", serializable=True))
    stage.turn()
    assert not stage.has_answer(read)
    stage.gateway.service.set_backend(stage.backend)
    stage.turn()
    assert isinstance(stage.answer(read), RangeResponse)


def test_leases_are_listed_by_granted_ttl(stage: Stage) -> None:
    for lease_id, ttl in ((1, 90), (2, 30), (3, 60), (4, 30)):
        stage.do(LeaseGrantRequest(ttl, lease_id))
    answer = stage.do(LeaseLeasesRequest())
    assert isinstance(answer, LeaseLeasesResponse)
    assert answer.leases == (2, 4, 3, 1)
    assert isinstance(stage.do(LeaseRevokeRequest(2)), LeaseRevokeResponse)


def test_a_short_ttl_is_raised_before_it_is_proposed(stage: Stage) -> None:
    """Raising the TTL first ensures that members with different election timeouts store the same lease."""
    generous = Stage(replace(stage.options, lease_ttl_seconds_min=40))
    generous.hello()
    answer = generous.do(LeaseGrantRequest(3, 5))
    assert isinstance(answer, LeaseGrantResponse)
    assert (answer.id, answer.ttl) == (5, 40)
    longer = generous.do(LeaseGrantRequest(41, 6))
    assert isinstance(longer, LeaseGrantResponse)
    assert longer.ttl == 41


def test_a_put_with_a_time_to_live_gets_a_lease(stage: Stage) -> None:
    generous = Stage(replace(stage.options, lease_ttl_seconds_min=40))
    generous.hello()
    answers = [generous.do(PutTTLRequest(b"%d" % n, b"", 3)) for n in range(2)]
    ids = [each.id for each in answers if isinstance(each, PutTTLResponse) and each.ttl == 40]
    assert len(set(ids) - {0}) == 2


def test_a_full_store_takes_no_put_with_a_time_to_live(stage: Stage) -> None:
    full = Stage(replace(stage.options, quota_bytes=1))
    full.hello()
    answer = full.do(PutTTLRequest(b"a", b"", 3))
    assert isinstance(answer, ErrorBody)
    assert answer.number == NoSpace.number


def test_hash_kv_is_that_of_the_store(stage: Stage) -> None:
    put(stage, b"a", b"1")
    first = stage.do(HashKVRequest())
    put(stage, b"a", b"2")
    again, later = stage.do(HashKVRequest(2)), stage.do(HashKVRequest())
    assert isinstance(first, HashKVResponse)
    assert isinstance(again, HashKVResponse)
    assert isinstance(later, HashKVResponse)
    assert (first.hash, first.hash_revision) == (again.hash, again.hash_revision)
    assert later.hash != first.hash
