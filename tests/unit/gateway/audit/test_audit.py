"""Which requests get a line in the audit log, and what becomes of lines that nobody writes."""

from __future__ import annotations

import json
from typing import Any

from tests.unit.gateway.auth.test_guard import ENABLE, SCENE, GuardedStage
from tests.unit.gateway.auth.test_limits import watch
from zetcd.errors import AuthFailed, PermissionDenied, Timeout
from zetcd.gateway.audit.audit import WAITING_BYTES_MAX, Audit
from zetcd.gateway.pending import INSIDE, Pending
from zetcd.messages.auth import AuthDisableRequest, AuthenticateRequest, Caller
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody
from zetcd.messages.codec import encode
from zetcd.messages.kv import (
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
)
from zetcd.messages.limits import Limit, LimitSetRequest
from zetcd.messages.watch import WatchCreateRequest

HEADER = ResponseHeader(9, 1)
PUT, GET = PutRequest(b"a", b"secret"), RangeRequest(b"a")


class Certificate:
    token = ""
    common_name = "cn"


def audit_with(read_share: float = 1.0, random: float = 0.0) -> Audit:
    audit = Audit("m", read_share=read_share, random=lambda: random, wall_seconds=lambda: 1.5)
    audit.origin_of = lambda number: ("grpc", f"there:{number}")
    return audit


def pending_of(request: Message, user: str = "") -> Pending:
    pending = Pending(None, 7, request, started=0.0, deadline=9.0)
    pending.caller = Caller(user) if user else None
    return pending


def lines(audit: Audit, now: float = 100.0) -> list[dict[str, Any]]:
    batch = audit.take(now, is_last=True)
    if batch is None:
        return []
    found = [json.loads(line) for line in batch.lines.splitlines()]
    assert batch.lines.endswith(b"\n")
    assert len(found) == batch.count
    return found


def test_a_whole_line() -> None:
    audit = audit_with()
    audit.answered(pending_of(PUT, "al"), PutResponse(HEADER))
    line = {
        "ts": "1970-01-01T00:00:01.500Z",
        "member": "m",
        "protocol": "grpc",
        "client": "there:7",
        "user": "al",
        "request": "Put",
        "key": "a",
        "result": "ok",
        "revision": 9,
    }
    assert lines(audit) == [line]
    audit.answered_encoded(pending_of(PUT, "al"), encode(PutResponse(HEADER)))
    assert lines(audit) == [line]


def test_refusals_have_code_and_text_and_never_a_detail() -> None:
    audit = audit_with(read_share=0)
    audit.failed(pending_of(GET, "al"), PermissionDenied("secret"))
    body = ErrorBody(1, int(Timeout.code), Timeout.text, 0, "secret")
    audit.failed_encoded(pending_of(PUT), encode(body))
    found = [(each["result"], each["error"]) for each in lines(audit)]
    assert found == [
        ("PERMISSION_DENIED", "etcdserver: permission denied"),
        (Timeout.code.name, Timeout.text),
    ]


def test_whoever_is_refused_by_the_gateway_is_named() -> None:
    audit = audit_with()
    stage = GuardedStage(*SCENE, LimitSetRequest(Limit("al", requests=3)), ENABLE, audit=audit)
    for request in (AuthDisableRequest(), GET, PUT, PUT):
        stage.request(request)
    watch(stage, 1001, b"a")
    stage.settle()
    stage.turn(1.0)
    found = [(each["user"], each["result"]) for each in lines(audit)]
    assert found == [("al", "PERMISSION_DENIED")] * 4 + [("al", "RESOURCE_EXHAUSTED")]


def test_a_share_of_the_reads_is_written() -> None:
    for random, count in ((0.09, 1), (0.1, 0)):
        audit = audit_with(0.1, random)
        audit.answered(pending_of(GET), RangeResponse(HEADER))
        assert len(lines(audit)) == count
        audit.answered(pending_of(PUT), PutResponse(HEADER))
        assert len(lines(audit)) == 1


def test_whoever_does_not_wait_is_written_too_but_not_the_member_itself() -> None:
    audit = audit_with()
    audit.cancelled(pending_of(PUT))
    (line,) = lines(audit)
    assert (line["result"], line["key"]) == ("CANCELED", "a")
    own = pending_of(GET)
    own.credentials = INSIDE
    audit.answered(own, RangeResponse(HEADER))
    assert lines(audit) == []


def test_watches_are_written_when_they_are_judged() -> None:
    audit, verdicts = audit_with(), []
    request = WatchCreateRequest(1, b"a")
    for verdict in (Caller("al"), Caller(), PermissionDenied()):
        audit.judged((7, Certificate(), request), verdicts.append, verdict)
        audit.judged((7, Certificate(), GET), verdicts.append, verdict)
    assert len(verdicts) == 6
    found = [(each["user"], each["result"]) for each in lines(audit)]
    assert found == [("al", "ok"), ("cn", "ok"), ("cn", "PERMISSION_DENIED")]


def test_one_batch_is_on_its_way_at_a_time() -> None:
    audit = audit_with()
    audit.answered(pending_of(PUT), PutResponse(HEADER))
    first = audit.take(100.0)
    assert first is not None
    audit.answered(pending_of(PUT), PutResponse(HEADER))
    assert audit.take(200.0) is None
    assert audit.unwritten() == first
    audit.written()
    assert audit.unwritten() is None
    assert audit.take(100.1) is None
    assert audit.take(200.0) is not None


def test_what_nobody_writes_is_lost_and_log_ins_last() -> None:
    audit = audit_with()
    large = pending_of(PutRequest(b"k" * (WAITING_BYTES_MAX // 2)))
    for _ in range(3):
        audit.answered(large, PutResponse(HEADER))
    assert audit.lost_count == 1
    audit.failed(pending_of(AuthenticateRequest("al", "secret")), AuthFailed())
    assert audit.lost_count == 1
    assert [each["request"] for each in lines(audit)] == ["Put", "Put", "Authenticate"]
    audit.answered(large, PutResponse(HEADER))
    assert audit.lost_count == 1
