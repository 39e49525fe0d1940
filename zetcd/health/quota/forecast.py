"""Predicts when a store will be full, based on its recent growth.

The forecast considers only steady growth. Each sampling window is split into four parts, and the rate is taken from the
part with the least growth, so that a single bulk load is not mistaken for a trend. A short window detects rapid growth
early, but is used only for short-term predictions.

Live data can grow indefinitely, whereas history levels off once compactions remove as much data as is written. The
increase between two compactions is therefore not treated as a trend. Samples are stored only in memory, so after a
restart the verdict relies on the other members' forecasts.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from itertools import pairwise
from typing import Final, NamedTuple

from zetcd.health.quota.disarm import DISARM_PERCENT

_HOUR: Final = 3600.0
#: The length and forecast horizon of each sampling window.
_WINDOWS: Final = ((_HOUR / 3, 3 * _HOUR), (_HOUR, 6 * _HOUR), (4 * _HOUR, 24 * _HOUR))
_PARTS: Final = 4
_SAMPLE_SECONDS: Final = 30.0
_SAMPLES_MAX: Final = int(_WINDOWS[-1][0] / _SAMPLE_SECONDS) + 2
#: Maximum interval between automatic compactions. Clients are assumed to compact at the same interval until two
#: compactions have been observed.
_COMPACTION_SECONDS: Final = _HOUR
#: Interval between automatic compactions in ``revision`` mode.
_REVISION_CHECK_SECONDS: Final = 300.0
_NEVER: Final = float("inf")


class Retention(NamedTuple):
    """The amount of history that automatic compaction retains. If both fields are 0, the feature is disabled."""

    seconds: float = 0
    revisions: int = 0


class StoreSample(NamedTuple):
    """A store's size and revisions at one point in time."""

    used_bytes: int
    revision: int
    compact_revision: int = 0
    #: Whether a compaction is still in progress.
    is_compacting: bool = False


class Forecast(NamedTuple):
    """A prediction of when a store will be full."""

    full_seconds: float
    live_bytes_per_second: float
    history_bytes_per_second: float


class _Series:
    """A time series that covers the last few hours in bounded memory."""

    def __init__(self) -> None:
        self.samples: deque[tuple[float, float]] = deque(maxlen=_SAMPLES_MAX)

    def record(self, value: float, now: float) -> None:
        if not self.samples or now >= self.samples[-1][0] + _SAMPLE_SECONDS:
            self.samples.append((now, value))

    def rate(self, seconds: float, parts: int = _PARTS) -> float | None:
        """Return the lowest per-second growth rate in the last ``seconds``, or None if there are too few samples."""
        if not self.samples or self.samples[-1][0] - self.samples[0][0] < seconds:
            return None
        end, part = self.samples[-1][0], seconds / parts
        values = []
        for moment in (end - number * part for number in range(parts + 1)):
            index = max(1, bisect_left(self.samples, moment, key=lambda each: each[0]))
            (before, first), (after, second) = self.samples[index - 1], self.samples[index]
            if after - before > 2 * part:
                # The samples are too far apart, so a single bulk load between them would be mistaken for steady growth.
                return None
            values.append(first + (second - first) * (moment - before) / (after - before))
        return max(0.0, min(later - earlier for later, earlier in pairwise(values)) / part)


