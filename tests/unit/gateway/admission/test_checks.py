"""Tests for requests that must be rejected while some members are running an older version."""

from __future__ import annotations

import pytest

from zetcd.errors import NotCapable
from zetcd.gateway.admission.checks import check_versions
from zetcd.messages.auth import RoleAddRequest
from zetcd.messages.cluster import Member
from zetcd.messages.kv import PutRequest, PutTTLRequest
from zetcd.messages.limits import Limit, LimitSetRequest
from zetcd.messages.node import MemberTable

MEMBERS = Member(1, "a"), Member(2, "b"), Member(3, "c")


def test_changes_of_users_wait_for_the_last_upgrade() -> None:
    check_versions(RoleAddRequest("r"), MemberTable(MEMBERS))
    check_versions(PutRequest(b"k"), MemberTable(MEMBERS, without_users=(2, 3)))
    with pytest.raises(NotCapable, match="upgrade b, c first;"):
        check_versions(RoleAddRequest("r"), MemberTable(MEMBERS, without_users=(2, 3)))


def test_a_time_to_live_and_a_limit_wait_for_the_last_upgrade() -> None:
    with pytest.raises(NotCapable, match=r"upgrade a first;.* limits"):
        check_versions(LimitSetRequest(Limit("al")), MemberTable(MEMBERS, without_users=(1,)))
    request = PutTTLRequest(b"k", b"", 30)
    check_versions(request, MemberTable(MEMBERS))
    with pytest.raises(NotCapable, match=r"upgrade a first;.* put"):
        check_versions(request, MemberTable(MEMBERS, without_users=(1,)))
