"""Tests that a token bucket drains, refills over time, and never exceeds its burst size."""

from __future__ import annotations

from zetcd.common.token_bucket import TokenBucket


def test_a_burst_then_the_rate() -> None:
    bucket = TokenBucket(per_second=10, burst=3)
    assert [bucket.spend(1, 100.0) for _ in range(4)] == [True, True, True, False]
    assert [bucket.spend(1, 100.25) for _ in range(3)] == [True, True, False]
    assert [bucket.spend(1, 1000.0) for _ in range(4)] == [True, True, True, False]


def test_earned_tokens_end_at_the_burst() -> None:
    bucket = TokenBucket(per_second=0, burst=2)
    assert bucket.spend(2, 0.0)
    bucket.tokens += 100
    assert [bucket.spend(1, 0.0) for _ in range(3)] == [True, True, False]


def test_time_that_stands_still_or_goes_back_gives_nothing() -> None:
    bucket = TokenBucket(per_second=10, burst=1)
    assert bucket.spend(1, 100.0)
    assert not bucket.spend(1, 50.0)
    assert not bucket.spend(1, 100.0)


def test_time_pays_a_debt() -> None:
    bucket = TokenBucket(per_second=10, burst=5, now=100.0)
    assert bucket.available_at(5) == 100.0
    bucket.tokens -= 24
    assert bucket.available_at(1) == 102.0
    assert not bucket.spend(1, 101.5)
    assert bucket.spend(1, 102.0)
