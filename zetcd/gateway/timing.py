"""Times the reads and writes that ``top`` has sampled, and every read that is too large for one slice.

Only key-value calls and lease changes are timed. The others, such as watches, locks, logins and compactions, may wait
on purpose. A call is timed from the pass of the loop that reads it to the pass that ends it, whatever its outcome.
"""

from __future__ import annotations

from typing import Final

from zetcd.core.mvcc.validation import is_read_only
from zetcd.messages.base import Message
from zetcd.messages.kv import (
    DeleteRangeRequest,
    PutRequest,
    PutTTLRequest,
    RangeRequest,
    TxnRequest,
)
from zetcd.messages.lease import LeaseGrantRequest, LeaseRevokeRequest
from zetcd.messages.node import MetricSample
from zetcd.telemetry.metrics import Histogram, histogram_sample

_METRIC: Final = "zetcd_gateway_call_seconds"
_WRITES: Final[frozenset[type[Message]]] = frozenset(
    {PutRequest, PutTTLRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest}
)


class CallTimes:
    """The durations of a gateway's calls, by kind."""

    def __init__(self) -> None:
        self._histograms: dict[str, Histogram] = {}
        #: None if a call has ended since the samples were built.
        self._samples: tuple[MetricSample, ...] | None = ()

    def timing_of(self, request: Message, weight: float) -> Timing | None:
        """Return the timing of a sampled call that stands for ``weight`` calls, or None if its kind is not timed."""
        if isinstance(request, TxnRequest):
            return Timing(self, "read" if is_read_only(request) else "write", round(weight))
        if isinstance(request, RangeRequest):
            return Timing(self, "read", round(weight))
        return Timing(self, "write", round(weight)) if type(request) in _WRITES else None

    def timing_of_large(self, request: Message) -> Timing | None:
        """Return the timing of a read that needs several slices."""
        is_timed = isinstance(request, (RangeRequest, TxnRequest))
        return Timing(self, "large-read", 1) if is_timed else None

    def record(self, kind: str, seconds: float, count: int) -> None:
        if kind not in self._histograms:
            self._histograms[kind] = Histogram.of(_METRIC)
        self._histograms[kind].observe_many(max(0.0, seconds), count)
        self._samples = None

    def metrics(self) -> tuple[MetricSample, ...]:
        if self._samples is None:
            self._samples = tuple(
                [histogram_sample(_METRIC, each, kind) for kind, each in self._histograms.items()]
            )
        return self._samples


class Timing:
    """Says how to count a call when it ends."""

    def __init__(self, times: CallTimes, kind: str, count: int) -> None:
        self._times = times
        self._kind = kind
        self._count = count

    def end(self, seconds: float) -> None:
        self._times.record(self._kind, seconds, self._count)
