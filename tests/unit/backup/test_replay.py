"""Tests for splitting a log entry into its individual requests."""

from __future__ import annotations

from zetcd.backup.replay import requests_of
from zetcd.messages.auth import Caller
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import PutRequest
from zetcd.messages.lease import LeaseExpireRequest
from zetcd.messages.node import ActorRole, Origin, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry

ORIGIN = Origin(1, ActorRole.GATEWAY, 0, 7)


def split(batch: ProposalBatch) -> list[ProposalBatch]:
    entry = LogEntry(EntryType.NORMAL, 3, 9, encode(batch))
    found = list(requests_of(entry))
    assert {(each.type, each.term, each.index) for each in found} == {(EntryType.NORMAL, 3, 9)}
    return [decoder_of(ProposalBatch).decode(each.data) for each in found]


def test_each_request_keeps_its_caller() -> None:
    puts = (PutRequest(b"a"), PutRequest(b"b"), PutRequest(b"c"))
    callers = (Caller("ann"), Caller("bob"))
    found = split(ProposalBatch(ORIGIN, 1, puts, callers, b"\0\1"))
    assert [each.requests for each in found] == [(put,) for put in puts]
    assert [each.caller_of for each in found] == [b"\0", b"\1", b""]
    assert {each.callers for each in found} == {callers}


def test_leases_that_end_together_end_one_by_one() -> None:
    found = split(
        ProposalBatch(ORIGIN, 1, (LeaseExpireRequest(ids=(5, 6), term=3),), is_internal=True)
    )
    assert [each.requests for each in found] == [
        (LeaseExpireRequest(ids=(5,), term=3),),
        (LeaseExpireRequest(ids=(6,), term=3),),
    ]


def test_entries_without_requests_stay() -> None:
    for entry in (LogEntry(EntryType.NORMAL, 1, 2), LogEntry(EntryType.CONF_CHANGE, 1, 2, b"x")):
        assert list(requests_of(entry)) == [entry]
