"""Compares the commit delay with a fixed share of each sync, under simulated loads."""

from dataclasses import replace

import pytest

from tests.unit.actors.sync_model import Load, Model
from zetcd.actors.commit_delay import CommitDelay

CHANGING = (0.1, 0.03, 0.2, 0.002, 0.06, 0.15)


class FixedShare:
    """Waits for a fifth of any slow sync, or until 95 % of its bytes have been written again."""

    until = 0.0

    def record_sync(self, batch, seconds, now):
        self.until = now + min(seconds / 5, 0.05) if seconds >= 0.02 else 0.0
        self.index = batch[-1].entries[-1].index
        self.size = self.size_of(batch)

    def can_wait(self, pending, _now):
        returned = [each for each in pending if each.hard_state.commit >= self.index]
        return self.size_of(returned) < 0.95 * self.size

    @staticmethod
    def size_of(appends):
        return sum(len(entry.data) for each in appends for entry in each.entries)


@pytest.fixture(params=[1, 3], ids=["one member", "three members"])
def compare(request):
    def run(**fields):
        load = replace(Load(members=request.param), **fields)
        return Model(load, lambda: CommitDelay(2**24), seed=1), Model(load, FixedShare, seed=1)

    return run


@pytest.mark.parametrize("returns", [(0.01, 0.04), (0.025, 0.06)])
def test_clients_that_return_slowly_share_one_sync(compare, returns):
    ours, fixed = compare(waiting=100, returns=returns, measured=(2, 12))
    assert ours.puts > 1.15 * fixed.puts
    assert ours.percentile(99) < 0.2


@pytest.mark.parametrize("returns", [(0.002, 0.005), (0.005, 0.06), (0.03, 0.2)])
@pytest.mark.parametrize("sync", [0, 0.01, 0.03, 0.1, 0.3, 1])
def test_waiting_clients_lose_no_throughput(compare, sync, returns):
    cycle = sync + returns[1]
    ours, fixed = compare(
        waiting=50, returns=returns, syncs=(sync,), measured=(10 * cycle, 80 * cycle)
    )
    assert ours.puts > 0.97 * fixed.puts


@pytest.mark.parametrize("load", [{"waiting": 10}, {"rate": 35}], ids=["waiting", "independent"])
def test_puts_of_different_sizes_are_not_taken_for_missing_or_new_clients(compare, load):
    ours, fixed = compare(large_share=0.1, returns=(0.002, 0.005), measured=(5, 90), **load)
    assert ours.puts > 0.97 * fixed.puts
    assert ours.percentile(99) < 1.1 * fixed.percentile(99)


def test_independent_clients_are_not_delayed(compare):
    ours, fixed = compare(rate=200, measured=(2, 90))
    assert ours.percentile(50) < 0.97 * fixed.percentile(50)
    assert ours.percentile(99) < 1.1 * fixed.percentile(99)


@pytest.mark.parametrize(
    "load",
    [
        pytest.param({"waiting": 50, "rate": 350}, id="half of each"),
        pytest.param({"waiting": 50, "syncs": CHANGING}, id="changing disks"),
        pytest.param({"waiting": 25, "rate": 150, "syncs": CHANGING}, id="both"),
        pytest.param({"waiting": 50, "last_member_factor": 2.5}, id="one slower disk"),
        pytest.param({"waiting": 50, "hiccups": 0.02}, id="members fall out of step"),
    ],
)
def test_the_slowest_puts_stay_within_a_tenth(compare, load):
    ours, fixed = compare(returns=(0.005, 0.04), **load)
    assert ours.percentile(99) < 1.1 * fixed.percentile(99)


@pytest.mark.parametrize(
    ("rate", "measured"),
    [
        pytest.param(100, (12, 20), id="at once if the load doubles"),
        pytest.param(500, (65, 75), id="at the next trial otherwise"),
    ],
)
def test_the_delay_returns_when_waiting_clients_replace_independent_ones(compare, rate, measured):
    ours, _ = compare(
        rate=rate,
        rate_until=10,
        waiting=100,
        waiting_from=10,
        returns=(0.01, 0.04),
        measured=measured,
    )
    assert ours.percentile(99) < 0.2
