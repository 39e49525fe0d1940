"""Feeds store measurements to `zetcd.health.quota.forecast`, and proposes disarming the NOSPACE alarm.

This module is part of the snapshot actor. Measuring requires reading the entire store, so it is done only if the store
is nearly full or growing quickly.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import structlog

from zetcd.actors.snapshot.store_measure import StoreMeasure
from zetcd.config import Config
from zetcd.config.auto_compaction import REVISION, parse_retention
from zetcd.core.apply.alarms import load_alarms
from zetcd.core.mvcc.backend import Backend
from zetcd.core.mvcc.compaction import is_compacting
from zetcd.core.mvcc.state import load_state
from zetcd.health.quota.forecast import Forecast, Forecaster, Retention, StoreSample
from zetcd.messages.base import Message
from zetcd.messages.cluster import AlarmRequest
from zetcd.messages.codec import encode
from zetcd.messages.node import ActorRole, MetricSample, Origin, ProposalBatch, Propose
from zetcd.messages.state import StoreGrowth
from zetcd.runtime.clock import Clock
from zetcd.telemetry.metrics import sample

_READ_SECONDS: Final = 2.0
#: The minimum interval between measurements.
_IDLE_SECONDS_MIN: Final = 30.0
#: The minimum interval between measurements, as a multiple of the CPU time used by the previous measurement.
_IDLE_RATIO: Final = 50
#: Used instead of `_IDLE_RATIO` while an alarm is active, because an administrator is waiting for the measurement.
#: During an alarm, only deletions and compactions can change the result.
_IDLE_RATIO_IN_ALARM: Final = 2
#: The pause after a slice, as a multiple of the slice's duration.
_PAUSE_RATIO: Final = 2
_GROWTH: Final = "zetcd_store_growth_bytes_per_second"


class SpaceMonitor:
    """Tracks the store's size.

    Call `advance` once per event loop iteration, and at least every few seconds.
    """

    def __init__(
        self,
        config: Config,
        incarnation: int,
        *,
        clock: Clock,
        send_to_raft: Callable[[Message], bool],
    ) -> None:
        self._origin = Origin(
            config.member_id(), ActorRole.SNAPSHOT, 0, incarnation, config.start_id
        )
        self._clock = clock
        self._send = send_to_raft
        quota_bytes = config.quota_bytes() or 0
        self._forecaster = Forecaster(quota_bytes, _retention_of(config), clock.now())
        self._forecast: Forecast | None = None
        self._read_at = clock.now() if quota_bytes else float("inf")
        self._measure: StoreMeasure | None = None
        self._slice_at = 0.0
        #: The state of the store when the latest measurement started.
        self._measured_store = StoreSample(0, 0)
        #: The time at which the latest measurement finished.
        self._measured_at = float("-inf")
        #: The CPU time used by the latest measurement.
        self._measure_seconds = 0.0
        self._last_batch_id = 0

    def disarm(self, request: AlarmRequest) -> None:
        """Propose disarming the NOSPACE alarm. The supervisor retries its request if the proposal is lost."""
        self._last_batch_id += 1
        batch = ProposalBatch(self._origin, self._last_batch_id, (request,), is_internal=True)
        structlog.get_logger().info(
            "all members have enough free space; disarming the alarm", disarms=request.alarm.name
        )
        self._send(Propose(self._last_batch_id, encode(batch)))

    def advance(self, backend: Backend | None, now: float) -> None:
        """Read the store's size periodically, and run the next slice of any measurement in progress."""
        if backend is None:
            self._measure = None
            self._measured_store = StoreSample(0, 0)
            return
        if now >= self._read_at:
            self._read_at = now + _READ_SECONDS
            self._read(backend, now)
        if self._measure is not None and now >= self._slice_at:
            self._step(self._measure, backend, now)

    def wake_at(self) -> float:
        """Return the time at which the next measurement slice is due.

        No timer is needed for reading the store's size, because the actor already wakes up regularly to send its
        reports.
        """
        return float("inf") if self._measure is None else self._slice_at

    def growth(self) -> StoreGrowth:
        """Return how fast the store is growing and what is causing the growth."""
        live_bytes, forecast = self._forecaster.live_bytes, self._forecast
        live = None if live_bytes is None else int(live_bytes)
        if forecast is None:
            return StoreGrowth(live)
        return StoreGrowth(
            live,
            forecast.full_seconds,
            forecast.live_bytes_per_second,
            forecast.history_bytes_per_second,
        )

    def metrics(self) -> tuple[MetricSample, ...]:
        """Return the available measurements, for /metrics."""
        live_bytes, forecast = self._forecaster.live_bytes, self._forecast
        samples = [] if live_bytes is None else [sample("zetcd_store_live_bytes", live_bytes)]
        if forecast is not None:
            samples += [
                sample("zetcd_store_full_seconds", forecast.full_seconds),
                sample(_GROWTH, forecast.live_bytes_per_second, "live"),
                sample(_GROWTH, forecast.history_bytes_per_second, "history"),
            ]
        return tuple(samples)

    def _read(self, backend: Backend, now: float) -> None:
        with backend.read() as transaction:
            state, has_alarm = load_state(transaction), bool(load_alarms(transaction))
        used_bytes = backend.size().used_bytes
        reading = StoreSample(
            used_bytes, state.current_revision, state.compact_revision, is_compacting(state)
        )
        self._forecaster.record_size(reading, now)
        self._forecast = self._forecaster.forecast(now)
        if self._measure is None and self._is_measuring_due(reading, now, has_alarm=has_alarm):
            self._measure = StoreMeasure()
            self._measured_store = reading
            self._measure_seconds = 0.0

    def _is_measuring_due(self, reading: StoreSample, now: float, *, has_alarm: bool) -> bool:
        is_known = reading == self._measured_store and self._forecaster.live_bytes is not None
        if is_known or not self._forecaster.needs_measuring:
            return False
        rest = max(_IDLE_SECONDS_MIN, _IDLE_RATIO * self._measure_seconds)
        if has_alarm:
            rest = _IDLE_RATIO_IN_ALARM * self._measure_seconds
        return now >= self._measured_at + rest

    def _step(self, measure: StoreMeasure, backend: Backend, now: float) -> None:
        began = self._clock.cpu_seconds()
        with backend.read() as transaction:
            is_done = measure.step(transaction)
        seconds = self._clock.cpu_seconds() - began
        self._measure_seconds += seconds
        self._slice_at = self._clock.now() + _PAUSE_RATIO * seconds
        if is_done:
            self._forecaster.record_live_size(measure.live_bytes, measure.history_bytes, now)
            self._measure = None
            self._measured_at = now


def _retention_of(config: Config) -> Retention:
    kept = parse_retention(config.auto_compaction_mode, config.auto_compaction_retention)
    is_counted = config.auto_compaction_mode == REVISION
    return Retention(revisions=int(kept)) if is_counted else Retention(seconds=kept)
