"""Tests for detecting unreliable measurements."""

from __future__ import annotations

import msgspec

from bench.histogram import Histogram
from bench.results import Noise, Report, Usage
from bench.trust import disturbances_of, doubts_of, void_of


def usage(foreign: float = 0.0) -> Usage:
    return Usage(foreign_cpu_seconds=foreign, wall_seconds=10.0, cores=2)


def test_a_quiet_run_is_believed() -> None:
    quiet = Report(1000, 1000, 10.0, 5.0)
    assert doubts_of(quiet, usage(), one_thread=True) == []
    assert void_of(quiet, leader_before=1, leader_after=1) == ""


def test_a_client_at_its_limit_is_named() -> None:
    busy = Report(1000, 1000, 10.0, 9.5)
    saturated = "client saturated: the server may be faster than this"
    assert doubts_of(busy, usage(), one_thread=True) == [saturated]
    assert doubts_of(busy, usage(), one_thread=False) == []
    busier = Report(1000, 1000, 10.0, 10.5)
    competing = "the client used more than 50% of the machine"
    assert doubts_of(busier, usage(), one_thread=False) == [competing]


def test_other_programs_are_noticed() -> None:
    quiet = Report(1000, 1000, 10.0, 1.0)
    assert doubts_of(quiet, usage(foreign=1.9), one_thread=False) == []
    disturbed = "other programs used more than 10% of the machine"
    assert doubts_of(quiet, usage(foreign=2.1), one_thread=False) == [disturbed]


def test_a_machine_that_does_other_things_is_noticed_around_a_run() -> None:
    slower = "the processor was more than 25% slower than at its best"
    ready = "other programs were ready to run before or after it"
    stolen = "the host gave more than 2% of the machine to others"
    noises = {
        Noise(1.2, 1.2, 1.2, 1.0, 1.0, 0.3): [],
        Noise(1.3, 1.0, 1.0): [slower],
        Noise(1.0, 1.3, 1.0): [slower],
        Noise(1.0, 1.0, 1.3): [slower],
        Noise(1.0, 1.0, 1.0, ready_before=1.1): [ready],
        Noise(1.0, 1.0, 1.0, ready_after=1.1): [ready],
        Noise(1.0, 1.0, 1.0, steal_seconds=0.5): [stolen],
    }
    for noise, expected in noises.items():
        disturbed = msgspec.structs.replace(usage(), noise=noise)
        assert disturbances_of(disturbed) == expected
        assert doubts_of(Report(1000, 1000, 10.0, 1.0), disturbed, one_thread=False) == expected


def test_an_open_loop_must_send_in_time_and_reach_its_rate() -> None:
    late = Histogram()
    for _ in range(90):
        late.record(10)
    for _ in range(10):
        late.record(8_000)
    lagging = Report(900, 900, 10.0, 1.0, lateness=late.buckets())
    assert doubts_of(lagging, usage(), one_thread=False, rate=100.0) == [
        "open loop: more than 1 % was sent over 5 ms late",
        "open loop: the rate was not reached",
    ]


def test_failed_requests_are_a_doubt_and_many_make_the_round_void() -> None:
    some = Report(1000, 1000, 10.0, 1.0, {"etcdserver: request timed out": 1})
    assert doubts_of(some, usage(), one_thread=False) == ["requests failed"]
    assert void_of(some, leader_before=1, leader_after=1) == ""
    many = Report(1000, 1000, 10.0, 1.0, {"etcdserver: request timed out": 11})
    assert void_of(many, leader_before=1, leader_after=1) == "void round: more than 1 % failed"
    assert void_of(many, leader_before=1, leader_after=1, sync_delay_ms=300) != ""
    assert void_of(many, leader_before=1, leader_after=1, sync_delay_ms=1000) == ""


def test_a_change_of_leader_makes_the_round_void() -> None:
    quiet = Report(1000, 1000, 10.0, 1.0)
    assert void_of(quiet, leader_before=1, leader_after=2) == "void round: the leader changed"
    assert void_of(Report(), leader_before=1, leader_after=1) == "void round: nothing was answered"
