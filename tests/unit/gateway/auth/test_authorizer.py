"""Tests for authorization in the gateway, especially that a lagging gateway never wrongly denies access."""

from __future__ import annotations

import pytest

from tests.unit.gateway.auth.guarded_stage import (
    ENABLE,
    GRANT,
    KEY,
    SCENE,
    GuardedStage,
)
from tests.unit.gateway.stage import ALICE, BOB, TERM
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.apply.batch_execution import caller_at
from zetcd.errors import (
    InvalidAuthToken,
    PermissionDenied,
    Unhealthy,
    UserEmpty,
)
from zetcd.messages.auth import (
    AuthDisableRequest,
    AuthEnableRequest,
    AuthEnableResponse,
    AuthenticateRequest,
    Permission,
    PermissionType,
    RoleAddRequest,
    RoleGetRequest,
    RoleGetResponse,
    RoleListRequest,
    RoleListResponse,
    RoleRevokePermissionRequest,
    UserAddRequest,
    UserChangePasswordRequest,
    UserGrantRoleRequest,
    UserListRequest,
)
from zetcd.messages.client import ClientHello, FrameType, pack_frame
from zetcd.messages.cluster import MemberRemoveRequest, StatusRequest
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import (
    DeleteRangeRequest,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
    TxnRequest,
)
from zetcd.messages.lease import LeaseKeepAliveRequest, LeaseLeasesRequest
from zetcd.messages.node import (
    ChangeMember,
    LeaderInfo,
    PasswordHashed,
    ProposalBatch,
    Role,
    WatchDelivery,
    WatchForward,
)
from zetcd.messages.watch import WatchCreateRequest, WatchResponse


def test_a_user_does_what_he_may_and_nobody_does_nothing() -> None:
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    assert isinstance(stage.do(PutRequest(b"a", b"1")), PutResponse)
    assert isinstance(stage.do(RangeRequest(b"a")), RangeResponse)
    for request in (
        PutRequest(b"c"),
        DeleteRangeRequest(b"c"),
        RangeRequest(b"c"),
        TxnRequest((), (RangeRequest(b"c"),)),
    ):
        assert stage.refusal(request) is PermissionDenied
    for nobodys in (
        PutRequest(b"a"),
        RangeRequest(b"a", serializable=True),
        TxnRequest(),
        LeaseKeepAliveRequest(1),
        LeaseLeasesRequest(),
        StatusRequest(),
        UserListRequest(),
    ):
        assert stage.refusal(nobodys, BOB) is UserEmpty


def test_a_grant_that_is_committed_counts_where_it_is_not_applied_yet() -> None:
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    request_id = stage.request(MemberRemoveRequest(7))
    stage.turn()
    assert not stage.has_answer(request_id)
    # The read index that is used to recheck the denial covers this change.
    stage.change(UserGrantRoleRequest("al", "root"))
    stage.confirm_reads()
    stage.turn()
    stage.reach()
    stage.turn()
    assert not stage.has_answer(request_id)
    assert len(stage.taken(ChangeMember)) == 1


@pytest.mark.parametrize("is_granted", [False, True])
def test_a_write_reaches_the_log_only_with_a_right_that_is_committed(is_granted: bool) -> None:
    stage = GuardedStage(*SCENE, ENABLE)
    request_id = stage.request(PutRequest(b"a"))
    stage.turn()
    assert not stage.proposals()
    assert not stage.has_answer(request_id)
    if is_granted:
        stage.change(GRANT)
    stage.settle()
    assert stage.gateway.service.facts()["proposed"] == is_granted
    assert isinstance(stage.answer(request_id), PutResponse) is is_granted


def test_apply_refuses_a_write_whose_right_ends_on_its_way() -> None:
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    request_id = stage.request(PutRequest(b"a"))
    stage.turn()
    [proposal] = stage.proposals()
    stage.change(RoleRevokePermissionRequest("ra", b"a", b"b"))
    stage.commit(proposal)
    stage.turn()
    assert stage.error(request_id).number == PermissionDenied.number


def test_without_a_leader_a_refusal_is_not_final() -> None:
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    stage.step_node(LeaderInfo(TERM + 1, 0, Role.FOLLOWER))
    error = stage.error(stage.request_and_turn(MemberRemoveRequest(7)))
    assert error.number == Unhealthy.number
    assert PermissionDenied.text in error.detail


