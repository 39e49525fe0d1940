"""Records which clients have written data since the gateway started.

This history is needed because a full store may not be noticed until long after the writes that filled it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from zetcd.health.top.flows import Source, merge_flows, sum_by_key, total_of
from zetcd.messages.top import Flow, Usage, WriteSpan

_SPANS_MAX: Final = 10
_FLOWS_MAX: Final = 8


class _Span(NamedTuple):
    began: float
    ended: float
    #: The total duration of the periods in this span during which there were writes.
    seconds: float
    table: dict[Source, Usage]


class WriteHistory:
    """Summarizes a gateway's writes in a fixed number of time spans. Older spans cover longer periods."""

    def __init__(self) -> None:
        self._spans: list[_Span] = []

    def record(self, table: dict[Source, Usage], seconds: float, now: float) -> None:
        """Record the writes made during the period that has just ended."""
        spans = self._spans
        if table:
            spans.append(_Span(now - seconds, now, seconds, merge_flows(table, _FLOWS_MAX)))
        if len(spans) > _SPANS_MAX:
            at = min(range(_SPANS_MAX), key=lambda at: _merge_cost(spans[at], spans[at + 1], now))
            older, newer = spans[at : at + 2]
            both = merge_flows(sum_by_key([*older.table.items(), *newer.table.items()]), _FLOWS_MAX)
            spans[at : at + 2] = [
                _Span(older.began, newer.ended, older.seconds + newer.seconds, both)
            ]

    def report(
        self, current: dict[Source, Usage], seconds: float, now: float
    ) -> tuple[WriteSpan, ...]:
        """Return all spans, including one for the current period, which began ``seconds`` ago."""
        spans = [*self._spans, _Span(now - seconds, now, seconds, merge_flows(current, _FLOWS_MAX))]
        return tuple(
            WriteSpan(
                now - each.ended,
                each.seconds,
                tuple(Flow(*source, usage) for source, usage in each.table.items()),
            )
            for each in spans
            if each.table
        )


def _merge_cost(older: _Span, newer: _Span, now: float) -> float:
    """Return the combined duration of two spans divided by their age."""
    return (newer.ended - older.began) / (now - newer.ended + 1)


def latest_writes(spans: Iterable[WriteSpan], store_bytes: int) -> list[WriteSpan]:
    """Return the newest spans whose writes add up to half the store's size. Older writes may have been compacted."""
    found: list[WriteSpan] = []
    size = reach = 0.0
    for span in sorted(spans, key=lambda each: each.age_seconds):
        # Also include spans from other gateways that overlap the last selected span.
        if 2 * size >= store_bytes and span.age_seconds >= reach - 1:
            break
        if 2 * size < store_bytes:
            reach = span.age_seconds + span.seconds
        found.append(span)
        size += total_of(span.flows).received_bytes
    return found
