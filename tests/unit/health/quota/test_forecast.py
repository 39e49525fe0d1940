"""Tests that steady growth triggers a warning hours in advance.

Compactions, a restart or a single bulk load must not trigger a warning.
"""

from __future__ import annotations

from collections import deque
from random import Random

import pytest

from zetcd.health.quota.forecast import Forecaster, Retention, StoreSample

HOUR = 3600
STEP = 60
#: One percent of the quota in bytes, so that tests can express sizes as percentages.
PERCENT = 2**24


def forecasts(hours, *, start=10, live=0, history=0, every=0, keeps=0, retention=None, **more):
    """Return (hour, percentage used, forecast) for each simulated minute that produces a forecast.

    ``live`` and ``history`` are growth rates in percent per hour. ``every`` is the compaction interval, and ``keeps``
    is the amount of history retained, both in hours. ``load`` gives a bulk load's start time, duration in hours and
    size in percent. ``restart`` is the hour at which the member restarts.
    """
    begins, lasts, loaded = more.get("load", (0, 1, 0))
    retention, rng = retention or Retention(), Random(1)
    forecaster, found = Forecaster(100 * PERCENT, retention, 0), []
    live_now, changes, compacted = start, deque(), 0
    for revision, now in enumerate(range(0, int(hours * HOUR), STEP), 1):
        live_now += live * rng.uniform(0.8, 1.2) * STEP / HOUR
        live_now += loaded * STEP / HOUR / lasts if begins <= now / HOUR < begins + lasts else 0
        changes.append(history * rng.uniform(0.8, 1.2) * STEP / HOUR)
        if every and now % round(every * HOUR) == 0 and now < more.get("stops", hours) * HOUR:
            while len(changes) > keeps * HOUR / STEP:
                changes.popleft()
                compacted += 1
        if now == more.get("restart", -1) * HOUR:
            forecaster = Forecaster(100 * PERCENT, retention, now)
        used = live_now + sum(changes)
        if used >= 100:
            break
        forecaster.record_size(StoreSample(int(used * PERCENT), revision, compacted), now)
        if forecaster.needs_measuring:
            forecaster.record_live_size(int(live_now * PERCENT), int(sum(changes) * PERCENT), now)
        if forecast := forecaster.forecast(now):
            found.append((now / HOUR, used, forecast))
    return found


HOURLY = {"every": 1, "keeps": 1, "retention": Retention(HOUR)}
KUBERNETES = {"every": 1 / 12, "keeps": 1 / 12}
REVISIONS = {"every": 1 / 12, "keeps": 3, "retention": Retention(revisions=180)}
DAY = {"every": 1, "keeps": 24, "retention": Retention(24 * HOUR)}


@pytest.mark.parametrize(
    "case",
    [
        pytest.param({}, id="idle"),
        pytest.param({"live": 0.5}, id="days away"),
        pytest.param({"history": 30, **HOURLY}, id="hourly saw-tooth"),
        pytest.param({"history": 30, "restart": 3.1, **HOURLY}, id="restart in a saw-tooth"),
        pytest.param({"history": 300, **KUBERNETES}, id="clients compact"),
        pytest.param({"history": 40, "every": 1, "restart": 2.1, "start": 20, "keeps": 0.01}, id="restart, hourly job"),
        pytest.param({"history": 99, **DAY, **KUBERNETES}, id="clients compact before the members"),
        pytest.param({"history": 2.9, "start": 20, **DAY}, id="the first day of a day's history"),
        pytest.param({"history": 20, **REVISIONS}, id="revisions"),
        pytest.param({"load": (2, 0.15, 60)}, id="bulk load"),
        pytest.param({"load": (2.3, 0.15, 30), "history": 20, **HOURLY}, id="bulk load in a saw-tooth"),
        pytest.param({"load": (0, 0.1, 70), "start": 0.1}, id="a new member catches up"),
    ],
)  # fmt: skip
def test_a_store_that_does_not_fill_has_no_forecast(case):
    assert forecasts(7, **case) == []


@pytest.mark.parametrize(
    ("case", "full_at", "hours_before", "is_live"),
    [
        pytest.param({"live": 30}, 3, 2, True, id="flood of keys"),
        pytest.param({"live": 5}, 18, 12, True, id="leak"),
        pytest.param({"live": 10, "history": 100, **KUBERNETES}, 7.4, 4, True, id="leak in a saw-tooth"),
        pytest.param({"history": 10}, 9, 5, False, id="nothing compacts"),
        pytest.param({"history": 10, **DAY}, 9, 5, False, id="too long a retention"),
        pytest.param({"history": 20, "stops": 2, **KUBERNETES}, 6.3, 3, False, id="compactions stop"),
    ],
)  # fmt: skip
def test_a_store_that_fills_says_hours_before_when_and_by_what(
    case, full_at, hours_before, is_live
):
    hour, _, forecast = forecasts(full_at - hours_before + 0.1, **case)[0]
    assert forecast.full_seconds / HOUR == pytest.approx(full_at - hour, rel=0.3)
    rates = (forecast.live_bytes_per_second, forecast.history_bytes_per_second)
    assert (rates[0] > rates[1]) == is_live
    rate = case["live" if is_live else "history"]
    assert max(rates) * HOUR / PERCENT == pytest.approx(rate, rel=0.2)


def test_the_forecast_ends_soon_after_the_growth():
    hours = [hour for hour, _, _ in forecasts(3, load=(0, 1.5, 50))]
    assert hours[0] < 0.5
    assert 1.4 < hours[-1] < 1.8


def test_a_store_with_much_room_is_not_measured():
    forecaster = Forecaster(100 * PERCENT, Retention(), 0)
    for now in range(0, 2 * HOUR, STEP):
        forecaster.record_size(StoreSample(50 * PERCENT + now, 1 + now), now)
        assert not forecaster.needs_measuring
    forecaster.record_size(StoreSample(80 * PERCENT, 3 * HOUR), 2 * HOUR)
    assert forecaster.needs_measuring


def test_growth_since_the_last_measurement_is_not_taken_for_history():
    forecaster = Forecaster(100 * PERCENT, Retention(), 0)
    forecaster.record_size(StoreSample(80 * PERCENT, 1), 0)
    forecaster.record_live_size(35 * PERCENT, 5 * PERCENT, 0)
    assert forecaster.live_bytes == 70 * PERCENT
    forecaster.record_size(StoreSample(100 * PERCENT, 2), 2)
    assert forecaster.live_bytes == 90 * PERCENT