def test_a_gateway_that_has_not_heard_that_users_count_asks_again() -> None:
    stage = GuardedStage(*SCENE, GRANT, ENABLE, hears=False)
    assert isinstance(stage.do(PutRequest(b"a", b"1")), PutResponse)
    assert stage.refusal(PutRequest(b"a"), BOB) is UserEmpty


def test_a_batch_says_who_makes_each_request() -> None:
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    stage.hello(BOB, ClientHello(token=stage.token))
    numbers = [
        stage.request(PutRequest(b"a%d" % each), routing)
        for each, routing in enumerate((ALICE, BOB, ALICE))
    ]
    stage.turn(1.0)
    (proposal,) = stage.proposals()
    batch = decoder_of(ProposalBatch).decode(proposal.data)
    assert [caller.user for caller in batch.callers] == ["al"]
    assert batch.caller_of == b""
    stage.commit(proposal)
    stage.turn()
    assert stage.has_answer(numbers[0])


def test_old_tokens_do_not_matter_once_authentication_is_off() -> None:
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    stage.change(AuthDisableRequest())
    assert isinstance(stage.do(RangeRequest(b"c")), RangeResponse)
    assert isinstance(stage.do(PutRequest(b"c")), PutResponse)


def test_the_role_root_shows_everything_whatever_it_was_granted() -> None:
    stage = GuardedStage(*SCENE, RoleAddRequest("root"), GRANT)
    answer = stage.do(RoleGetRequest("root"))
    assert isinstance(answer, RoleGetResponse)
    assert answer.permissions == (Permission(PermissionType.READWRITE, b"", b"\0"),)
    roles = stage.do(RoleListRequest())
    assert isinstance(roles, RoleListResponse)
    assert roles.roles == ("ra", "root")


def test_frames_of_a_session_wait_for_the_right_to_watch() -> None:
    stage = GuardedStage(*SCENE, ENABLE)
    create = pack_frame(FrameType.WATCH, 1, encode(WatchCreateRequest(1, b"a")))
    stage.frame(ALICE, create)
    stage.frame(ALICE, create)
    stage.turn()
    assert not stage.to_watch
    stage.change(GRANT)
    stage.settle()
    assert len(stage.to_watch) == 2


@pytest.mark.parametrize("routing_id", [ALICE, BOB])
def test_a_watch_stream_without_the_right_to_read_ends(routing_id: bytes) -> None:
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    stage.frame(routing_id, pack_frame(FrameType.WATCH, 9, encode(WatchCreateRequest(9, b"c"))))
    stage.settle()
    expected = PermissionDenied if routing_id == ALICE else UserEmpty
    assert stage.error(9, routing_id).number == expected.number
    assert not stage.to_watch


def test_nobody_chooses_the_key_of_tokens() -> None:
    stage = GuardedStage(*SCENE)
    assert isinstance(stage.do(AuthEnableRequest(KEY)), AuthEnableResponse)
    key = AuthTables(stage.backend.read()).state().token_key
    assert len(key) == len(KEY)
    assert key != KEY


def test_a_new_user_never_loses_his_password_when_authentication_begins_meanwhile() -> None:
    stage = GuardedStage(*SCENE, UserGrantRoleRequest("al", "root"), ENABLE, hears=False)
    request_id = stage.request(UserAddRequest("new", "secret"))
    stage.step_node(PasswordHashed(1, b"h"))
    stage.settle()
    # The client must resend the request with the password, because the gateway now has only the hash.
    assert stage.error(request_id).number == UserEmpty.number
    with stage.backend.read() as transaction:
        assert AuthTables(transaction).user("new") is None


