"""Tests that a fenced write has no effect, even after evictions from the fence table or a restart."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.unit.core.apply.machine import MEMBERS, Machine
from zetcd.backup.replay import requests_of
from zetcd.core.apply.tables import Identity, reset_for_new_cluster
from zetcd.errors import Fenced
from zetcd.messages.client import ErrorBody
from zetcd.messages.cluster import AlarmAction, AlarmRequest, AlarmType, PublishRequest
from zetcd.messages.fence import WRITE_ID, Fence, FenceResponse
from zetcd.messages.kv import PutRequest

PUT = PutRequest(b"a", b"1")


def happens(machine, session, request_id, index=0):
    before = machine.applier.state.current_revision
    [answer] = machine.ask(PUT, write_ids=WRITE_ID.pack(session, index, request_id))
    is_refused = isinstance(answer, ErrorBody) and answer.number == Fenced.number
    assert machine.applier.state.current_revision == before + (not is_refused)
    return not is_refused


def publish(machine, member, log_version):
    machine.apply(machine.entry(PublishRequest(MEMBERS[member], log_version=log_version)))


def test_a_fence_concerns_one_session_up_to_its_request():
    machine = Machine()
    machine.ask(fences=(Fence(7, 5), Fence(7, 3)))
    machine.restart()
    assert [happens(machine, 7, each) for each in (1, 5, 6)] == [False, False, True]
    assert happens(machine, 9, 5)


def test_the_table_is_bounded_and_the_floor_spares_writes_without_a_write_id():
    machine = Machine(fenced_sessions_max=4)
    for session in range(1, 41):
        machine.ask(fences=(Fence(session, 5),))
    assert list(machine.applier.fences.sessions) == [37, 38, 39, 40]
    assert not happens(machine, 1, 5)
    assert not happens(machine, 99, 1, index=35)
    assert happens(machine, 99, 1, index=36)
    assert happens(machine, 0, 0)


@pytest.mark.slow
@given(st.lists(st.tuples(st.lists(st.integers(1, 8), max_size=5), st.booleans()), max_size=12))
def test_no_fenced_write_happens_and_restarts_change_nothing(steps):
    steady, restarted = Machine(fenced_sessions_max=3), Machine(fenced_sessions_max=3)
    fenced = []
    for sessions, restarts in steps:
        request_id = len(fenced) + 1
        fenced += [(session, request_id, steady.index) for session in sessions]
        for machine in (steady, restarted):
            machine.ask(fences=tuple(Fence(session, request_id) for session in sessions))
        if restarts:
            restarted.restart()
        assert dict(steady.applier.fences.sessions) == dict(restarted.applier.fences.sessions)
        assert steady.applier.fences.floor == restarted.applier.fences.floor
    assert not any(happens(restarted, *write) for write in fenced)


@pytest.mark.parametrize("alarm", [AlarmType.NOSPACE, AlarmType.CORRUPT])
def test_no_alarm_refuses_a_fence(alarm):
    machine = Machine()
    machine.ask(AlarmRequest(AlarmAction.ACTIVATE, 1, alarm))
    [answer] = machine.ask(fences=(Fence(7, 5),))
    assert isinstance(answer, FenceResponse)


def test_only_a_member_of_an_earlier_version_empties_the_table():
    machine = Machine()
    publish(machine, 0, 3)
    machine.ask(fences=(Fence(7, 5),))
    publish(machine, 0, 3)
    publish(machine, 1, 3)
    assert not happens(machine, 7, 5)
    publish(machine, 1, 2)
    assert happens(machine, 7, 5)
    # Simulate a fence that a member has retained from before it was rolled back.
    machine.ask(fences=(Fence(8, 5),))
    publish(machine, 1, 3)
    assert happens(machine, 8, 5)


def test_a_restored_cluster_has_no_floor_above_its_indexes():
    machine = Machine(fenced_sessions_max=1)
    for session in (1, 2, 3):
        machine.ask(fences=(Fence(session, 5),))
    with machine.backend.write() as transaction:
        reset_for_new_cluster(transaction, Identity(10, 1), MEMBERS)
    machine.restart()
    assert happens(machine, 3, 5)


def test_a_restore_to_the_middle_of_an_entry_skips_the_same_writes():
    machine = Machine()
    machine.ask(fences=(Fence(7, 5),))
    write_ids = WRITE_ID.pack(9, 0, 1) + WRITE_ID.pack(7, 0, 5) + WRITE_ID.pack(7, 0, 6)
    entry = machine.entry(PUT, PUT, PUT, write_ids=write_ids)
    refused = []
    for offset, part in enumerate(requests_of(entry)):
        part = type(part)(part.type, part.term, entry.index + offset, part.data)
        refused.append(machine.apply(part).counts.fenced)
    assert refused == [0, 1, 0]
