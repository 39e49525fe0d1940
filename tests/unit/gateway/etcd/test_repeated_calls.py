"""Tests that refusals are quick for a client with other endpoints, and slow for one without."""

import math

import pytest

from zetcd.gateway.etcd.repeated_calls import FIRST_PAUSE_SECONDS, RepeatedCalls

TIMEOUT, RETRIES, BACKOFF = 7.0, 100, 0.025


def refuse(calls, now, request=1, deadline=math.inf, round_trip=0.0):
    """Let a call arrive, and return the time of its refusal."""
    attempt = calls.arrive(request, deadline, now, round_trip=round_trip, pause_max=TIMEOUT)
    calls.record_refusal(attempt, now + attempt.pause)
    return now + attempt.pause


@pytest.mark.parametrize(
    ("members", "round_trip", "seconds_min"),
    [(1, 0, 650), (1, 0.3, 650), (2, 0, 550), (3, 0, 520), (3, 0.1, 520), (5, 0, 420)],
)
def test_the_retries_outlast_a_long_outage_of_all_endpoints(members, round_trip, seconds_min):
    endpoints, now = [RepeatedCalls() for _ in range(members)], 0.0
    for attempt in range(RETRIES):
        now = refuse(endpoints[attempt % members], now, round_trip=round_trip)
        now += BACKOFF + round_trip
    assert now > seconds_min


@pytest.mark.parametrize("absence", [0.11, 0.2, 0.45, 0.59, 0.7, 2, 30])
def test_a_loop_that_sends_the_same_request_moves_on_within_a_second(absence):
    calls, now = RepeatedCalls(), 0.0
    for _ in range(RETRIES):
        refused_at = refuse(calls, now)
        assert refused_at - now < 1
        now = refused_at + absence


def test_calls_with_the_same_request_are_told_apart_by_their_deadlines():
    calls, now = RepeatedCalls(), 0.0
    for _ in range(10):
        now = refuse(calls, now, deadline=600)
        assert refuse(calls, now, deadline=700 + 10 * now) - now == pytest.approx(
            FIRST_PAUSE_SECONDS
        )
        now += BACKOFF
    assert refuse(calls, now, deadline=600.01) - now == pytest.approx(TIMEOUT)


def test_a_call_that_finds_the_table_full_keeps_its_retries():
    calls = RepeatedCalls()
    assert max(refuse(calls, 0, request) for request in range(10_000)) == FIRST_PAUSE_SECONDS
    assert refuse(calls, 0, request=-5) == TIMEOUT
    assert refuse(calls, 2, request=-5) == 2 + FIRST_PAUSE_SECONDS
