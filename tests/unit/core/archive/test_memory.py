"""Tests that members agree on whether their cluster is being archived."""

from __future__ import annotations

from zetcd.core.archive.memory import OwnArchive, PersistedArchiveState, next_state


def exchanged(memories, *indexes):
    """Exchange reports between members, given each one's archived index, or None if it has no archiver."""
    for _ in range(3):
        heard = [each.cluster for each in memories]
        memories = [
            next_state(memory, index and OwnArchive(index, 0), heard, 1000)
            for memory, index in zip(memories, indexes, strict=True)
        ]
    assert len({each.cluster for each in memories}) == 1
    return memories


def test_the_record_outlives_every_machine_that_is_replaced_in_turn():
    memories = exchanged([PersistedArchiveState()] * 3, 9, None, None)
    for lost in range(3):
        memories[lost] = PersistedArchiveState()
        memories = exchanged(memories, None, None, None)
    assert (memories[0].cluster.is_archived, memories[0].cluster.index) == (True, 9)


def test_archiving_ends_with_the_last_archiver_and_an_absent_member_does_not_revive_it():
    *present, absent = exchanged([PersistedArchiveState()] * 3, 9, 8, None)
    present = exchanged(present, None, 9)
    assert present[0].cluster.is_archived
    memories = exchanged([*exchanged(present, None, None), absent], None, None, None)
    assert not memories[0].cluster.is_archived
    assert exchanged(memories, None, None, 12)[0].cluster.is_archived
