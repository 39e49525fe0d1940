"""Tests for reloading permissions, and for anonymous users, unknown users and changed passwords."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.unit.core.auth.cast import by, keys_of_lease, permissions, records
from zetcd.core.auth import Permissions
from zetcd.errors import AuthOldRevision, PermissionDenied, UserEmpty, UserNotFound
from zetcd.messages.auth import AuthenticateRequest, UserListRequest
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, RangeRequest
from zetcd.messages.lease import LeaseExpireRequest


def test_nothing_is_judged_while_authentication_is_off() -> None:
    off = Permissions(records(is_enabled=False))
    assert not off.is_enabled
    off.authorize(by(""), PutRequest(b"bar"), keys_of_lease)


def test_who_has_not_logged_in_may_only_log_in() -> None:
    authorize = permissions().authorize
    authorize(by(""), AuthenticateRequest("al"), keys_of_lease)
    with pytest.raises(UserEmpty):
        authorize(by(""), RangeRequest(b"foo"), keys_of_lease)


def test_a_user_who_is_gone_is_refused() -> None:
    authorize = permissions().authorize
    with pytest.raises(PermissionDenied):
        authorize(by("gone"), RangeRequest(b"foo"), keys_of_lease)
    with pytest.raises(UserNotFound):
        authorize(by("gone"), UserListRequest(), keys_of_lease)


def test_credentials_from_before_the_last_change_are_void() -> None:
    authorize = permissions().authorize
    authorize(by("al", 7), RangeRequest(b"foo"), keys_of_lease)
    with pytest.raises(AuthOldRevision):
        authorize(by("al", 6), RangeRequest(b"foo"), keys_of_lease)


def test_what_no_client_may_ask_for_is_refused_to_admins_too() -> None:
    with pytest.raises(PermissionDenied):
        permissions().authorize(by("root"), LeaseExpireRequest((1,), 1), keys_of_lease)


def test_reading_and_writing_are_judged_apart() -> None:
    authorize = permissions().authorize
    authorize(by("bo"), RangeRequest(b"/r/", b"/r0"), keys_of_lease)
    authorize(by("bo"), PutRequest(b"/w/1"), keys_of_lease)
    authorize(by("adm"), DeleteRangeRequest(b"\0", b"\0", prev_kv=True), keys_of_lease)
    both = [PutRequest(key, prev_kv=True) for key in (b"/r/1", b"/w/1")]
    for request in (PutRequest(b"/r/1"), RangeRequest(b"/w/1"), *both):
        with pytest.raises(PermissionDenied):
            authorize(by("bo"), request, keys_of_lease)


def test_a_change_counts_from_the_next_refresh_on() -> None:
    tables = records()
    current = Permissions(tables)
    request = RangeRequest(b"foo")
    current.authorize(by("al"), request, keys_of_lease)
    user = tables.user("al")
    assert user is not None
    tables.save_user(replace(user, roles=()))
    state = tables.state()
    tables.save_state(replace(state, revision=state.revision + 1))
    current.refresh(tables)
    with pytest.raises(PermissionDenied):
        current.authorize(by("al"), request, keys_of_lease)
    tables.save_state(replace(tables.state(), is_enabled=False))
    current.refresh(tables)
    current.authorize(by("al"), request, keys_of_lease)
