"""Tests for identifying callers by token or certificate, and for anonymous callers."""

from __future__ import annotations

import pytest

from tests.unit.gateway.auth.identity_stage import KEY, TTL, Stage, state
from zetcd.core.apply.auth_tables import WritableAuthTables
from zetcd.errors import AuthFailed, InvalidAuthToken, Unhealthy
from zetcd.gateway.auth import identity as identity_module
from zetcd.gateway.auth.identity import ANONYMOUS
from zetcd.messages.auth import Caller, User


def test_while_authentication_is_off_tokens_are_not_even_looked_at() -> None:
    stage = Stage()
    stage.change(state(6, b"", is_enabled=False))
    stage.notice()
    assert stage.caller("rubbish") == ANONYMOUS
    assert stage.caller("", "al") == ANONYMOUS


def test_a_token_is_its_users_and_goes_before_the_certificate() -> None:
    stage = Stage()
    token = stage.log_in()
    for _ in range(2):
        assert stage.caller(token, "root") == Caller("al", 5)
    with pytest.raises(InvalidAuthToken):
        stage.caller("x.1", "root")


def test_without_a_token_the_certificate_says_who_it_is() -> None:
    stage = Stage()
    assert stage.caller("", "kube") == Caller("kube", 5)
    assert stage.caller() == ANONYMOUS


def test_without_a_store_nobody_is_known_yet() -> None:
    stage = Stage()
    token = stage.log_in()
    stage.identity.set_backend(None)
    assert stage.identity.look_up("al") is None
    fresh = stage.gateway()
    for each in (token, ""):
        assert fresh.caller(each, "al", stage.now) is None


def test_a_token_is_good_at_a_member_that_was_not_asked_for_it() -> None:
    stage = Stage()
    token = stage.log_in()
    stage.identity = stage.gateway()
    stage.identity.set_backend(stage.backend)
    assert stage.caller(token) == Caller("al", 5)


def test_a_renewed_token_is_good_everywhere_until_it_is_idle_or_revoked() -> None:
    stage = Stage()
    token = stage.log_in()
    for _ in range(2):
        stage.pass_time(TTL - 1)
        fresh = stage.identity.renew(token, stage.now)
    assert stage.identity.renew(fresh, stage.now) == fresh
    stage.identity = stage.gateway()
    stage.identity.set_backend(stage.backend)
    assert stage.identity.renew(token, stage.now) == ""
    assert stage.caller(fresh) == Caller("al", 5)
    stage.pass_time(TTL)
    assert stage.identity.renew(fresh, stage.now) == ""
    for revocation in ((state(6), User("al", since=6)), (state(7, bytes(32)),)):
        token = stage.log_in()
        assert stage.caller(token)
        stage.change(*revocation)
        assert stage.identity.renew(token, stage.now) == ""
    for rubbish in ("", "x.1", "\xff"):
        assert stage.identity.renew(rubbish, stage.now) == ""


def test_a_member_that_is_behind_waits_for_what_a_token_rests_upon() -> None:
    stage = Stage()
    stage.change(state(8))
    token = stage.log_in()
    stage.change(state(7))
    assert stage.caller(token) is None
    stage.change(state(8))
    assert stage.caller(token) == Caller("al", 8)


@pytest.mark.parametrize("ahead", [600, -600])
def test_a_token_expires_on_time_at_a_member_whose_clock_is_off(ahead: int) -> None:
    stage = Stage()
    older = stage.log_in()
    stage.pass_time(2)
    newer = stage.log_in()
    stage.wall += ahead
    stage.identity.set_clock_offset(-ahead)
    assert stage.log_in() == newer
    stage.pass_time(TTL - 1)
    assert stage.caller(newer) == Caller("al", 5)
    with pytest.raises(InvalidAuthToken):
        stage.caller(older)


def test_a_token_from_the_future_lives_only_while_it_is_used() -> None:
    stage = Stage()
    token = stage.log_in()
    stage.caller(token)
    stage.wall -= 86_400
    assert stage.caller(token) == Caller("al", 5)
    stage.pass_time(TTL)
    with pytest.raises(InvalidAuthToken):
        stage.caller(token)


def test_a_token_ends_when_it_was_not_used_for_long_and_not_before() -> None:
    stage = Stage()
    used = stage.log_in()
    stage.wall += 1
    unused = stage.log_in()
    for _ in range(5):
        stage.pass_time(TTL - 2)
        assert stage.caller(used) == Caller("al", 5)
    fresh = stage.gateway()
    fresh.set_backend(stage.backend)
    with pytest.raises(InvalidAuthToken):
        fresh.caller(unused, "", stage.now)
    stage.pass_time(TTL)
    with pytest.raises(InvalidAuthToken):
        stage.caller(used)


def test_use_counts_across_changes_of_other_users() -> None:
    stage = Stage()
    token = stage.log_in()
    for revision in range(6, 10):
        stage.pass_time(TTL - 1)
        assert stage.caller(token) == Caller("al", 5)
        stage.change(state(revision), User("bo", since=revision))
        stage.notice()


def test_a_new_password_and_a_new_user_of_the_same_name_end_tokens() -> None:
    stage = Stage()
    token = stage.log_in()
    assert stage.caller(token) == Caller("al", 5)
    stage.change(state(6), User("al", since=6))
    stage.notice()
    with pytest.raises(InvalidAuthToken):
        stage.caller(token)


def test_whoever_was_deleted_has_no_token() -> None:
    stage = Stage()
    token = stage.log_in()
    assert stage.caller(token) == Caller("al", 5)
    with stage.backend.write() as transaction:
        WritableAuthTables(transaction).delete_user("al")
    stage.change(state(6))
    stage.notice()
    with pytest.raises(InvalidAuthToken):
        stage.caller(token)


def test_turning_authentication_off_and_on_ends_all_tokens() -> None:
    stage = Stage()
    token = stage.log_in()
    assert stage.caller(token) == Caller("al", 5)
    stage.change(state(6, KEY[::-1]))
    stage.notice()
    with pytest.raises(InvalidAuthToken):
        stage.caller(token)


def test_before_a_restored_store_has_a_key_nobody_is_told_that_his_password_is_wrong() -> None:
    stage = Stage()
    stage.change(state(5, b""))
    stage.notice()
    with pytest.raises(Unhealthy):
        stage.log_in()


def test_without_a_kind_of_tokens_nobody_logs_in() -> None:
    stage = Stage(has_tokens=False)
    with pytest.raises(AuthFailed):
        stage.log_in()
    with pytest.raises(InvalidAuthToken):
        stage.caller("any")
    assert stage.caller("", "al") == Caller("al", 5)


@pytest.mark.interpreted
def test_what_is_remembered_is_bounded_and_what_is_used_stays(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(identity_module, "_CACHED_TOKENS_MAX", 4)
    stage = Stage()
    used = stage.log_in()
    for _ in range(6):
        stage.pass_time(TTL // 2)
        assert stage.caller(used) == Caller("al", 5)
        for _ in range(3):
            stage.wall += 1
            stage.caller(stage.log_in())
    assert len(stage.identity._cache) + len(stage.identity._previous_cache) <= 8
