"""Tests that a key with a TTL is created and deleted together with its lease."""

from __future__ import annotations

import pytest

from tests.unit.core.apply.machine import Machine
from zetcd.core.mvcc.view import View
from zetcd.errors import EmptyKey, KeyNotFound, LeaseExist, LeaseTTLTooLarge, ZetcdError
from zetcd.messages.client import ErrorBody
from zetcd.messages.kv import (
    DeleteRangeRequest,
    KeyValue,
    PutRequest,
    PutTTLRequest,
    PutTTLResponse,
    ResponseHeader,
    TxnRequest,
)
from zetcd.messages.lease import (
    LeaseCheckpoint,
    LeaseCheckpointRequest,
    LeaseExpireRequest,
    LeaseGrantRequest,
    LeaseRevokeRequest,
)
from zetcd.messages.node import Proposal

PUT = PutTTLRequest(b"a", b"1", 30, id=7)


def kv_of(machine: Machine, key: bytes = b"a") -> KeyValue | None:
    with machine.backend.read() as transaction:
        return View(transaction).get(key)


def test_the_key_and_its_lease_are_one_change(machine: Machine) -> None:
    before = KeyValue(b"a", 2, 2, 1, b"0")
    machine.ask(PutRequest(b"a", b"0"))
    answer = machine.ask_one(PutTTLRequest(b"a", b"1", 1, prev_kv=True, id=7))
    assert answer == PutTTLResponse(ResponseHeader(3, 1), 7, 2, before)
    assert kv_of(machine) == KeyValue(b"a", 2, 3, 2, b"1", 7)
    assert list(machine.lessor.leases) == [7]


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        (PutTTLRequest(b"", b"1", 30, id=8), EmptyKey),
        (PutTTLRequest(b"a", b"", 30, ignore_value=True, id=8), KeyNotFound),
        (PutTTLRequest(b"a", b"1", 2**40, id=8), LeaseTTLTooLarge),
        (PutTTLRequest(b"a", b"1", 30, id=9), LeaseExist),
    ],
)
def test_who_is_refused_one_gets_neither(
    machine: Machine, request_: Proposal, error: type[ZetcdError]
) -> None:
    machine.ask(LeaseGrantRequest(60, 9))
    answer = machine.ask_one(request_)
    assert isinstance(answer, ErrorBody)
    assert answer.number == error.number
    assert list(machine.lessor.leases) == [9]
    assert kv_of(machine) is None


def test_the_key_ends_with_its_lease(machine: Machine) -> None:
    machine.ask(PUT)
    machine.apply(machine.entry(LeaseExpireRequest((7,), 1)))
    assert kv_of(machine) is None
    machine.ask(PUT)
    machine.ask(LeaseRevokeRequest(7))
    assert kv_of(machine) is None
    assert machine.lessor.leases == {}


@pytest.mark.parametrize(
    "request_",
    [
        DeleteRangeRequest(b"a"),
        PutRequest(b"a", b"2"),
        PutRequest(b"a", b"2", lease=9),
        TxnRequest(success=(PutRequest(b"b"), DeleteRangeRequest(b"a"))),
        LeaseRevokeRequest(7),
    ],
)
def test_the_lease_ends_with_its_key(machine: Machine, request_: Proposal) -> None:
    machine.lessor.promote(0.0, 0.0)
    machine.ask(LeaseGrantRequest(60, 9), PUT)
    # The link between the lease and its key must survive both a lease checkpoint and a restart.
    machine.apply(machine.entry(LeaseCheckpointRequest((LeaseCheckpoint(7, 12),), 1)))
    machine.restart()
    machine.ask(request_)
    assert list(machine.lessor.leases) == [9]
    machine.restart()
    assert list(machine.lessor.leases) == [9]


def test_another_time_to_live_replaces_the_first(machine: Machine) -> None:
    machine.ask(PUT, PutTTLRequest(b"a", b"", 60, ignore_value=True, id=8))
    assert [(each.id, each.granted_ttl) for each in machine.lessor.leases.values()] == [(8, 60)]
    assert kv_of(machine) == KeyValue(b"a", 2, 3, 2, b"1", 8)


def test_the_lease_stays_as_long_as_it_has_any_key(machine: Machine) -> None:
    machine.ask(PUT, PutRequest(b"a", b"2", ignore_lease=True), PutRequest(b"b", lease=7))
    machine.ask(TxnRequest(success=(DeleteRangeRequest(b"a"), PutRequest(b"c", lease=7))))
    machine.ask(DeleteRangeRequest(b"b"))
    assert list(machine.lessor.leases) == [7]
    machine.ask(DeleteRangeRequest(b"c"))
    assert machine.lessor.leases == {}


def test_a_lease_that_was_granted_by_itself_outlives_its_keys(machine: Machine) -> None:
    machine.ask(LeaseGrantRequest(60, 7), PutRequest(b"a", lease=7), DeleteRangeRequest(b"a"))
    assert list(machine.lessor.leases) == [7]
