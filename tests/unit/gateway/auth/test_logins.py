"""Tests for logins and password changes in the gateway.

Passwords must be sent to only one actor, and responses must not reveal which users have a password.
"""

from __future__ import annotations

import pytest

from tests.unit.gateway.auth.identity_stage import Stage, state
from zetcd.config import Config
from zetcd.errors import (
    AuthFailed,
    AuthNotEnabled,
    PasswordTooLong,
    PasswordTooShort,
    RequestTooManyRequests,
    ZetcdError,
)
from zetcd.gateway.auth.logins import LOGIN_SECONDS_MAX, Logins
from zetcd.gateway.etcd.statuses import status_of
from zetcd.gateway.pending import Pending
from zetcd.messages.auth import (
    AuthenticateRequest,
    AuthenticateResponse,
    AuthState,
    Caller,
    User,
    UserAddRequest,
    UserChangePasswordRequest,
)
from zetcd.messages.base import Message
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.node import PasswordCheck, PasswordChecked, PasswordHash, PasswordHashed

HASH = b"$2a$10$hash"


class Answers:
    """Implements the subset of `Replies` that logins require."""

    def __init__(self) -> None:
        self.responses: list[Message] = []
        self.errors: list[ZetcdError] = []

    def respond(self, pending: Pending, response: Message) -> None:
        if pending.is_open:
            pending.is_open = False
            self.responses.append(response)

    def fail(self, pending: Pending, error: ZetcdError) -> None:
        if pending.is_open:
            pending.is_open = False
            self.errors.append(error)


class LoginStage(Stage):
    """A stage that also handles logins."""

    def __init__(self, *, password_length_min: int = Config().password_length_min) -> None:
        super().__init__()
        self.change(state(5), User("al", HASH, since=3), User("cn", HASH, no_password=True))
        self.answers = Answers()
        self.logins = Logins(
            self.identity,
            self.answers,  # type: ignore[arg-type]
            lambda: ResponseHeader(9, 2),
            password_length_min=password_length_min,
        )

    def begin(self, request: Message) -> Pending:
        return Pending(None, 1, request, started=self.now, deadline=self.now + 7)

    def authenticate(self, name: str, password: str = "right") -> Pending:
        pending = self.begin(AuthenticateRequest(name, password))
        self.logins.authenticate(pending)
        return pending


def test_who_knows_the_password_gets_a_token() -> None:
    stage = LoginStage()
    pending = stage.authenticate("al")
    question = PasswordCheck(1, "al", "right", HASH, pending.deadline)
    assert stage.logins.take() == [question]
    assert stage.logins.take() == []
    stage.logins.on_password_checked(PasswordChecked(1, is_match=True))
    (response,) = stage.answers.responses
    assert isinstance(response, AuthenticateResponse)
    assert response.header == ResponseHeader(9, 2)
    assert stage.caller(response.token) == Caller("al", 5)


def test_unknown_users_and_those_without_password_are_refused_like_a_wrong_one() -> None:
    stage = LoginStage()
    for name in ("al", "nobody", "cn"):
        stage.authenticate(name)
    questions = stage.logins.take()
    assert [each.password_hash for each in questions if isinstance(each, PasswordCheck)] == [
        HASH,
        b"",
        b"",
    ]
    for question in questions:
        stage.logins.on_password_checked(PasswordChecked(question.request_id))
    assert [type(error) for error in stage.answers.errors] == [AuthFailed] * 3


def test_while_authentication_is_off_nobody_logs_in() -> None:
    stage = LoginStage()
    stage.change(AuthState())
    with pytest.raises(AuthNotEnabled):
        stage.authenticate("al")


def test_a_password_that_changed_meanwhile_is_looked_at_again() -> None:
    stage = LoginStage()
    stage.authenticate("al")
    stage.change(state(6), User("al", b"$2a$10$new", since=6))
    stage.logins.take()
    stage.logins.on_password_checked(PasswordChecked(1, is_match=True))
    assert not stage.answers.responses
    (question,) = stage.logins.take()
    assert question.request_id == 2
    assert isinstance(question, PasswordCheck)
    assert question.password_hash == b"$2a$10$new"


def test_a_new_password_is_replaced_by_its_hash_before_anybody_else_sees_it() -> None:
    stage = LoginStage()
    went_on: list[Message] = []
    for request in (UserAddRequest("bo", "secret"), UserChangePasswordRequest("al", "secret")):
        stage.logins.hash(stage.begin(request), lambda pending: went_on.append(pending.request))
    assert [type(each) for each in stage.logins.take()] == [PasswordHash, PasswordHash]
    assert not went_on
    for number in (1, 2):
        stage.logins.on_password_hashed(PasswordHashed(number, HASH))
    assert went_on == [
        UserAddRequest("bo", password_hash=HASH),
        UserChangePasswordRequest("al", password_hash=HASH),
    ]


