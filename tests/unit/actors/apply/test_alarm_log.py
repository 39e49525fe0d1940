"""What the log says of alarms: once, with quota and use."""

from __future__ import annotations

from structlog.testing import capture_logs

from tests.doubles.backend import MemoryBackend
from zetcd.actors.apply.alarm_log import AlarmLog
from zetcd.config import parse_config
from zetcd.messages.cluster import AlarmMember, AlarmType
from zetcd.mvcc.backend import Table


def test_an_alarm_is_logged_when_it_is_raised_and_when_it_is_disarmed() -> None:
    backend = MemoryBackend()
    with backend.write() as transaction:
        transaction.table(Table.META).put(b"a", bytes(1_000))
    log = AlarmLog(parse_config("quota-backend-bytes = 900"), backend, ())
    alarm = AlarmMember(0xAB, AlarmType.NOSPACE)
    with capture_logs() as said:
        for alarms in ((), (alarm,), (alarm,), ()):
            log.note(alarms)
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
        log.note((alarm,))
    assert said == []
