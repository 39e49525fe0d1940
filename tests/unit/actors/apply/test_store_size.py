"""Tests that the store size reported by the apply actor remains up to date."""

from contextlib import closing

import pytest

from tests.unit.actors.memory_cluster import MemoryCluster
from zetcd.actors.actor import APPLY


@pytest.mark.parametrize(("cpu_seconds", "age_max"), [(0.0, 1.0), (0.1, 6.0)])
def test_a_slow_measurement_does_not_leave_an_old_size_for_long(
    tmp_path, monkeypatch, cpu_seconds, age_max
):
    """The clock advances by 100 ms per reading, which the process spends either running or waiting for a CPU."""
    with closing(MemoryCluster(tmp_path, "a")) as cluster:
        node = cluster.start()
        apply, clock = node.actors[APPLY], cluster.clock

        def now():
            clock.advance(0.1)
            return clock.seconds

        def worked():
            clock.worked_seconds += cpu_seconds
            return clock.worked_seconds

        with monkeypatch.context() as patch:
            patch.setattr(clock, "now", now)
            patch.setattr(clock, "cpu_seconds", worked)
            apply.report(clock.now())
        node.put(b"large", bytes(1 << 17))
        cluster.advance(age_max)
        assert int(dict(apply.facts())["db_bytes_in_use"]) > 1 << 17
