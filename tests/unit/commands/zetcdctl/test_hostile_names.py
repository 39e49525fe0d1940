"""Tests that terminal control characters are escaped in user, role, prefix and member names."""

from __future__ import annotations

import pytest

from zetcd.commands.zetcdctl import simple, table
from zetcd.messages.auth import RoleListResponse, UserAddRequest, UserListResponse
from zetcd.messages.cluster import Member, MemberListResponse
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.limits import Limit, LimitListResponse, LimitUse
from zetcd.messages.request_text import request_text

NAME, SHOWN = "al\x1b[2J\nroot", rb"al\x1b[2J\nroot"
HEADER = ResponseHeader(1, 1)
LIMITS = (LimitUse(Limit(NAME, requests=1)), LimitUse(Limit(prefix=NAME.encode(), requests=1)))
MEMBERS = MemberListResponse(HEADER, (Member(1, NAME, ()),))


@pytest.mark.parametrize(
    ("module", "response", "count"),
    [
        (simple, UserListResponse(HEADER, (NAME,)), 1),
        (simple, RoleListResponse(HEADER, (NAME,)), 1),
        (simple, LimitListResponse(HEADER, LIMITS), 2),
        (table, LimitListResponse(HEADER, LIMITS), 2),
        (simple, MEMBERS, 1),
        (table, MEMBERS, 1),
    ],
)
def test_lists_spell_out_control_characters(module, response, count):
    assert module.render(response, None, False).count(SHOWN) == count


def test_a_request_in_the_log_does_too():
    assert request_text(UserAddRequest(NAME)).encode() == b"name:" + SHOWN