def test_passwords_of_a_wrong_length_are_refused() -> None:
    stage = LoginStage(password_length_min=8)
    for password in ("é" * 37, "é" * 7, "", "\0" * 8):
        with pytest.raises(PasswordTooLong if len(password) > 8 else PasswordTooShort):
            stage.logins.hash(stage.begin(UserAddRequest("bo", password)), lambda _: None)
    for password in ("é" * 36, "é" * 8):
        stage.logins.hash(stage.begin(UserAddRequest("bo", password)), lambda _: None)
    assert len(stage.logins.take()) == 2


@pytest.mark.parametrize("empty", ["", "\0"])
def test_an_empty_password_is_hashed_but_compared_only_if_the_minimum_is_0(empty: str) -> None:
    strict, lenient = LoginStage(), LoginStage(password_length_min=0)
    went_on: list[Message] = []
    for stage in (strict, lenient):
        for request in (UserAddRequest("bo", empty), UserChangePasswordRequest("al", empty)):
            stage.logins.hash(stage.begin(request), lambda pending: went_on.append(pending.request))
            (query,) = stage.logins.take()
            stage.logins.on_password_hashed(PasswordHashed(query.request_id, HASH))
    assert [each.password_hash for each in went_on] == [HASH] * 4
    for stage, compared in ((strict, b""), (lenient, HASH)):
        stage.authenticate("al", empty)
        assert stage.logins.take()[-1].password_hash == compared


@pytest.mark.parametrize("name", ["al", "nobody"])
@pytest.mark.parametrize("password", ["", "wrong"])
def test_a_refused_empty_login_names_the_setting_and_keeps_etcds_text(name, password) -> None:
    stage = LoginStage()
    stage.authenticate(name, password)
    stage.logins.on_password_checked(PasswordChecked(stage.logins.take()[0].request_id))
    (error,) = stage.answers.errors
    status = status_of(error)
    assert status.message == AuthFailed.text
    assert ("password-length-min = 0" in status.hint) == (not password)


def test_a_higher_minimum_leaves_existing_passwords_valid() -> None:
    stage = LoginStage(password_length_min=8)
    stage.authenticate("al", "short")
    assert stage.logins.take()[-1].password_hash == HASH


def test_what_is_refused_afterwards_is_the_answer() -> None:
    stage = LoginStage()

    def refuse(pending: Pending) -> None:
        assert pending.is_open
        raise AuthFailed

    stage.logins.hash(stage.begin(UserAddRequest("bo", "x")), refuse)
    stage.logins.on_password_hashed(PasswordHashed(1, HASH))
    stage.logins.hash(stage.begin(UserAddRequest("bo", "x")), refuse)
    stage.logins.on_password_hashed(PasswordHashed(2, error=RequestTooManyRequests.number))
    stage.authenticate("al")
    stage.logins.on_password_checked(PasswordChecked(3, error=RequestTooManyRequests.number))
    assert [type(error) for error in stage.answers.errors] == [
        AuthFailed,
        RequestTooManyRequests,
        RequestTooManyRequests,
    ]


def test_a_new_password_actor_is_asked_for_all_who_still_wait() -> None:
    stage = LoginStage()
    given_up, waiting = stage.authenticate("al"), stage.authenticate("al")
    stage.logins.take()
    given_up.is_open = False
    stage.logins.password_restarted()
    assert [each.request_id for each in stage.logins.take()] == [2]
    stage.logins.on_password_checked(PasswordChecked(1, is_match=True))
    assert waiting.is_open
    stage.logins.on_password_checked(PasswordChecked(2, is_match=True))
    stage.logins.on_password_checked(PasswordChecked(2, is_match=True))
    assert len(stage.answers.responses) == 1


@pytest.mark.parametrize(("client_seconds", "seconds"), [(None, LOGIN_SECONDS_MAX), (30, 30)])
def test_a_login_waits_for_its_turn_longer_than_other_requests(client_seconds, seconds) -> None:
    stage = LoginStage()
    pending = stage.begin(AuthenticateRequest("al", "x" * 1_000_000))
    pending.client_deadline = client_seconds and stage.now + client_seconds
    stage.logins.authenticate(pending)
    (question,) = stage.logins.take()
    assert pending.deadline == question.deadline == stage.now + seconds
    assert question.password == "x" * 72
