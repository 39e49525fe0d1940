"""Tests for the order in which reads are served, and for which reads must wait when memory is low."""

from __future__ import annotations

from zetcd.gateway.pending import Pending
from zetcd.gateway.reads.read_queue import RETRY_SECONDS, ReadQueue, RunningRead
from zetcd.messages.kv import RangeRequest

MIB = 1 << 20


def answer_of(connection):
    return RunningRead(Pending(None, 1, RangeRequest(b"k"), started=0.0, deadline=1.0), connection)


def test_a_connection_with_many_reads_has_one_turn_like_any_other():
    queue = ReadQueue(MIB)
    for connection in (1, 1, 1, 1, 2, 3):
        queue.add(answer_of(connection))
    assert [queue.take().connection for _ in range(6)] == [1, 2, 3, 1, 1, 1]
    assert (queue.take(), queue.wake_at()) == (None, float("inf"))


def test_an_answer_that_waits_comes_back_in_time():
    queue, answer = ReadQueue(MIB), answer_of(1)
    queue.retry_later(answer, 5.0)
    queue.wake(5.0, 10)
    assert (queue.take(), queue.wake_at()) == (None, 5.0 + RETRY_SECONDS)
    queue.wake(queue.wake_at(), 10)
    assert queue.take() is answer


def test_when_memory_is_short_only_the_largest_grows_and_small_ones_pass():
    queue = ReadQueue(8 * MIB)
    answers = small, middle, large = [answer_of(1) for _ in range(3)]
    for answer, size in zip(answers, (100, MIB, 2 * MIB), strict=True):
        queue.hold(answer, size)
    assert [queue.must_wait(each, 0) for each in answers] == [False, False, False]
    assert [queue.must_wait(each, 5 * MIB) for each in answers] == [False, True, True]
    queue.hold(large, 4 * MIB)
    assert [queue.must_wait(each, 0) for each in answers] == [False, True, False]
    queue.hold(large, 16 * MIB)
    assert [queue.is_over_limit(each) for each in answers] == [False, False, False]
    queue.hold(middle, 9 * MIB)
    assert [queue.is_over_limit(each) for each in answers] == [False, True, False]
    queue.hold(middle, 5 * MIB)
    queue.hold(large, 0)
    assert not queue.must_wait(middle, 0)
    assert queue.held_bytes == middle.held_bytes + small.held_bytes
