"""Tests for which requests are audited and what happens to audit lines that cannot be written."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from tests.unit.gateway.auth.guarded_stage import ENABLE, SCENE, GuardedStage
from tests.unit.gateway.auth.limited_requests import watch
from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import options_of
from tests.unit.gateway.transport.http.browser import request_of
from zetcd.errors import AuthFailed, CannotAudit, PermissionDenied, Timeout
from zetcd.gateway.audit.audit import Audit
from zetcd.gateway.audit.backlog import (
    BURST_SECONDS,
    STALLED_SECONDS,
    WAITING_BYTES_MAX,
    AuditBacklog,
)
from zetcd.gateway.audit.lines import FIELD_BYTES_MAX, ITEMS_MAX
from zetcd.gateway.pending import INTERNAL_CREDENTIALS, Pending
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
    TxnRequest,
)
from zetcd.messages.lease import LeaseKeepAliveRequest
from zetcd.messages.limits import Limit, LimitSetRequest
from zetcd.messages.watch import WatchCreateRequest

HEADER = ResponseHeader(9, 1)
PUT, GET = PutRequest(b"a", b"secret"), RangeRequest(b"a")


class Certificate:
    token = ""
    common_name = "cn"


def audit_with(read_share: float = 1.0, random: float = 0.0, **backlog) -> Audit:
    audit = Audit(
        "m",
        read_share=read_share,
        random=lambda: random,
        wall_seconds=lambda: 1.5,
        backlog=AuditBacklog(**backlog),
    )
    audit.origin_of = lambda number, _: ("grpc", f"there:{number}")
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
    audit.succeeded(pending_of(PUT, "al"), PutResponse(HEADER))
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
    audit.succeeded_encoded(pending_of(PUT, "al"), encode(PutResponse(HEADER)))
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
        audit.succeeded(pending_of(GET), RangeResponse(HEADER))
        assert len(lines(audit)) == count
        audit.succeeded(pending_of(PUT), PutResponse(HEADER))
        assert len(lines(audit)) == 1


def test_whoever_does_not_wait_is_written_too_but_not_the_member_itself() -> None:
    audit = audit_with()
    audit.cancelled(pending_of(PUT))
    (line,) = lines(audit)
    assert (line["result"], line["key"]) == ("CANCELED", "a")
    own = pending_of(GET)
    own.credentials = INTERNAL_CREDENTIALS
    audit.succeeded(own, RangeResponse(HEADER))
    assert lines(audit) == []


def test_watches_are_written_when_they_are_judged() -> None:
    audit, verdicts = audit_with(), []
    request = WatchCreateRequest(1, b"a")
    for verdict in (Caller("al"), Caller(), PermissionDenied()):
        audit.record_authorization((7, Certificate(), request), verdicts.append, verdict)
        audit.record_authorization((7, Certificate(), GET), verdicts.append, verdict)
    assert len(verdicts) == 6
    found = [(each["user"], each["result"]) for each in lines(audit)]
    assert found == [("al", "ok"), ("cn", "ok"), ("cn", "PERMISSION_DENIED")]


def test_one_batch_is_on_its_way_at_a_time() -> None:
    audit = audit_with()
    audit.succeeded(pending_of(PUT), PutResponse(HEADER))
    first = audit.take(100.0)
    assert first is not None
    audit.succeeded(pending_of(PUT), PutResponse(HEADER))
    assert audit.take(200.0) is None
    assert audit.backlog.unwritten() == first
    audit.backlog.written()
    assert audit.backlog.unwritten() is None
    assert audit.take(100.1) is None
    assert audit.take(200.0) is not None


LONG_PUT = PutRequest(b"\x01" * FIELD_BYTES_MAX)
#: The number of long puts needed to fill the backlog for one class of audit lines.
FLOOD = WAITING_BYTES_MAX // (4 * FIELD_BYTES_MAX)


@pytest.mark.slow
def test_changes_that_nobody_writes_are_lost_and_administrative_ones_have_their_own_room() -> None:
    audit = audit_with()
    for _ in range(FLOOD):
        audit.succeeded(pending_of(LONG_PUT), PutResponse(HEADER))
    lost_count = audit.backlog.lost_count
    assert lost_count > 0
    audit.succeeded(pending_of(AuthDisableRequest()), PutResponse(HEADER))
    audit.failed(pending_of(AuthenticateRequest("al", "secret")), AuthFailed())
    assert [each["request"] for each in lines(audit)[-2:]] == ["AuthDisable", "Authenticate"]
    audit.succeeded(pending_of(LONG_PUT), PutResponse(HEADER))
    assert audit.backlog.lost_count == lost_count


@pytest.mark.slow
def test_no_flood_of_refusals_and_reads_displaces_a_change() -> None:
    audit = audit_with()
    read = pending_of(RangeRequest(LONG_PUT.key))
    for _ in range(FLOOD):
        audit.failed(read, PermissionDenied())
        audit.succeeded(read, RangeResponse(HEADER))
        audit.cancelled(pending_of(LONG_PUT))
    audit.succeeded(pending_of(PUT), PutResponse(HEADER))
    proposed = pending_of(PUT)
    proposed.is_proposed = True
    audit.failed(proposed, Timeout())
    found = [(each["key"], each["result"]) for each in lines(audit)[-2:]]
    assert found == [("a", "ok"), ("a", Timeout.code.name)]


def test_long_names_and_long_refused_transactions_are_cut() -> None:
    audit = audit_with()
    audit.failed(pending_of(AuthenticateRequest("\x01" * 1_500_000, "")), AuthFailed())
    audit.failed(pending_of(TxnRequest((), (PUT,) * 100, ())), PermissionDenied())
    login, txn = lines(audit)
    assert login["name"] == r"\x01" * FIELD_BYTES_MAX + r"\...(1500000 bytes)"
    assert (len(txn["operations"]), txn["has_more_operations"]) == (ITEMS_MAX, True)


def test_refusals_above_their_rate_are_counted_in_one_line() -> None:
    audit = audit_with(refusal_bytes_per_second=10)
    for _ in range(1000):
        audit.failed(pending_of(GET), PermissionDenied())
    *refusals, omitted = lines(audit)
    assert 0 < len(refusals) < 10 * BURST_SECONDS // 100
    assert (omitted["request"], omitted["count"]) == ("OmittedRefusals", 1000 - len(refusals))
    assert lines(audit, now=200.0) == []
    audit.failed(pending_of(GET), PermissionDenied())
    assert [each["request"] for each in lines(audit, now=200.0)] == ["Range"]


@pytest.mark.slow
def test_required_lines_are_kept_and_requests_are_refused_until_they_are_written() -> None:
    audit = audit_with(read_share=0, is_required=True)
    for _ in range(FLOOD):
        audit.succeeded(pending_of(LONG_PUT), PutResponse(HEADER))
    assert audit.backlog.is_blocked
    batch = audit.take(1.0)
    assert batch.count == FLOOD
    audit.backlog.written(has_failed=True)
    assert audit.take(2.0) == batch
    assert audit.backlog.is_blocked
    with pytest.raises(CannotAudit):
        audit.check_backlog(PUT)
    audit.check_backlog(GET)
    audit.check_backlog(LeaseKeepAliveRequest(1))
    audit.backlog.written()
    assert not audit.backlog.is_blocked


def test_required_lines_that_are_never_confirmed_block_requests() -> None:
    audit = audit_with(is_required=True)
    assert audit.take(1.0).count == 0
    assert not audit.backlog.is_blocked
    audit.take(1.0 + STALLED_SECONDS)
    assert audit.backlog.is_blocked


@pytest.mark.parametrize("is_required", [True, False])
def test_a_stalled_log_fails_health_alone_and_only_if_it_is_required(is_required):
    def probe(path):
        number = stage.connect(request_of("GET", path).encode())
        stage.finish()
        return stage.body_of(number)

    audit = audit_with(is_required=is_required)
    stage = EtcdStage(replace(options_of(), audit=audit))
    audit.succeeded(pending_of(PUT), PutResponse(HEADER))
    audit.take(1.0)
    audit.take(1.0 + STALLED_SECONDS)
    assert (b"AUDIT BLOCKED" in probe("/health")) is is_required
    assert probe("/readyz") == probe("/livez") == b"ok\n"
    assert b'"true"' in probe("/health?serializable=true")
    audit.backlog.written()
    assert b'"true"' in probe("/health")
