"""Logs slow requests using the same messages and fields as etcd."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from typing import Final

import structlog

from zetcd.config import Config
from zetcd.config.rules import duration_text
from zetcd.core.apply import ApplyOutput
from zetcd.gateway.audit.slow_requests import SlowRequest, SlowRequests
from zetcd.messages.codec import decoder_of
from zetcd.messages.node import ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.request_text import SLOW_TEXT_MAX, operation_name, request_text

_BATCH_DECODER: Final = decoder_of(ProposalBatch)
#: The maximum number of requests that are logged for a slow batch.
_LOGGED_MAX: Final = 10
#: The placeholder that etcd logs when the client address is unknown.
_NO_REMOTE: Final = "No remote client info."


def slow_request_seconds(config: Config) -> float:
    """Return the duration above which a gateway logs a request as slow."""
    return min(config.warning_apply_duration, config.warning_unary_request_duration)


def log_slow_apply(
    entries: Iterable[LogEntry], output: ApplyOutput, seconds: float, expected_seconds: float
) -> None:
    """Log a slow batch of entries, together with its requests."""
    requests = [
        request
        for entry in entries
        if entry.type is EntryType.NORMAL and entry.data
        for request in _BATCH_DECODER.decode(entry.data).requests
    ]
    texts: list[str] = []
    for each in requests[:_LOGGED_MAX]:
        if sum(map(len, texts)) < SLOW_TEXT_MAX:
            texts.append(f"{operation_name(each)}:<{request_text(each, SLOW_TEXT_MAX)}>")
    if len(requests) > len(texts):
        texts.append(f"and {len(requests) - len(texts)} more")
    bodies = [len(body) for due in output.results for body in due.results.bodies]
    structlog.get_logger().warning(
        "apply request took too long",
        took=duration_text(seconds),
        expected_duration=duration_text(expected_seconds),
        prefix="",
        request=" ".join(texts),
        response=f"size:{sum(bodies)}",
    )


class SlowRequestLog:
    """Logs the slow requests handled by a gateway."""

    def __init__(self, config: Config, remote_of: Callable[[int], str]) -> None:
        """``remote_of`` returns the client address of a request, or an empty string if it is unknown."""
        self._apply_seconds = config.warning_apply_duration
        self._request_seconds = config.warning_unary_request_duration
        self._remote_of = remote_of
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    def write(self, requests: SlowRequests) -> None:
        """Log the slow requests that have been collected."""
        taken, omitted = requests.take()
        for slow in taken:
            if slow.is_read and slow.seconds > self._apply_seconds:
                self._log_read(slow)
            if slow.seconds > self._request_seconds:
                self._log_request(slow)
        if omitted:
            self._log.warning("further slow requests are not shown", omitted=omitted)

    def _log_read(self, slow: SlowRequest) -> None:
        is_range = slow.method.endswith("/Range")
        count = f"range_response_count:{slow.response_count} " if is_range else ""
        self._log.warning(
            "apply request took too long",
            took=duration_text(slow.seconds),
            expected_duration=duration_text(self._apply_seconds),
            prefix="read-only range " if is_range else "read-only txn ",
            request=slow.text,
            response=f"{count}size:{slow.response_bytes}",
        )

    def _log_request(self, slow: SlowRequest) -> None:
        started = datetime.fromtimestamp(time.time() - slow.seconds, UTC)
        fields: dict[str, object] = {
            "start time": started.isoformat().replace("+00:00", "Z"),
            "time spent": duration_text(slow.seconds),
            "remote": self._remote_of(slow.request_id) or _NO_REMOTE,
            "response type": slow.method,
            "request count": slow.request_count,
            "request size": slow.request_bytes,
            "response count": slow.response_count,
            "response size": slow.response_bytes,
            "request content": slow.text,
        }
        self._log.warning("request stats", **fields)
