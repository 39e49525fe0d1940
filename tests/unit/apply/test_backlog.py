"""During a long entry a keep-alive is answered, unless an entry that waits could change the answer."""

import pytest

from tests.unit.apply.machine import Machine
from tests.unit.apply.test_lease_queries import LEADER, ORIGIN, answers_of, query
from tests.unit.apply.test_users_and_roles import NOW, set_up
from tests.unit.auth.cast import by
from zetcd.apply.backlog import Backlog
from zetcd.apply.lease_queries import LeaseQueries
from zetcd.errors import LimitReached, PermissionDenied
from zetcd.messages.auth import UserAddRequest
from zetcd.messages.client import ErrorBody
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, PutTTLRequest
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
)
from zetcd.messages.node import LeaderQuery

DELETION = DeleteRangeRequest(b"k", b"l")
_BODY = decoder_of(tuple[LeaseKeepAliveResponse | ErrorBody, ...])


@pytest.fixture
def machine():
    """Lease 7 has no keys, lease 8 has many, lease 9 ends with its key."""
    machine = Machine(slice_keys=10)
    machine.lessor.promote(0.0, 0.0)
    machine.ask(LeaseGrantRequest(60, 7), LeaseGrantRequest(60, 8))
    machine.ask(PutTTLRequest(b"k", b"v", ttl=60, id=9))
    machine.ask(*[PutRequest(b"k%d" % number, lease=8) for number in range(50)])
    return machine


def during(machine, long_request, following, lease):
    """Ask for a keep-alive at 30 s, within a long entry; return the answers then, and those after all entries."""
    queries, early = LeaseQueries(machine.applier, machine.backend), []
    backlog = Backlog(machine.index)
    entries = [machine.entry(long_request), machine.entry(following)]
    backlog.add(entries)
    queries.step(query(LeaseKeepAliveRequest(lease), read_index=machine.index))

    def pause():
        early.extend(answers_of(queries.ready(LEADER, 30.0, backlog).answers))
        return 30.0

    machine.applier.apply_entries(entries[:1], 0.0, pause)
    machine.apply(entries[1])
    late = answers_of(queries.ready(LEADER, 70.0).answers)
    return [each.ttl for each in early], [each.ttl for each in late]


@pytest.mark.parametrize(
    ("long_request", "following", "lease", "early", "late"),
    [
        (DELETION, PutRequest(b"a"), 7, [60], []),
        (LeaseRevokeRequest(8), PutRequest(b"a"), 7, [60], []),
        (LeaseRevokeRequest(8), PutRequest(b"a"), 8, [0], []),
        (DELETION, LeaseRevokeRequest(7), 7, [], [0]),
        (DELETION, PutRequest(b"a"), 9, [], [0]),
        (DELETION, LeaseGrantRequest(99, 5), 5, [], [99]),
        # It would have expired at 60 s without the renewal during the wait.
        (DELETION, UserAddRequest("u", password_hash=b"hash"), 7, [], [60]),
    ],
)
def test_a_keep_alive_during_a_long_entry(machine, long_request, following, lease, early, late):
    assert during(machine, long_request, following, lease) == (early, late)


def test_more_keys_than_an_answer_can_carry_are_refused(machine):
    queries = LeaseQueries(machine.applier, machine.backend, keys_bytes_max=100)
    queries.step(query(LeaseTimeToLiveRequest(8, keys=True), LeaseKeepAliveRequest(8)))
    (answer,) = queries.ready(LEADER, 1.0).answers
    refused, renewed = _BODY.decode(answer.body)
    assert (refused.number, renewed.ttl) == (LimitReached.number, 60)
    assert "the limit is 100" in refused.detail


def test_one_foreign_key_among_many_forbids_a_keep_alive():
    machine = Machine()
    machine.lessor.promote(0.0, 0.0)
    machine.ask(*set_up())
    queries, root = LeaseQueries(machine.applier, machine.backend), (by("root", NOW),)

    def keep_alive():
        body = encode((LeaseKeepAliveRequest(3),))
        queries.step(LeaderQuery(ORIGIN, 5, body, 0, 1, (by("bo", NOW),)))
        return _BODY.decode(queries.ready(LEADER, 1.0).answers[0].body)[0]

    machine.ask(*[PutRequest(b"/w/%d" % number, lease=3) for number in range(99)], callers=root)
    assert keep_alive().ttl == 60
    machine.ask(PutRequest(b"/x", lease=3), callers=root)
    assert keep_alive().number == PermissionDenied.number
