"""Tests the synchronous client against a real cluster whose members are paused.

The other clients are tested in protocol/conformance.
"""

from __future__ import annotations

import contextlib

import pytest

from protocol.conformance.party import paused
from tests.integration.cluster import Cluster, assert_same_history, wait_until
from zetcd.client import Client, Election, LeaseSession, Lock, put
from zetcd.errors import (
    DeadlineExceeded,
    InvalidArgument,
    NotConnected,
    SessionExpired,
    UnknownOutcome,
    ZetcdError,
)

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def three(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("fence")) as cluster:
        yield cluster


@pytest.fixture
def client(three):
    with Client(three.endpoints, timeout=60) as client:
        yield client


def insist(call):
    def succeeds():
        with contextlib.suppress(ZetcdError):
            call()
            return True
        return False

    wait_until(succeeds, "the call succeeds")


def test_a_put_that_timed_out_does_not_overwrite_a_later_one(three):
    used = three.followers()[0]
    with Client(three.endpoints_from(used), timeout=60) as client:
        client.put(b"late", b"first")
        assert client.has_fence
        with paused(used):
            with pytest.raises(UnknownOutcome):
                client.put(b"late", b"old", timeout=2)
            assert client.get(b"late").kvs[0].value == b"first"
            client.put(b"late", b"new")
        with Client(used.endpoint) as there:
            insist(lambda: there.put(b"behind it", b""))
        assert client.get(b"late").kvs[0].value == b"new"
    assert_same_history(three)


def test_a_release_that_fails_is_finished_in_the_background(three, client):
    with Client(three.endpoints, timeout=1) as hasty:
        sessions = []
        insist(lambda: sessions.append(LeaseSession(hasty, 600)))
        lock = Lock(sessions[0], b"outage")
        insist(lock.acquire)
        with paused(*three.nodes):
            for _ in range(2):
                with pytest.raises(ZetcdError):
                    lock.release()
            assert not lock.is_held
        wait_until(lambda: not client.get_prefix(b"outage/").kvs, "the key is deleted")
        insist(sessions[0].close)


def test_one_lease_holds_a_name_once_and_only_while_it_lives(client):
    with LeaseSession(client, 600) as session:
        first, second = Lock(session, b"once"), Lock(session, b"once")
        first.acquire()
        assert not second.try_acquire()
        with pytest.raises(InvalidArgument, match="is already held through this lease"):
            second.acquire()
        assert client.txn().when(first.is_owner()).then(put(b"guarded", b"")).commit().succeeded
        first.release()
        assert second.try_acquire()
        assert not client.txn().when(first.is_owner()).commit().succeeded
        client.lease_revoke(session.lease_id)
        assert not second.is_held
        with pytest.raises(SessionExpired):
            first.acquire()


def test_a_waiter_that_gives_up_leaves_no_key_and_a_leader_may_campaign_again(client):
    with LeaseSession(client, 600) as one, LeaseSession(client, 600) as two:
        leader = Election(one, b"vote")
        leader.campaign(b"a")
        token = leader.fencing_token
        with pytest.raises(DeadlineExceeded):
            Election(two, b"vote").campaign(b"b", timeout=0.1)
        leader.campaign(b"again")
        [kv] = client.get_prefix(b"vote/").kvs
        assert (kv.value, kv.create_revision) == (b"again", token)
    assert not leader.is_held


def test_the_revision_to_resume_with_is_the_first_that_was_not_read(client):
    with client.watch_prefix(b"resume/") as watch:
        first = client.txn().then(put(b"resume/1", b""), put(b"resume/2", b"")).commit()
        second = client.put(b"resume/3", b"").header.revision
        assert watch.next_revision <= first.header.revision
        assert next(watch.events()).kv.key == b"resume/1"
        assert watch.next_revision == first.header.revision
        assert next(watch.events()).kv.key == b"resume/2"
        assert watch.next_revision == second


def test_the_port_of_the_etcd_api_is_named(three):
    port = three.nodes[0].client_port
    with (
        Client(f"tcp://127.0.0.1:{port}", timeout=60) as client,
        pytest.raises(NotConnected, match=f"port {port} serves the etcd API"),
    ):
        client.get(b"a")
