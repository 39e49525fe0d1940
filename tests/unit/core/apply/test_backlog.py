"""Tests for keep-alives that arrive while a long-running entry is being applied.

Such a keep-alive gets a response unless a pending entry could invalidate that response.
"""

from contextlib import closing

import pytest

from tests.unit.core.apply.lease_queries import LEADER, ORIGIN, answers_of, query
from tests.unit.core.apply.machine import Machine
from tests.unit.core.apply.sample_users import NOW, set_up
from tests.unit.core.auth.cast import by
from zetcd.core.apply.backlog import RANGES_MAX, Backlog
from zetcd.core.apply.lease_queries import LeaseQueries
from zetcd.core.mvcc.state import load_state
from zetcd.core.mvcc.view import View
from zetcd.errors import LimitReached, PermissionDenied
from zetcd.messages.auth import UserAddRequest
from zetcd.messages.client import ErrorBody
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, PutTTLRequest, TxnRequest
from zetcd.messages.lease import (
    LeaseCheckpoint,
    LeaseCheckpointRequest,
    LeaseExpireRequest,
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from zetcd.messages.node import LeaderQuery
from zetcd.runtime.lmdb.backend import LmdbBackend

DELETION = DeleteRangeRequest(b"k", b"l")
_BODY = decoder_of(tuple[LeaseKeepAliveResponse | LeaseTimeToLiveResponse | ErrorBody | None, ...])


@pytest.fixture
def machine():
    """Return a machine with four leases.

    Lease 7 has no keys, lease 8 has many, and leases 9 and 10 are removed along with their keys.
    """
    machine = Machine(slice_keys=10)
    machine.lessor.promote(0.0, 0.0)
    machine.ask(LeaseGrantRequest(60, 7), LeaseGrantRequest(60, 8))
    machine.ask(PutTTLRequest(b"k", b"v", ttl=60, id=9), PutTTLRequest(b"t", b"v", ttl=60, id=10))
    machine.ask(*[PutRequest(b"k%d" % number, lease=8) for number in range(50)])
    return machine


def checkpoint(lease, remaining_ttl):
    return LeaseCheckpointRequest((LeaseCheckpoint(lease, remaining_ttl),), 1)


def in_pause(machine, long_request, following, asked, now=30.0, **batch):
    """Submit a lease query during a long-running entry, and then apply the remaining entries.

    Return the queries and the responses that were ready at the first pause.
    """
    queries, turns = LeaseQueries(machine.applier, machine.backend), []
    backlog = Backlog(machine.index)
    entries = [machine.entry(long_request, **batch), machine.entry(*following, **batch)]
    backlog.add(entries)
    queries.step(asked)

    def pause():
        turns.append(queries.ready(LEADER, now, backlog))
        return now

    machine.applier.apply_entries(entries[:1], 0.0, pause)
    machine.apply(entries[1])
    return queries, turns[0]


def ttls(ready):
    """Return the TTL from each response, or None for a request that was left unanswered."""
    (answer,) = ready.responses
    bodies = _BODY.decode(answer.body)
    assert bool(answer.error) == (None in bodies)
    return [None if each is None else each.ttl for each in bodies]


PUT = [PutRequest(b"a")]
MANY_RANGES = [DeleteRangeRequest(b"x%d" % number, b"y") for number in range(RANGES_MAX + 1)]


@pytest.mark.parametrize(
    ("long_request", "following", "lease", "early", "late"),
    [
        (DELETION, PUT, 7, 60, 60),
        (LeaseRevokeRequest(8), PUT, 7, 60, 60),
        (LeaseRevokeRequest(8), PUT, 8, 0, 0),
        (DELETION, [LeaseRevokeRequest(7)], 7, None, 0),
        (DELETION, [LeaseExpireRequest((7,), 1)], 7, None, 0),
        (DELETION, [LeaseGrantRequest(99, 5)], 5, None, 99),
        (DELETION, [LeaseGrantRequest(99, 7)], 7, 60, 60),
        (DELETION, [UserAddRequest("u", password_hash=b"hash")], 7, 60, 60),
        (DELETION, PUT, 9, None, 0),
        (DELETION, PUT, 10, 60, 60),
        (DELETION, [DeleteRangeRequest(b"s", b"t")], 10, 60, 60),
        (DELETION, [PutRequest(b"t")], 10, None, 0),
        (DELETION, [PutTTLRequest(b"t", b"v", ttl=60, id=11)], 10, None, 0),
        (DELETION, [DeleteRangeRequest(b"s", b"\0")], 10, None, 0),
        (DELETION, [TxnRequest((), (TxnRequest((), (DeleteRangeRequest(b"t"),)),))], 10, None, 0),
        # These leases would have expired at 60 s if they had not been renewed while the keep-alive was waiting.
        (DELETION, [TxnRequest((), (), (PutRequest(b"t"),))], 10, None, 60),
        (DELETION, MANY_RANGES, 10, None, 60),
    ],
)
def test_a_keep_alive_during_a_long_entry(machine, long_request, following, lease, early, late):
    machine.ask(LeaseGrantRequest(45, 1))
    asked = query(LeaseKeepAliveRequest(lease), LeaseKeepAliveRequest(1), read_index=machine.index)
    queries, ready = in_pause(machine, long_request, following, asked)
    assert ttls(ready) == [early, 45]
    assert len(queries) == 0
    queries.step(asked)
    assert ttls(queries.ready(LEADER, 70.0)) == [late, 45]


@pytest.mark.parametrize(
    ("applied", "waiting", "promised"),
    [(40, [], None), (0, [35], None), (40, [0, 50], None), (40, [0], 40), (40, [35, 0], 35)],
)
def test_no_more_is_promised_than_any_next_leader_gives(machine, applied, waiting, promised):
    machine.apply(machine.entry(checkpoint(7, applied)))
    following = [*PUT, *[checkpoint(7, each) for each in waiting]]
    _, ready = in_pause(machine, DELETION, following, query(LeaseKeepAliveRequest(7)))
    assert ttls(ready) == [promised]
    assert ready.checkpoints == (() if promised else (LeaseCheckpoint(7, 0),))
    assert machine.lessor.time_to_live(7, 30.0).ttl == 60


def test_a_void_entry_clears_no_checkpoint(machine):
    machine.apply(machine.entry(checkpoint(7, 40)))
    void = LeaseCheckpointRequest((LeaseCheckpoint(7, 0),), 0)
    _, ready = in_pause(machine, DELETION, [void], query(LeaseKeepAliveRequest(7)))
    assert ttls(ready) == [None]


def test_a_checkpoint_that_is_not_committed_yet_must_be_cleared_too(machine):
    machine.ask(LeaseGrantRequest(1000, 2))
    assert machine.lessor.checkpoints_due(100.0, 9) == (LeaseCheckpoint(2, 900),)
    _, ready = in_pause(machine, DELETION, PUT, query(LeaseKeepAliveRequest(2)), 101.0)
    assert (ttls(ready), ready.checkpoints) == ([None], (LeaseCheckpoint(2, 0),))


def test_a_leader_that_is_behind_honours_the_renewal_of_the_former_one(machine):
    machine.apply(machine.entry(checkpoint(7, 5)))
    machine.lessor.demote()
    machine.lessor.promote(10.0, 1.0)
    _, ready = in_pause(machine, DELETION, [checkpoint(7, 0)], query(LeaseKeepAliveRequest(7)))
    assert ttls(ready) == [None]
    assert 7 not in machine.lessor.expired(70.9, 9)
    assert 7 in machine.lessor.expired(71.0, 9)


def test_a_lease_is_renewed_while_raft_holds_entries_back(machine):
    asked = query(LeaseKeepAliveRequest(7), read_index=machine.index + 3)
    queries, ready = in_pause(machine, DELETION, PUT, asked)
    assert ready.responses == ()
    machine.ask(*PUT)
    assert [each.ttl for each in answers_of(queries.ready(LEADER, 70.0).responses)] == [60]


def test_time_to_live_during_a_long_entry(machine):
    questions = [LeaseTimeToLiveRequest(each) for each in (7, 8, 9)]
    asked = query(*questions, LeaseTimeToLiveRequest(7, keys=True))
    _, ready = in_pause(machine, DELETION, [checkpoint(8, 40)], asked)
    assert ttls(ready) == [30, None, None, None]


@pytest.mark.parametrize("changes_users", [False, True])
def test_a_forbidden_keep_alive_renews_nothing_during_a_long_entry(changes_users):
    machine, root = Machine(slice_keys=10), (by("root", NOW),)
    machine.lessor.promote(0.0, 0.0)
    machine.ask(*set_up())
    keys = [PutRequest(b"k%d" % number) for number in range(50)]
    machine.ask(PutRequest(b"/x", lease=3), *keys, callers=root)
    asked = LeaderQuery(ORIGIN, 5, encode((LeaseKeepAliveRequest(3),)), 0, 1, (by("bo", NOW),))
    following = [UserAddRequest("u", password_hash=b"hash")] if changes_users else PUT
    _, ready = in_pause(machine, DELETION, following, asked, callers=root)
    (body,) = _BODY.decode(ready.responses[0].body)
    assert body is None if changes_users else body.number == PermissionDenied.number
    assert machine.lessor.time_to_live(3, 30.0).ttl == 30


def test_readers_see_all_keys_of_an_expiring_lease_or_none(tmp_path):
    with closing(LmdbBackend(tmp_path, map_bytes=1 << 26)) as backend:
        machine, seen = Machine(backend, slice_keys=10), []
        machine.lessor.promote(0.0, 0.0)
        machine.ask(LeaseGrantRequest(60, 7), LeaseGrantRequest(5, 8))
        machine.ask(*[PutRequest(b"k%d" % number, lease=8) for number in range(3_000)])
        before = machine.applier.state.current_revision
        queries, backlog = LeaseQueries(machine.applier, backend), Backlog(machine.index)
        entry = machine.entry(LeaseExpireRequest(tuple(machine.lessor.expired(6.0, 9)), 1))
        backlog.add([entry])

        def stored():
            with backend.read() as transaction:
                return View(transaction).count(b"k", b"l"), load_state(transaction).current_revision

        def pause():
            asked = LeaseKeepAliveRequest(7), LeaseKeepAliveRequest(8)
            queries.step(query(*asked, read_index=entry.index))
            seen.append((stored(), ttls(queries.ready(LEADER, 6.0, backlog))))
            return 6.0

        machine.applier.apply_entries([entry], 6.0, pause)
        assert len(seen) >= 3
        assert seen == [((3_000, before), [60, 0])] * len(seen)
        assert stored() == (0, before + 1)


def test_more_keys_than_an_answer_can_carry_are_refused(machine):
    queries = LeaseQueries(machine.applier, machine.backend, keys_bytes_max=100)
    queries.step(query(LeaseTimeToLiveRequest(8, keys=True), LeaseKeepAliveRequest(8)))
    (answer,) = queries.ready(LEADER, 1.0).responses
    refused, renewed = _BODY.decode(answer.body)
    assert (refused.number, renewed.ttl) == (LimitReached.number, 60)
    assert "the limit of 100" in refused.detail


def test_one_foreign_key_among_many_forbids_a_keep_alive():
    machine = Machine()
    machine.lessor.promote(0.0, 0.0)
    machine.ask(*set_up())
    queries, root = LeaseQueries(machine.applier, machine.backend), (by("root", NOW),)

    def keep_alive():
        body = encode((LeaseKeepAliveRequest(3),))
        queries.step(LeaderQuery(ORIGIN, 5, body, 0, 1, (by("bo", NOW),)))
        return _BODY.decode(queries.ready(LEADER, 1.0).responses[0].body)[0]

    machine.ask(*[PutRequest(b"/w/%d" % number, lease=3) for number in range(99)], callers=root)
    assert keep_alive().ttl == 60
    machine.ask(PutRequest(b"/x", lease=3), callers=root)
    assert keep_alive().number == PermissionDenied.number
