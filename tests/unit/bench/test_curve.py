"""Tests for the results derived from a latency curve."""

import pytest

from bench.curve import is_overloaded
from bench.report.curve import curve_tables, highest_rate
from tests.unit.bench.samples import curve, puts


@pytest.mark.parametrize(
    ("p99s", "rate"),
    [
        ({100: 2, 1000: 5, 4000: 125}, 2000),
        ({100: 2, 500: 60, 1000: 5, 4000: 125}, 2000),
        ({100: 2, 1000: 5}, 1000),
        ({100: 25, 1000: 50}, 0),
    ],
)
def test_the_highest_rate_is_where_the_99th_percentile_last_reaches_the_limit(p99s, rate):
    assert highest_rate(puts("zetcd", 0, p99s)) == pytest.approx(rate)


def test_quick_refusals_are_no_throughput():
    served, refused = puts("zetcd", 0, {100: 2, 1000: 1})
    assert highest_rate([served, refused._replace(failed=1)]) == 100


def test_a_round_with_failed_calls_counts_against_its_system():
    points = [each._replace(failed=int(each.system == "zetcd")) for each in curve()]
    assert curve_tables(points)[1].rows[0][-1] == "failed"


def test_one_slow_point_does_not_end_a_curve_and_two_do():
    points = puts("zetcd", 0, {100: 40, 500: 40, 1500: 5, 3000: 40, 4500: 40})
    assert [is_overloaded(points[:count]) for count in (3, 4, 5)] == [False, False, True]


def test_each_cell_has_the_median_of_the_rounds():
    rows = {table.name: table.rows for table in curve_tables(curve())}
    assert [row[2:] for row in rows["latency"][:2]] == [
        ("100", "2.00", "3.00", "4.00", "6.00"),
        ("500", "2.50", "5.00", "5.00", "10.0"),
    ]
    assert rows["rates"][0][2:] == ("500", "1,500")
    assert rows["idle"] == (("2.00", "4.00"),)
