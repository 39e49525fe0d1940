"""Tests that a noisy round is repeated in full, and that the quieter attempt is used."""

from __future__ import annotations

import msgspec

from bench.repeats import Round, disturbed_rounds, repeat
from bench.results import Measurement, Session
from bench.workloads import chosen
from tests.unit.bench.samples import measurement

PUTS, GETS = chosen(["put-100"]), chosen(["get-100"])


def run(system: str, number: int, rate: float, *, workload: str, disturbed: bool) -> Measurement:
    made = measurement(system, number, rate, workload=workload)
    return msgspec.structs.replace(made, disturbances=("busy",) if disturbed else ())


def a_session() -> Session:
    """Return a session with two rounds.

    In the second round, noise affects the puts on one system and the gets on both.
    """
    made = [
        run(system, number, 1000, workload=workload, disturbed=number == 1 and is_busy)
        for number in (0, 1)
        for workload, busy in (("put-100", (False, True)), ("get-100", (True, True)))
        for system, is_busy in zip(("etcd", "zetcd"), busy, strict=True)
    ]
    return Session("", "", measurements=made)


def test_the_most_disturbed_rounds_come_first() -> None:
    found = disturbed_rounds(a_session(), [PUTS, GETS])
    assert [str(each) for each in found] == ["round 2, read", "round 2, put"]


def test_a_quieter_repetition_takes_the_place_of_a_round() -> None:
    session = a_session()
    puts = Round(1, tuple(PUTS))

    def measure(again: Session, _round: Round) -> None:
        again.measurements += [
            run(system, 1, 2000, workload="put-100", disturbed=False)
            for system in ("zetcd", "etcd")
        ]

    repeat(session, puts, measure)
    rates = [(each.workload, each.round, each.report.rate) for each in session.measurements]
    assert rates == [
        *[("put-100", 0, 1000)] * 2,
        *[("get-100", 0, 1000)] * 2,
        *[("put-100", 1, 2000)] * 2,
        *[("get-100", 1, 1000)] * 2,
    ]
    assert session.notes == ["round 2, put was disturbed: these are the figures of its repetition"]


def test_a_repetition_that_is_as_noisy_or_not_whole_is_dropped() -> None:
    for systems, disturbed in ((("etcd", "zetcd"), True), (("etcd",), False)):
        session = a_session()
        runs = [run(each, 1, 2000, workload="put-100", disturbed=disturbed) for each in systems]
        repeat(
            session,
            Round(1, tuple(PUTS)),
            lambda again, _, runs=runs: again.measurements.extend(runs),
        )  # type: ignore[misc]
        assert session.measurements == a_session().measurements
        assert len(session.notes) == 1
