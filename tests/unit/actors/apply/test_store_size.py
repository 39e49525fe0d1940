"""The size that apply reports follows the store."""

from contextlib import closing

import pytest

from tests.unit.actors.memory_cluster import MemoryCluster
from zetcd.actors.actor import APPLY


@pytest.mark.parametrize(("cpu_seconds", "age_max"), [(0.0, 1.0), (0.1, 6.0)])
def test_a_slow_measurement_does_not_leave_an_old_size_for_long(
    tmp_path, monkeypatch, cpu_seconds, age_max
):
    """Between two readings of the clock 100 ms pass, in which the process works, or waits for a core."""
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
            patch.setattr(clock, "worked", worked)
            apply.report(clock.now())
        node.put(b"large", bytes(1 << 17))
        cluster.advance(age_max)
        assert int(dict(apply.facts())["db_bytes_in_use"]) > 1 << 17
