"""Tests for which requests are rejected when the store is full, and when the cluster-wide alarm is raised."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from tests.unit.gateway.stage import MEMBERS, NODE, Stage, almost_full, options_of
from zetcd.core.apply import Identity, initialise
from zetcd.core.mvcc.backend import Table
from zetcd.errors import NoSpace
from zetcd.messages.client import ErrorBody
from zetcd.messages.cluster import AlarmAction, AlarmRequest, AlarmType
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import (
    CompactionRequest,
    DeleteRangeRequest,
    PutRequest,
    PutResponse,
    RangeRequest,
    TxnRequest,
)
from zetcd.messages.lease import LeaseGrantRequest, LeaseRevokeRequest
from zetcd.messages.node import ProposalBatch
from zetcd.runtime.lmdb.backend import LmdbBackend


def test_a_full_store_refuses_what_would_grow_it() -> None:
    options = options_of()
    stage = Stage(options)
    stage.hello()
    stage.do(PutRequest(b"a", bytes(10_000)))
    small = replace(options, quota_bytes=5_000)
    full = Stage(small)
    full.backend = stage.backend
    full.gateway.service.set_backend(stage.backend)
    full.hello()
    full.turn(1.0)
    for request in (
        PutRequest(b"b"),
        LeaseGrantRequest(10),
        TxnRequest((), (RangeRequest(b"a"),), (PutRequest(b"b"),)),
    ):
        request_id = full.request(request)
        full.confirm()
        assert full.error(request_id).number == NoSpace.number
    full.proposals()
    for accepted in (DeleteRangeRequest(b"a"), CompactionRequest(2), LeaseRevokeRequest(1)):
        full.request(accepted)
    full.turn()
    assert full.proposals()


def test_a_store_whose_file_cannot_grow_raises_the_alarm_without_a_quota(tmp_path: Path) -> None:
    """The alarm is replicated, so all members reject the same writes and none exhausts its memory map."""
    backend = LmdbBackend(tmp_path, map_bytes=1 << 20)
    initialise(backend, Identity(77, NODE), MEMBERS)
    with backend.write() as transaction:
        transaction.table(Table.META).put(b"filling", bytes(900_000))
    stage = Stage()
    stage.gateway.service.set_backend(backend)
    stage.hello()
    stage.turn(1.0)
    refused = stage.request(PutRequest(b"a"))
    stage.confirm()
    error = stage.error(refused)
    assert error.number == NoSpace.number
    assert "address space" in error.detail
    (proposal,) = stage.proposals()
    batch = decoder_of(ProposalBatch).decode(proposal.data)
    assert batch.requests == (AlarmRequest(AlarmAction.ACTIVATE, NODE, AlarmType.NOSPACE),)
    backend.close()


def test_free_pages_are_room_though_they_are_counted_only_when_it_matters(tmp_path: Path) -> None:
    backend = LmdbBackend(tmp_path, map_bytes=1 << 24)
    initialise(backend, Identity(77, NODE), MEMBERS)
    for content in (bytes(900_000), b""):
        with backend.write() as transaction:
            transaction.table(Table.META).put(b"filling", content)
    size = backend.size()
    assert size.used_bytes < 100_000
    assert backend.size(exact_from=size.file_bytes * 2).used_bytes > 900_000
    # Including free pages, the file uses less than half of the quota. Adding this value's size would exceed the quota.
    stage = Stage(replace(options_of(), quota_bytes=2_000_000, request_bytes_max=1 << 21))
    stage.gateway.service.set_backend(backend)
    stage.hello()
    stage.turn(1.0)
    stage.request(PutRequest(b"a", bytes(1_200_000)))
    stage.turn()
    assert len(stage.proposals()) == 1
    backend.close()


def make_room(stage: Stage, revision: int) -> None:
    stage.do(DeleteRangeRequest(b"a"))
    stage.do(CompactionRequest(revision, physical=True))
    while stage.applier.is_compacting:
        stage.applier.compact_step(100)


def test_an_alarm_is_not_raised_if_there_is_room_again_when_it_is_due() -> None:
    stage = almost_full()
    stage.turn(1.0)
    stage.request(PutRequest(b"b"))
    stage.confirm()
    stage.commit()
    stage.do(AlarmRequest(AlarmAction.DEACTIVATE, NODE, AlarmType.NOSPACE))
    # The write is rejected again, but it is too soon to raise another alarm.
    refused = stage.do(PutRequest(b"b"))
    assert isinstance(refused, ErrorBody)
    assert refused.number == NoSpace.number
    make_room(stage, 3)
    stage.turn(1.0)
    stage.commit()
    assert not stage.applier.alarms.active
    assert isinstance(stage.do(PutRequest(b"b")), PutResponse)


def test_a_full_store_raises_the_alarm_until_it_is_on_and_until_somebody_ends_it() -> None:
    stage = almost_full()
    stage.turn(1.0)
    stage.request(PutRequest(b"b"))
    for _ in range(3):
        stage.request(PutRequest(b"b"))
        stage.confirm()
    (proposal,) = stage.proposals()
    batch = decoder_of(ProposalBatch).decode(proposal.data)
    assert batch.requests == (AlarmRequest(AlarmAction.ACTIVATE, NODE, AlarmType.NOSPACE),)
    # The alarm proposal is lost, so the next rejected write raises the alarm again.
    stage.request(PutRequest(b"b"))
    stage.confirm()
    stage.turn(1.0)
    stage.commit()
    assert stage.applier.alarms.active
    stage.request(PutRequest(b"b"))
    stage.confirm()
    stage.turn(1.0)
    assert not stage.proposals()
    # Freeing space is not enough to clear the alarm, which applies to every member.
    make_room(stage, 3)
    stage.turn(1.0)
    refused = stage.do(PutRequest(b"b"))
    assert isinstance(refused, ErrorBody)
    assert refused.number == NoSpace.number
    stage.do(AlarmRequest(AlarmAction.DEACTIVATE, NODE, AlarmType.NOSPACE))
    assert isinstance(stage.do(PutRequest(b"b")), PutResponse)
