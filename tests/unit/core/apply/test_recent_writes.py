"""Tests that the response to a fence either lists the executed writes or reports that they are unknown."""

from __future__ import annotations

from tests.unit.core.apply.machine import Machine
from zetcd.core.apply.recent_writes import CHUNK_BYTES, CHUNKS_MAX, RecentWrites
from zetcd.messages.fence import WRITE_ID, Fence
from zetcd.messages.kv import PutRequest


def write_ids(session, *ids):
    return b"".join(WRITE_ID.pack(session, 0, each) for each in ids)


def test_writes_that_failed_or_never_came_are_not_listed():
    machine = Machine()
    good, bad = PutRequest(b"a"), PutRequest(b"a", lease=404)
    machine.ask(good, good, bad, good, good, write_ids=write_ids(7, 1, 4, 3, 2) + write_ids(9, 5))
    [answer] = machine.ask(fences=(Fence(7, 6, first_id=2, revision=1),))
    assert (answer.is_known, answer.executed) == (True, (2, 4))


def test_after_a_restart_only_later_writes_are_known():
    machine = Machine()
    machine.ask(PutRequest(b"a"), write_ids=write_ids(7, 1))
    machine.restart()
    machine.ask(PutRequest(b"a"), write_ids=write_ids(7, 2))
    answers = machine.ask(fences=(Fence(7, 3, 1, 1), Fence(7, 3, 2, 2), Fence(7, 3, 3, 3)))
    assert [each.is_known for each in answers] == [False, False, True]


def test_what_was_dropped_is_not_known():
    recent = RecentWrites(1, is_first=True)
    recent.add(write_ids(7, 1), 2)
    others = write_ids(9, 1) * (CHUNK_BYTES // WRITE_ID.size + 1)
    for revision in range(3, 2 + CHUNKS_MAX):
        recent.add(others, revision)
    assert recent.executed(Fence(7, 1, 1, 1)) == (1,)
    recent.add(others, 2 + CHUNKS_MAX)
    assert recent.executed(Fence(7, 1, 1, 1)) is None


def test_a_session_number_within_another_write_id_is_no_write():
    recent = RecentWrites(1, is_first=True)
    recent.add(WRITE_ID.pack(9, 7, 7) + write_ids(9, 3), 2)
    assert recent.executed(Fence(7, 100, 1, 1)) == ()


def test_the_fences_of_one_entry_do_bounded_work():
    recent = RecentWrites(1, is_first=True)
    recent.add(write_ids(7, *range(1, 1001)), 2)
    answers = [recent.executed(Fence(7, 5, 5, 1)) for _ in range(100)]
    assert (answers[0], answers[-1]) == ((5,), None)
    recent.begin_entry()
    assert recent.executed(Fence(7, 5, 5, 1)) == (5,)
