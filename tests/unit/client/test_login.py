"""Tests that a session with credentials logs in automatically, and does so again when its token expires."""

from __future__ import annotations

import pytest

from tests.unit.client.dialogue import Dialogue, watch_created
from zetcd.client.call import Call
from zetcd.errors import (
    AuthFailed,
    AuthNotEnabled,
    AuthOldRevision,
    InvalidAuthToken,
    PermissionDenied,
    RequestTooManyRequests,
    UnknownMessage,
    UserEmpty,
    ZetcdError,
)
from zetcd.messages.auth import (
    AuthenticateRequest,
    AuthenticateResponse,
    UserAddRequest,
)
from zetcd.messages.client import ClientHello, FrameType
from zetcd.messages.kv import PutRequest, PutResponse, ResponseHeader
from zetcd.messages.watch import WatchCreateRequest, WatchResponse

HEADER = ResponseHeader(10, 2)
PUT = PutRequest(b"k", b"v")
LOGIN = AuthenticateRequest("al", "pw")


def token_given(dialogue: Dialogue, token: str) -> None:
    """Check that the session sent only a login request, and respond with the given token."""
    (login,) = dialogue.sent()
    assert login.body == LOGIN
    dialogue.feed(FrameType.RES, login.request_id, AuthenticateResponse(HEADER, token))


def logged_in() -> tuple[Dialogue, Call]:
    """Return a logged-in session and a call that it has sent."""
    dialogue = Dialogue(user="al", password="pw")
    call = dialogue.call(PUT)
    (hello,) = dialogue.sent()
    assert isinstance(hello.body, ClientHello)
    assert hello.body.token == ""
    dialogue.connect()
    token_given(dialogue, "one")
    return dialogue, call


def answered(dialogue: Dialogue, call: Call) -> bool:
    """Check that the session sent only the put, respond to it, and return whether the call succeeded."""
    (sent,) = dialogue.sent()
    assert sent.body == PUT
    dialogue.feed(FrameType.RES, sent.request_id, PutResponse(HEADER))
    return call.is_done and call.error is None


def test_nothing_is_sent_before_the_log_in() -> None:
    dialogue, call = logged_in()
    assert answered(dialogue, call)


def test_a_mutation_refused_for_its_token_is_sent_again_with_a_new_one() -> None:
    dialogue, call = logged_in()
    others = [dialogue.call(PUT), dialogue.call(PUT)]
    sent = dialogue.sent()
    # The first rejection triggers a login. Later rejections either wait for that login or arrive after it has
    # completed.
    dialogue.refuse(sent[0].request_id, InvalidAuthToken())
    dialogue.refuse(sent[1].request_id, InvalidAuthToken())
    token_given(dialogue, "two")
    assert len(dialogue.sent()) == 2
    dialogue.refuse(sent[2].request_id, InvalidAuthToken())
    (again,) = dialogue.sent()
    assert again.body == PUT
    dialogue.feed(FrameType.RES, again.request_id, PutResponse(HEADER))
    assert [each.is_done for each in (call, *others)] == [False, False, True]


def test_the_token_goes_with_the_next_connection() -> None:
    dialogue, call = logged_in()
    assert answered(dialogue, call)
    dialogue.lose()
    call = dialogue.call(PUT)
    hello = dialogue.sent()[0].body
    assert isinstance(hello, ClientHello)
    assert hello.token == "one"
    dialogue.connect()
    assert answered(dialogue, call)


@pytest.mark.parametrize("error", [AuthNotEnabled(), UnknownMessage()])
def test_where_nobody_logs_in_everybody_is_served(error: ZetcdError) -> None:
    dialogue = Dialogue(user="al", password="pw")
    call = dialogue.call(PUT)
    dialogue.sent()
    dialogue.connect()
    (login,) = dialogue.sent()
    dialogue.refuse(login.request_id, error)
    (sent,) = dialogue.sent()
    # Authentication is enabled while the client is running.
    dialogue.refuse(sent.request_id, UserEmpty())
    token_given(dialogue, "one")
    assert answered(dialogue, call)


def test_a_wrong_password_is_told_at_once_and_tried_again_with_the_next_call() -> None:
    dialogue = Dialogue(user="al", password="pw")
    call = dialogue.call(PUT)
    dialogue.sent()
    dialogue.connect()
    (login,) = dialogue.sent()
    dialogue.refuse(login.request_id, AuthFailed())
    assert isinstance(call.error, AuthFailed)
    call = dialogue.call(PUT)
    (sent,) = dialogue.sent()
    dialogue.refuse(sent.request_id, UserEmpty())
    token_given(dialogue, "one")
    assert answered(dialogue, call)


