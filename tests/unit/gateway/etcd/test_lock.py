"""Tests for retried and abandoned Lock and Campaign calls.

There must be only one owner, and the gateway must never renew a lease on a client's behalf.
"""

from __future__ import annotations

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import TERM
from zetcd.api.http2.frames import pack_rst_stream
from zetcd.errors import LeaderChanged, MutexSessionExpired, NoLeader
from zetcd.gateway.etcd.lock import SESSION_TTL_SECONDS
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.proto import v3election_pb2, v3lock_pb2
from zetcd.messages.codec import encode
from zetcd.messages.kv import DeleteRangeRequest, Event, EventType, KeyValue, ResponseHeader
from zetcd.messages.lease import LeaseGrantRequest, LeaseRevokeRequest
from zetcd.messages.node import ProposeRefused, WatchDelivery, WatchForward
from zetcd.messages.watch import WatchCreateRequest, WatchResponse

CANCEL = 8
HEADER = ResponseHeader(7, 5)


class Queue(EtcdStage):
    """A stage with a lock or election named ``n`` and leases 1 to 3."""

    def __init__(self, path, kind):
        super().__init__()
        self.path, self.kind, self.client = path, kind, self.peer()
        self.store(LeaseGrantRequest(600, lease) for lease in (1, 2, 3))

    def send(self, lease):
        return self.begin(self.client, self.path, self.kind(name=b"n", lease=lease))

    def join(self, lease):
        stream = self.send(lease)
        self.finish()
        return stream

    def abandon(self, stream):
        self.client.send(pack_rst_stream(stream, CANCEL))
        self.turn()

    def keys(self):
        """Return the keys in queue order."""
        self.finish()
        found = self.call("KV/Range", pb.RangeRequest(key=b"n/", range_end=b"n0"), pb.RangeResponse)
        return [each.key for each in sorted(found.kvs, key=lambda kv: kv.create_revision)]

    def release(self, key, *then, **response):
        """Delete a key, apply the requests in ``then`` and notify the key's watchers."""
        self.store([DeleteRangeRequest(key)])
        deleted = KeyValue(key, 0, self.applier.state.current_revision)
        self.store(then)
        response = response or {"events": (Event(EventType.DELETE, deleted),)}
        for sent in [each for each in self.to_watch if isinstance(each, WatchForward)]:
            if isinstance(sent.request, WatchCreateRequest) and sent.request.key == key:
                self.to_watch.remove(sent)
                bodies = (
                    WatchResponse(HEADER, 1, 0, created=True),
                    WatchResponse(HEADER, 1, 0, **response),
                )
                told = tuple((sent.request.stream_id, encode(each)) for each in bodies)
                self.step_node(WatchDelivery(sent.session_id, told))
        self.finish()

    def owns(self, stream):
        return self.has_ended(self.client, stream) and self.client.status(stream)[0] == 0


@pytest.fixture(params=["lock", "campaign"])
def queue(request):
    if request.param == "lock":
        return Queue("/v3lockpb.Lock/Lock", v3lock_pb2.LockRequest)
    return Queue("/v3electionpb.Election/Campaign", v3election_pb2.CampaignRequest)


def test_the_owner_keeps_its_key_if_it_asks_again_and_gives_that_up(queue):
    assert queue.owns(queue.join(1))
    again = queue.send(1)
    queue.turn()
    queue.abandon(again)
    assert not queue.owns(queue.join(2))
    assert queue.keys() == [b"n/1", b"n/2"]


def test_a_call_that_ends_late_leaves_the_key_that_its_retry_holds(queue):
    queue.join(1)
    late = queue.join(2)
    # The member serving the late call is paused, so the call does not see the deletion.
    queue.store([DeleteRangeRequest(b"n/1")])
    assert queue.owns(queue.join(2))
    queue.abandon(late)
    assert queue.keys() == [b"n/2"]


def test_a_call_that_ends_late_leaves_the_place_of_a_later_call(queue):
    queue.join(1)
    late = queue.join(2)
    queue.store([DeleteRangeRequest(b"n/2")])
    queue.join(2)
    queue.abandon(late)
    assert queue.keys() == [b"n/1", b"n/2"]


