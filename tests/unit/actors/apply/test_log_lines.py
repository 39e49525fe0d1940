"""Tests that changes to users are logged along with who made them, and that no secrets are logged."""

from __future__ import annotations

from typing import get_args

import structlog
from structlog.testing import capture_logs

from tests.doubles.backend import MemoryBackend
from zetcd.actors.apply.log_lines import _EVENT_NAMES, AlarmLog, log_auth_changes
from zetcd.config import parse_config
from zetcd.core.apply.output import AuthChangeEvent
from zetcd.core.mvcc.backend import Table
from zetcd.messages.auth import AuthChange, AuthEnableRequest, UserAddRequest
from zetcd.messages.cluster import AlarmMember, AlarmType
from zetcd.messages.limits import BudgetLimitSetRequest, ExtendedLimitSetRequest, LimitSetRequest


def test_who_did_what() -> None:
    structlog.reset_defaults()
    add = UserAddRequest("al", "SECRET", password_hash=b"SECRET")
    with capture_logs() as logs:
        log_auth_changes(
            [AuthChangeEvent(add, "root"), AuthChangeEvent(AuthEnableRequest(b"SECRET"), "")]
        )
    assert logs == [
        {"event": "added a user", "request": "name:al", "by": "root", "log_level": "info"},
        {"event": "enabled authentication", "request": "", "by": "", "log_level": "info"},
    ]


def test_every_change_has_its_words() -> None:
    assert set(_EVENT_NAMES) == {
        *get_args(AuthChange),
        LimitSetRequest,
        ExtendedLimitSetRequest,
        BudgetLimitSetRequest,
    }


# --- alarm log ------------------------------------------------------------------------------------


def test_an_alarm_is_logged_when_it_is_raised_and_when_it_is_disarmed() -> None:
    backend = MemoryBackend()
    with backend.write() as transaction:
        transaction.table(Table.META).put(b"a", bytes(1_000))
    log = AlarmLog(parse_config("quota-backend-bytes = 900"), backend, ())
    alarm = AlarmMember(0xAB, AlarmType.NOSPACE)
    with capture_logs() as said:
        for alarms in ((), (alarm,), (alarm,), ()):
            log.log_changes(alarms)
    used = backend.size().used_bytes
    assert said == [
        {
            "event": "alarm raised",
            "log_level": "warning",
            "alarm": "NOSPACE",
            "from": "ab",
            "quota_bytes": 900,
            "used_bytes": used,
            "file_bytes": used,
        },
        {"event": "alarm disarmed", "log_level": "info", "alarm": "NOSPACE", "from": "ab"},
    ]
    assert used >= 1_000


def test_an_alarm_that_was_on_at_the_start_is_not_raised_again() -> None:
    alarm = AlarmMember(1, AlarmType.CORRUPT)
    log = AlarmLog(parse_config(""), MemoryBackend(), (alarm,))
    with capture_logs() as said:
        log.log_changes((alarm,))
    assert said == []