def test_a_member_that_lets_nobody_in_is_left_for_another() -> None:
    dialogue = Dialogue(user="al", password="pw")
    dialogue.call(PUT)
    dialogue.connect()
    first = dialogue.endpoint
    login = dialogue.sent()[-1]
    dialogue.refuse(login.request_id, RequestTooManyRequests())
    assert dialogue.endpoint != first
    dialogue.connect()
    # The session also switches away from a member that does not respond.
    second = dialogue.endpoint
    dialogue.wait(5.0)
    assert dialogue.endpoint != second


def test_who_may_not_is_not_helped_by_a_new_token() -> None:
    dialogue, call = logged_in()
    (sent,) = dialogue.sent()
    dialogue.refuse(sent.request_id, PermissionDenied())
    assert isinstance(call.error, PermissionDenied)
    call = dialogue.call(UserAddRequest(""))
    (sent,) = dialogue.sent()
    dialogue.refuse(sent.request_id, UserEmpty())
    assert isinstance(call.error, UserEmpty)
    assert not dialogue.sent()


def test_a_token_that_never_works_ends_the_call() -> None:
    dialogue, call = logged_in()
    for number in range(3):
        (sent,) = dialogue.sent()
        dialogue.refuse(sent.request_id, InvalidAuthToken())
        token_given(dialogue, f"{number}")
    (sent,) = dialogue.sent()
    dialogue.refuse(sent.request_id, InvalidAuthToken())
    assert isinstance(call.error, InvalidAuthToken)


def test_without_a_password_a_token_is_used_until_it_ends() -> None:
    dialogue = Dialogue(token="given")
    call = dialogue.call(PUT)
    (hello,) = dialogue.sent()
    assert isinstance(hello.body, ClientHello)
    assert hello.body.token == "given"
    dialogue.connect()
    (sent,) = dialogue.sent()
    dialogue.refuse(sent.request_id, InvalidAuthToken())
    assert isinstance(call.error, InvalidAuthToken)


def test_a_given_token_that_stays_old_is_not_tried_until_the_deadline() -> None:
    dialogue = Dialogue(token="given")
    call = dialogue.call(PUT)
    dialogue.connect()
    for _ in range(4):
        dialogue.refuse(dialogue.sent()[-1].request_id, AuthOldRevision())
        dialogue.wait(0.2)
    assert isinstance(call.error, AuthOldRevision)


def test_a_watch_refused_for_its_token_is_opened_again() -> None:
    dialogue, call = logged_in()
    assert answered(dialogue, call)
    stream = dialogue.session.watch(WatchCreateRequest(0, b"k"), dialogue.now)
    (sent,) = dialogue.sent()
    reason = WatchResponse(HEADER, 1, 0, canceled=True, cancel_reason=InvalidAuthToken.text)
    dialogue.feed(FrameType.WATCH, sent.request_id, reason)
    token_given(dialogue, "two")
    (sent,) = dialogue.sent()
    # The native protocol reports an invalid token differently. Here, the error arrives after the session has already
    # obtained a newer token.
    dialogue.refuse(sent.request_id, InvalidAuthToken())
    token_given(dialogue, "three")
    (sent,) = dialogue.sent()
    assert isinstance(sent.body, WatchCreateRequest)
    dialogue.feed(FrameType.WATCH, sent.request_id, watch_created())
    assert stream.is_created
    assert stream.error is None


def test_whoever_logs_in_later_is_who_the_session_speaks_for() -> None:
    dialogue = Dialogue()
    call = dialogue.call(PUT)
    dialogue.connect()
    dialogue.session.adopt("al", "pw", "one")
    sent = dialogue.sent()[-1]
    dialogue.refuse(sent.request_id, InvalidAuthToken())
    (again,) = dialogue.sent()
    dialogue.refuse(again.request_id, InvalidAuthToken())
    token_given(dialogue, "two")
    assert answered(dialogue, call)


@pytest.mark.parametrize("scheme", ["tcp", "http"])
def test_a_log_in_without_an_answer_names_the_member_that_was_reached(scheme) -> None:
    dialogue = Dialogue((f"{scheme}://a:1", f"{scheme}://b:1"), user="al", password="pw")
    call = dialogue.call(PUT)
    if scheme == "tcp":
        dialogue.connect()
    else:
        dialogue.feed(FrameType.PONG)
    dialogue.lose()
    dialogue.wait(6)
    assert "log-in" in call.error.text
    assert call.error.detail.startswith(f"{scheme}://a:1")


def test_a_token_from_a_handshake_replaces_the_token_of_an_earlier_login():
    dialogue, call = logged_in()
    assert answered(dialogue, call)
    dialogue.lose()
    dialogue.call(PUT)
    dialogue.feed(FrameType.RES, 0, AuthenticateResponse(HEADER, "two"))
    dialogue.lose()
    dialogue.wait(1.0)
    assert dialogue.sent()[-1].body.token == "two"