@pytest.mark.parametrize("has_answer", [True, False], ids=["waiting", "key under way"])
def test_a_waiter_that_gives_up_leaves_the_queue(queue, has_answer):
    queue.join(1)
    waiter = queue.send(2)
    queue.finish() if has_answer else queue.turn()
    assert has_answer or queue.to_raft
    queue.abandon(waiter)
    assert queue.keys() == [b"n/1"]
    assert queue.gateway.facts()["recipes"] == 0


@pytest.mark.parametrize("abandoned", [0, 1], ids=["first", "second"])
def test_of_two_calls_with_one_lease_the_remaining_one_queues_again(queue, abandoned):
    queue.join(1)
    calls = [queue.join(2), queue.join(2)]
    queue.abandon(calls.pop(abandoned))
    other = queue.join(3)
    queue.release(b"n/1")
    assert (queue.owns(other), queue.owns(calls[0])) == (True, False)
    assert queue.keys() == [b"n/3", b"n/2"]
    queue.release(b"n/3")
    assert queue.owns(calls[0])


def test_a_waiter_does_not_take_a_younger_key_of_its_lease_for_its_own(queue):
    queue.join(1)
    waiter = queue.join(2)
    queue.store([DeleteRangeRequest(b"n/2")])
    other = queue.join(3)
    queue.join(2)
    queue.release(b"n/1")
    assert (queue.owns(other), queue.owns(waiter)) == (True, False)


def test_a_waiter_whose_lease_has_ended_does_not_become_the_owner(queue):
    queue.join(1)
    waiter = queue.join(2)
    queue.store([LeaseRevokeRequest(2)])
    queue.release(b"n/1")
    assert queue.client.status(waiter)[1] == MutexSessionExpired.text


def test_a_late_call_does_not_take_the_lock_again_that_its_retry_has_released(queue):
    queue.join(1)
    late = queue.join(2)
    queue.release(b"n/1", DeleteRangeRequest(b"n/2"))
    assert queue.client.status(late)[1] == MutexSessionExpired.text
    assert queue.keys() == []


def test_a_compaction_does_not_end_a_wait(queue):
    queue.join(1)
    waiter = queue.join(2)
    queue.release(b"n/1", canceled=True, compact_revision=7)
    assert queue.owns(waiter)


@pytest.mark.parametrize(("lease", "is_renewed"), [(2, False), (0, True)])
def test_only_a_lease_that_the_client_does_not_know_is_renewed_for_it(queue, lease, is_renewed):
    queue.join(1)
    queue.join(lease)
    queue.turn(SESSION_TTL_SECONDS / 2)
    assert bool(queue.questions()) is is_renewed


@pytest.mark.parametrize("steps", [1, 2])
def test_the_lease_of_an_abandoned_call_without_one_is_revoked(queue, steps):
    call = queue.send(0)
    for _ in range(steps):
        queue.commit()
        queue.turn(0.1)
    queue.abandon(call)
    assert queue.keys() == []
    leases = queue.call("Lease/LeaseLeases", pb.LeaseLeasesRequest(), pb.LeaseLeasesResponse).leases
    assert sorted(each.ID for each in leases) == [1, 2, 3]


@pytest.mark.parametrize("is_abandoned", [False, True])
def test_a_step_that_was_lost_with_the_leader_is_repeated_unless_it_was_abandoned(
    queue, is_abandoned
):
    queue.follow(TERM)
    call = queue.send(0)
    queue.turn()
    queue.commit()
    queue.turn()
    assert len(queue.proposals()) == 1
    if is_abandoned:
        queue.abandon(call)
    queue.begin_term(TERM + 1)
    queue.finish()
    assert queue.owns(call) is not is_abandoned
    state = queue.applier.state.current_revision, len(queue.applier.lessor.leases)
    assert state == ((1, 3) if is_abandoned else (2, 4))


@pytest.mark.parametrize("error", [LeaderChanged, NoLeader])
def test_a_refused_step_of_an_abandoned_call_is_not_proposed_again(queue, error):
    call = queue.send(1)
    queue.turn()
    (proposal,) = queue.proposals()
    queue.abandon(call)
    queue.step_node(ProposeRefused(proposal.batch_id, error.number))
    queue.turn(0.1)
    assert queue.keys() == []