@pytest.mark.parametrize("is_named_first", [True, False])
def test_who_asks_is_said_though_it_was_not_known_of_all(is_named_first: bool) -> None:
    """The gateway cannot identify callers until the store is open.

    The apply actor responds to such requests by asking for the caller's identity.
    """
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    service = stage.gateway.service
    numbers = {}
    for is_named in (is_named_first, not is_named_first):
        service.set_backend(stage.backend if is_named else None)
        for request in (PutRequest(b"a", b"1"), LeaseKeepAliveRequest(7)):
            numbers[type(request), is_named] = stage.request(request)
    service.set_backend(stage.backend)
    stage.turn(1.0)
    (proposal,) = stage.proposals()
    batch = decoder_of(ProposalBatch).decode(proposal.data)
    users = [caller_at(batch.callers, batch.caller_of, position).user for position in (0, 1)]
    assert users == (["al", ""] if is_named_first else ["", "al"])
    (question,) = stage.questions()
    users = [caller_at(question.callers, question.caller_of, position).user for position in (0, 1)]
    assert users == (["al", ""] if is_named_first else ["", "al"])
    stage.commit(proposal)
    stage.settle()
    for is_named in (True, False):
        assert isinstance(stage.answer(numbers[PutRequest, is_named]), PutResponse)


def test_a_watch_outlives_the_token_that_it_was_created_with() -> None:
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    create = pack_frame(FrameType.WATCH, 9, encode(WatchCreateRequest(9, b"a")))
    stage.frame(ALICE, create)
    stage.settle()
    (created,) = [each for each in stage.to_watch if isinstance(each, WatchForward)]
    stage.now += 301
    stage.frame(ALICE, pack_frame(FrameType.PING, 1))
    response = WatchResponse(ResponseHeader(9, TERM), 1, 1, created=True)
    stage.step_node(WatchDelivery(created.session_id, ((9, encode(response)),)))
    stage.turn()
    assert FrameType.WATCH in [header.type for header, _ in stage.received()]
    stage.frame(ALICE, pack_frame(FrameType.WATCH, 10, encode(WatchCreateRequest(10, b"a"))))
    stage.settle()
    assert stage.error(10).number == InvalidAuthToken.number


def test_nobody_waits_for_the_log_ins_of_others() -> None:
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    log_ins = [stage.request(AuthenticateRequest("al", "pw"), BOB) for _ in range(100)]
    assert isinstance(stage.do(PutRequest(b"a")), PutResponse)
    assert not any(stage.has_answer(each, BOB) for each in log_ins)


def test_events_wait_for_the_permissions_that_are_older_than_they() -> None:
    stage = GuardedStage(*SCENE, GRANT, ENABLE)
    stage.frame(ALICE, pack_frame(FrameType.WATCH, 9, encode(WatchCreateRequest(9, b"a"))))
    stage.settle()
    (created,) = [each for each in stage.to_watch if isinstance(each, WatchForward)]
    body = encode(WatchResponse(ResponseHeader(9, TERM), 1, 1, created=True))
    stage.step_node(WatchDelivery(created.session_id, ((9, body),)))
    stage.turn()
    stage.received()
    stage.change(RoleRevokePermissionRequest("ra", b"a", b"b"))
    # The watch event arrives before the notification that permissions have changed.
    event = encode(WatchResponse(ResponseHeader(9, TERM), 1, 1))
    stage.step_node(WatchDelivery(created.session_id, ((9, event),)))
    stage.turn()
    assert [header.type for header, _ in stage.received()] == [FrameType.ERR]


def hash_queries(stage):
    stage.settle()
    return stage.hash_queries


@pytest.mark.parametrize(("session", "error"), [(ALICE, PermissionDenied), (BOB, UserEmpty)])
def test_a_password_is_not_compared_for_a_caller_who_may_not_change_it(session, error):
    stage = GuardedStage(*SCENE, ENABLE)
    assert stage.refusal(UserChangePasswordRequest("root", "guess"), session) is error
    assert not hash_queries(stage)


def test_a_lagging_member_compares_a_password_with_the_committed_hash():
    stage = GuardedStage(*SCENE)
    stage.request_and_turn(UserChangePasswordRequest("al", "pw"))
    stage.change(UserChangePasswordRequest("al", password_hash=b"committed"))
    assert [each.password_hash for each in hash_queries(stage)] == [b"committed"]


def test_an_unchanged_password_overwrites_a_change_that_overtook_it():
    stage = GuardedStage(*SCENE)
    stage.request(UserChangePasswordRequest("al", "pw"))
    (query,) = hash_queries(stage)
    stage.change(UserChangePasswordRequest("al", password_hash=b"concurrent"))
    stage.step_node(PasswordHashed(query.request_id, query.password_hash))
    stage.settle()
    with stage.backend.read() as transaction:
        assert AuthTables(transaction).user("al").password_hash == query.password_hash