class Forecaster:
    """Forecasts the growth of one member's store from its recent sizes."""

    def __init__(self, quota_bytes: int, retention: Retention, now: float) -> None:
        self._quota_bytes = quota_bytes
        self._retention = retention
        self._last = StoreSample(0, 0)
        #: The store's cumulative growth, ignoring the space that compactions have freed.
        self._added_bytes = 0
        self._add_usage = _Series()
        self._revisions = _Series()
        self._live = _Series()
        #: The size of the live keys at the last measurement. `_overhead` is the storage used per byte of data.
        self._live_bytes: int | None = None
        self._overhead = 1.0
        self._measured_bytes = 0
        self._compacted_at = now
        self._has_seen_compaction = False
        self._compaction_seconds = _COMPACTION_SECONDS

    def record_size(self, reading: StoreSample, now: float) -> None:
        """Record the store's size. Call this every few seconds."""
        last, self._last = self._last, reading
        if last.revision:
            change = reading.used_bytes - last.used_bytes
            is_new = reading.compact_revision > last.compact_revision
            self._added_bytes += max(0, change) if is_new or last.is_compacting else change
            if is_new:
                if self._has_seen_compaction:
                    self._compaction_seconds = now - self._compacted_at
                self._compacted_at = now
                self._has_seen_compaction = True
        self._add_usage.record(self._added_bytes, now)
        self._revisions.record(reading.revision, now)
        if not self.needs_measuring:
            self._live_bytes = None

    @property
    def needs_measuring(self) -> bool:
        """Whether to call `record_live_size` periodically because the store is nearly full or is growing quickly."""
        capacity = self._quota_bytes - self._last.used_bytes
        return self._last.used_bytes * 100 >= DISARM_PERCENT * self._quota_bytes or any(
            (self._add_usage.rate(window / _PARTS, parts=1) or 0) * _WINDOWS[-1][1] >= capacity
            for window, _ in _WINDOWS
        )

    def record_live_size(self, live_bytes: int, history_bytes: int, now: float) -> None:
        """Record the sizes of the live keys and of their history, which share the store's pages."""
        self._live_bytes = live_bytes
        self._measured_bytes = self._last.used_bytes
        self._overhead = self._last.used_bytes / max(1, live_bytes + history_bytes)
        self._live.record(live_bytes, now)

    @property
    def live_bytes(self) -> int | None:
        """The estimated size after compacting all history; None if it has not been measured."""
        if self._live_bytes is None:
            return None
        # Treat any growth since the last measurement as live data, to avoid overestimating the free space.
        since = max(0, self._last.used_bytes - self._measured_bytes)
        return min(self._last.used_bytes, round(self._live_bytes * self._overhead) + since)

    def forecast(self, now: float) -> Forecast | None:
        """Return the forecast from the shortest window that predicts a full store, or None if no window does."""
        capacity = self._quota_bytes - self._last.used_bytes
        for window, ahead in _WINDOWS:
            added, live = self._add_usage.rate(window), self._live.rate(window)
            if not added or live is None:
                continue
            live = min(added, live * self._overhead)
            history = added - live
            lasts = self._history_grows_for(history, window, now) if history else 0.0
            if added * lasts >= capacity:
                found = Forecast(max(0.0, capacity / added), live, history)
            elif live:
                found = Forecast((capacity - history * lasts) / live, live, 0.0)
            else:
                continue
            if found.full_seconds <= ahead:
                return found
        return None

    def _history_grows_for(self, rate: float, window: float, now: float) -> float:
        """Return the number of seconds until the history reaches its peak size, given its growth rate."""
        last, kept = self._last, self._retention
        since, usual = now - self._compacted_at, self._compaction_seconds
        # If a compaction is overdue, assume that compactions have stopped.
        is_compacted = last.compact_revision > 0 and since < 2 * usual
        until_next = max(0.0, usual - since) if is_compacted else _NEVER
        if kept.seconds:
            interval = min(kept.seconds, _COMPACTION_SECONDS)
            if is_compacted and usual < interval / 2:
                # Clients are compacting more often than automatic compaction would.
                return until_next
            history_bytes = last.used_bytes - (self.live_bytes or 0)
            return max(0.0, kept.seconds + interval - history_bytes / rate)
        if kept.revisions and not is_compacted and (speed := self._revisions.rate(window)):
            missing = kept.revisions - (last.revision - last.compact_revision)
            return max(0, missing) / speed + _REVISION_CHECK_SECONDS
        return until_next
