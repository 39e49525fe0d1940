"""Tests for medians, spreads and ratios. Ratios are only computed between runs from the same round."""

from __future__ import annotations

import msgspec

from bench.results import Measurement, Session, Usage
from bench.summary import Spread, line_of, lines_of
from tests.unit.bench.samples import measurement, session


def test_ratios_are_formed_within_rounds() -> None:
    etcd, zetcd = lines_of(session())
    assert etcd.rate == Spread(550, 100, 1000, 2)
    assert zetcd.rate == Spread(1250, 500, 2000, 2)
    # The per-round ratios are 2,000/1,000 and 500/100, whereas the ratio of the medians would be 2.27.
    assert zetcd.rate_ratio == Spread(3.5, 2.0, 5.0, 2)
    assert etcd.rate_ratio is None


def test_a_run_without_its_counterpart_gives_no_ratio() -> None:
    runs = [measurement("etcd", 0, 1000), measurement("zetcd", 1, 2000)]
    _, zetcd = lines_of(Session("", "", measurements=runs))
    assert zetcd.rate_ratio is None
    assert zetcd.p50_ratio is None


def test_void_rounds_are_left_out_and_counted() -> None:
    runs = [
        measurement("etcd", 0, 1000),
        measurement("etcd", 1, 100, void="void round: the leader changed"),
        measurement("zetcd", 0, 900),
        measurement("zetcd", 1, 1000),
    ]
    zetcd = line_of(runs, "put-100", "zetcd", "etcd")
    assert zetcd.rate == Spread(950, 900, 1000, 2)
    assert zetcd.rate_ratio == Spread(0.9, 0.9, 0.9, 1)
    etcd = line_of(runs, "put-100", "etcd", "etcd")
    assert etcd.void_rounds == 1
    assert "void round: the leader changed" in etcd.doubts


def test_cpu_is_counted_for_every_operation_by_actor() -> None:
    line = line_of([measurement("zetcd", 0, 1000)], "put-100", "zetcd", "etcd")
    assert {actor: round(us, 6) for actor, us in line.cpu_us.items()} == {"apply": 20.0}


def test_cpu_and_instructions_are_compared_within_rounds_too() -> None:
    def run(system: str, number: int, cpu_seconds: float, instructions: int) -> Measurement:
        made = measurement(system, number, 1000)
        spent = Usage({"a": cpu_seconds, "b": 1.0}, instructions={"a": instructions, "b": 100})
        return msgspec.structs.replace(made, usage=spent)

    runs = [run("etcd", 0, 1.0, 28), run("zetcd", 0, 2.0, 412)]
    runs += [run("etcd", 1, 9.0, 412), run("zetcd", 1, 4.0, 156)]
    zetcd = line_of(runs, "put-100", "zetcd", "etcd")
    assert zetcd.cpu_ratio == Spread(1.0, 0.5, 1.5, 2)
    assert zetcd.instructions_ratio == Spread(2.25, 0.5, 4.0, 2)
    # Simulate a machine that cannot count instructions.
    runs = [measurement("etcd", 0, 1000), measurement("zetcd", 0, 1000)]
    assert line_of(runs, "put-100", "zetcd", "etcd").instructions_ratio is None


def test_disturbed_rounds_are_named_as_people_count_them() -> None:
    runs = [measurement("zetcd", each, 1000) for each in range(3)]
    runs[1] = msgspec.structs.replace(runs[1], disturbances=("other programs",))
    assert line_of(runs, "put-100", "zetcd", "etcd").disturbed_rounds == (2,)


def test_latencies_of_all_rounds_are_merged_before_a_percentile_is_taken() -> None:
    runs = [measurement("etcd", each, 600) for each in range(2)]
    line = line_of(runs, "put-100", "etcd", "etcd")
    # 1,200 operations are enough to compute p99, but not p99.9.
    assert line.latency_ms["p99"] is not None
    assert line.latency_ms["p99.9"] is None
