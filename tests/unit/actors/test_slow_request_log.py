"""Tests that slow requests are logged with the same messages and fields as in etcd."""

from __future__ import annotations

import msgspec
import structlog
from structlog.testing import capture_logs

from zetcd.actors.slow_request_log import SlowRequestLog, log_slow_apply, slow_request_seconds
from zetcd.config import parse_config
from zetcd.core.apply import ApplyOutput
from zetcd.core.apply.output import PendingResults
from zetcd.gateway.audit.slow_requests import SlowRequests
from zetcd.gateway.pending import Pending
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest, RangeRequest, RangeResponse, ResponseHeader, TxnRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.node import ActorRole, ApplyResults, Origin, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry

CONFIG = parse_config('warning-apply-duration = "100ms"\nwarning-unary-request-duration = "300ms"')


def said_of(seconds: float) -> list[dict[str, object]]:
    """Return the log records for a read that took the given number of seconds."""
    slow = SlowRequests(slow_request_seconds(CONFIG))
    pending = Pending(None, 7, RangeRequest(b"a"), started=0.0, deadline=99.0)
    slow.record(pending, seconds, RangeResponse(ResponseHeader(2, 1), count=3))
    structlog.reset_defaults()
    with capture_logs() as logs:
        SlowRequestLog(CONFIG, lambda request_id: f"10.0.0.{request_id}:99").write(slow)
    return [dict(each) for each in logs]


def test_a_slow_read_is_told_of_and_a_slower_one_twice() -> None:
    assert slow_request_seconds(CONFIG) == 0.1
    (read,) = said_of(0.2)
    assert read.pop("response").__str__().startswith("range_response_count:3 size:")
    assert read == {
        "event": "apply request took too long",
        "log_level": "warning",
        "took": "200ms",
        "expected_duration": "100ms",
        "prefix": "read-only range ",
        "request": 'key:"a"',
    }
    _, stats = said_of(0.4005)
    assert (stats["event"], stats["log_level"]) == ("request stats", "warning")
    assert stats["time spent"] == "400.5ms"
    assert stats["remote"] == "10.0.0.7:99"
    assert stats["response type"] == "/etcdserverpb.KV/Range"
    assert stats["response count"] == 3
    assert stats["request content"] == 'key:"a"'
    assert str(stats["start time"]).endswith("Z")


def test_a_slow_batch_names_what_was_in_it() -> None:
    origin = Origin(1, ActorRole.GATEWAY, 0, 1)
    requests = (PutRequest(b"a", b"secret"), LeaseGrantRequest(5, 6))
    data = encode(ProposalBatch(origin, 1, requests))
    entries = [LogEntry(EntryType.NORMAL, 1, 1), LogEntry(EntryType.NORMAL, 1, 2, data)]
    results = ApplyResults(1, (msgspec.Raw(b"12345"),))
    structlog.reset_defaults()
    with capture_logs() as logs:
        output = ApplyOutput()
        output.results.append(PendingResults(origin, results, 0))
        log_slow_apply(entries, output, 1.5, 0.1)
    assert logs == [
        {
            "event": "apply request took too long",
            "log_level": "warning",
            "took": "1.5s",
            "expected_duration": "100ms",
            "prefix": "",
            "request": 'put:<key:"a" value_size:6> lease_grant:<ttl:5 id:6>',
            "response": "size:5",
        }
    ]


def test_a_slow_batch_of_large_transactions_makes_a_short_line() -> None:
    txn = TxnRequest((), tuple(PutRequest(b"%0200d" % number) for number in range(128)))
    data = encode(ProposalBatch(Origin(1, ActorRole.GATEWAY, 0, 1), 1, (txn,) * 12))
    structlog.reset_defaults()
    with capture_logs() as logs:
        log_slow_apply([LogEntry(EntryType.NORMAL, 1, 2, data)], ApplyOutput(), 1.5, 0.1)
    (line,) = logs
    assert len(line["request"]) < 1_500
    assert line["request"].startswith("txn:<")
    assert line["request"].endswith("...> and 11 more")
