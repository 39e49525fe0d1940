"""Tests for reading the key history up to a revision in slices, while writes and compactions continue."""

from __future__ import annotations

from random import Random

import pytest

from tests.unit.core.apply.machine import Machine
from tests.unit.core.mvcc.small_store import SmallStore
from zetcd.core.mvcc.backend import Backend, Table
from zetcd.core.mvcc.history import HistoryReader
from zetcd.core.mvcc.revision import entry_of, pack_key
from zetcd.core.mvcc.state import load_state
from zetcd.errors import Compacted
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest


def reader_of(backend: Backend) -> HistoryReader:
    with backend.read() as transaction:
        return HistoryReader(load_state(transaction), is_written=True)


def step(reader: HistoryReader, backend: Backend, bytes_max: int = 1) -> list[tuple[bytes, bytes]]:
    with backend.read() as transaction:
        return reader.step(transaction, bytes_max)


def records_of(machine: Machine) -> list[tuple[bytes, bytes]]:
    """Finish all pending compactions, and return the remaining records."""
    while machine.applier.is_compacting:
        machine.applier.compact_step(100)
    with machine.backend.read() as transaction:
        return list(transaction.table(Table.REV).scan(b"", None))


def write(rng: Random, *machines: Machine) -> None:
    key, state = b"k%d" % rng.randrange(4), machines[0].applier.state
    compaction = CompactionRequest(state.current_revision - rng.randrange(2))
    puts = [PutRequest(key, b"%d" % rng.randrange(99))] * 4
    request = rng.choice([*puts, DeleteRangeRequest(b"k", b"l"), compaction])
    for machine in machines:
        machine.ask(request)


@pytest.mark.slow
def test_a_reader_gets_the_history_of_its_moment_or_fails_and_compactions_end_alike() -> None:
    """History holds may arrive late, be released, or be lost when the apply actor restarts.

    The result is compared with a twin store that has no readers or holds.
    """
    outcomes = []
    for seed in range(40):
        rng, machine, twin = Random(seed), Machine(), Machine()
        reader, wanted, found = reader_of(machine.backend), records_of(twin), []
        for _ in range(150):
            chance = rng.random()
            if chance < 0.3:
                write(rng, machine, twin)
            elif chance < 0.55:
                machine.applier.compact_step(1)
            elif chance < 0.65:
                machine.applier.hold_history(reader.state.compact_revision)
            elif chance < 0.67:
                machine.restart()
            else:
                try:
                    found += step(reader, machine.backend)
                    if not reader.is_done:
                        continue
                    assert found == wanted, seed
                    outcomes.append("whole")
                except Compacted:
                    outcomes.append("failed")
                reader, wanted, found = reader_of(machine.backend), records_of(twin), []
        machine.applier.hold_history(None)
        assert records_of(machine) == records_of(twin), seed
    assert outcomes.count("whole") > outcomes.count("failed") > 0


def test_a_hold_lets_the_compaction_before_it_end_and_stops_later_ones() -> None:
    machine = Machine()
    for _ in range(4):
        machine.ask(PutRequest(b"k", b"v"))
    machine.ask(CompactionRequest(3))
    reader = reader_of(machine.backend)
    machine.applier.hold_history(3)
    machine.ask(CompactionRequest(5))
    assert step(reader, machine.backend) == []
    assert (reader.is_waiting, reader.delays_compaction) == (True, True)
    held = records_of(machine)
    assert [key for key, _ in held] == [pack_key(main, 0) for main in (3, 4, 5)]
    assert step(reader, machine.backend, 10**6) == held
    machine.applier.hold_history(None)
    assert records_of(machine) == held[2:]


@pytest.mark.parametrize("damage", ["entry lost", "entry changed", "key changed", "record lost"])
def test_damage_is_not_passed_on(damage: str) -> None:
    store = SmallStore()
    for key in (b"a", b"b", b"c"):
        store.put(key)
    with store.backend.write() as transaction:
        index = transaction.table(Table.INDEX)
        if damage == "record lost":
            transaction.table(Table.REV).delete(pack_key(3, 0))
        else:
            index.delete(b"b")
        if damage == "entry changed":
            index.add(b"b", entry_of(3, 0, 3, 2, 0))
        elif damage == "key changed":
            index.add(b"f", entry_of(3, 0, 3, 1, 0))
    with pytest.raises(AssertionError, match="index"):
        step(reader_of(store.backend), store.backend, 10**6)
