"""Tests for how the host checks are graded."""

from __future__ import annotations

import pytest

from zetcd.config import config_from_table
from zetcd.config.sections import GIB, MIB
from zetcd.setup.checks import Grade, Measurements, assess

GOOD = Measurements((), True, 0.5, 16 * GIB, 100 * GIB, 0.001)


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({}, {}),
        ({"clock_offset": 10}, {"clock": Grade.WARNING}),
        ({"clock_offset": -600}, {"clock": Grade.FAILED}),
        ({"is_clock_synchronised": False}, {"clock": Grade.WARNING}),
        ({"memory_bytes": GIB}, {"memory": Grade.WARNING}),
        ({"memory_bytes": 200 * MIB}, {"memory": Grade.FAILED}),
        ({"free_bytes": 5 * GIB}, {"room": Grade.WARNING}),
        ({"free_bytes": 100 * MIB}, {"room": Grade.FAILED}),
        ({"sync_seconds": 0.5}, {"disk": Grade.WARNING}),
    ],
)
def test_only_what_stops_a_member_fails(change, expected):
    config = config_from_table({"listen-peer-urls": ["http://192.0.2.1:2380"]})
    found = assess(config, GOOD._replace(**change))
    assert {topic: grade for topic, grade, _ in found if grade is not Grade.OK} == expected
