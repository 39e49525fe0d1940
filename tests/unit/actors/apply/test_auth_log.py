"""The log says who changed which user, and no secret."""

from __future__ import annotations

from typing import get_args

import structlog
from structlog.testing import capture_logs

from zetcd.actors.apply.auth_log import _WORDS, say_auth_changes
from zetcd.apply.output import AuthChanging
from zetcd.messages.auth import AuthChange, AuthEnableRequest, UserAddRequest
from zetcd.messages.limits import BudgetLimitSetRequest, ExtendedLimitSetRequest, LimitSetRequest


def test_who_did_what() -> None:
    structlog.reset_defaults()
    add = UserAddRequest("al", "SECRET", password_hash=b"SECRET")
    with capture_logs() as logs:
        say_auth_changes(
            [AuthChanging(add, "root"), AuthChanging(AuthEnableRequest(b"SECRET"), "")]
        )
    assert logs == [
        {"event": "added a user", "request": "name:al", "by": "root", "log_level": "info"},
        {"event": "enabled authentication", "request": "", "by": "", "log_level": "info"},
    ]


def test_every_change_has_its_words() -> None:
    assert set(_WORDS) == {
        *get_args(AuthChange),
        LimitSetRequest,
        ExtendedLimitSetRequest,
        BudgetLimitSetRequest,
    }
