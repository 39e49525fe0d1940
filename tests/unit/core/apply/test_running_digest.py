"""Tests for when the running digest starts and stops, and for which writes it covers.

The tests in tests/property check that members with identical stores compute the same digest.
"""

from __future__ import annotations

import pytest

from tests.unit.core.apply.machine import MEMBERS, Machine
from zetcd.common.version import LOG_VERSION
from zetcd.core.apply import Identity
from zetcd.core.apply.running_digest import STEP_BYTES, load_digest
from zetcd.core.apply.tables import DIGEST_KEY, reset_for_new_cluster
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.hash import LIVE_HASH_KEY
from zetcd.messages.auth import RoleAddRequest, UserAddRequest
from zetcd.messages.cluster import AlarmAction, AlarmRequest, AlarmType, ClusterVersionRequest
from zetcd.messages.digest import DigestQuery
from zetcd.messages.kv import DeleteRangeRequest, PutRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.node import HashProgress, Proposal
from zetcd.messages.raft import ConfChange, ConfChangeType

BEGIN = ClusterVersionRequest(LOG_VERSION)
DIFFERENT = [
    PutRequest(b"a", b"1"),
    PutRequest(b"a", b"2"),
    DeleteRangeRequest(b"old"),
    DeleteRangeRequest(b"missing"),
    LeaseGrantRequest(10, 7),
    LeaseGrantRequest(11, 7),
    UserAddRequest("al"),
    RoleAddRequest("al"),
    AlarmRequest(AlarmAction.ACTIVATE, 1, AlarmType.NOSPACE),
    ConfChange(ConfChangeType.REMOVE_NODE, 2),
]


def after(*requests: Proposal | ConfChange) -> Machine:
    machine = Machine()
    for each in (PutRequest(b"old"), *requests):
        machine.apply(machine.change(each) if isinstance(each, ConfChange) else machine.entry(each))
    return machine


def digest_of(machine: Machine) -> int | None:
    return machine.applier.digest.at(machine.index)


def rows_of(machine: Machine) -> list[bytes | None]:
    with machine.backend.read() as transaction:
        return [transaction.table(Table.META).get(each) for each in (DIGEST_KEY, LIVE_HASH_KEY)]


@pytest.mark.parametrize("is_before", [False, True])
def test_every_kind_of_change_counts_before_and_after_the_beginning(is_before: bool) -> None:
    logs = [(each, BEGIN) if is_before else (BEGIN, each) for each in DIFFERENT]
    assert len({digest_of(after(*each)) for each in logs}) == len(DIFFERENT)


def test_a_difference_stays_when_the_key_is_written_again() -> None:
    one, other = (after(BEGIN, each, PutRequest(b"a")) for each in DIFFERENT[:2])
    assert digest_of(one) != digest_of(other)


def test_the_previous_release_finds_no_row_and_the_next_upgrade_begins_again() -> None:
    assert rows_of(after()) == [None, None]
    lower = ClusterVersionRequest(LOG_VERSION - 1, is_downgrade=True)
    lowered = after(BEGIN, lower, PutRequest(b"a"))
    assert (digest_of(lowered), rows_of(lowered)) == (None, [None, None])
    raised = digest_of(after(BEGIN, lower, PutRequest(b"a"), BEGIN))
    assert raised == digest_of(after(PutRequest(b"a"), BEGIN)) is not None


def test_a_restored_store_has_none() -> None:
    machine = after(BEGIN)
    with machine.backend.write() as transaction:
        reset_for_new_cluster(transaction, Identity(10, 1), MEMBERS)
    assert rows_of(machine) == [None, None]


def test_a_step_is_bounded_by_bytes_and_a_restart_continues() -> None:
    machine = after(*(PutRequest(b"%d" % at, bytes(STEP_BYTES)) for at in range(3)), BEGIN)
    places = []
    for _ in range(4):
        machine.restart()
        with machine.backend.read() as transaction:
            stored = load_digest(transaction, machine.index)
            assert load_digest(transaction, machine.index + 1) is None
        places.append("complete" if stored.is_complete else stored.resume_key)
        machine.apply(machine.entry(is_internal=True))
    assert places == [b"1", b"2", b"old", "complete"]


def test_answers() -> None:
    machine = after(BEGIN, PutRequest(b"a"))
    answers = [machine.applier.digest.respond(DigestQuery(2, 1, 5, at)) for at in (1, 2, 3, 4)]
    done = HashProgress.DONE
    expected = [HashProgress.COMPACTED, done, done, HashProgress.BEHIND]
    assert [each.progress for each in answers] == expected
    assert [each.hash for each in answers[1:3]] == [digest_of(after(BEGIN)), digest_of(machine)]
