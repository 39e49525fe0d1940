"""Tests how a member without a leader helps its clients to find one that has."""

from __future__ import annotations

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import ALICE, NODE, TERM, Stage
from tests.unit.gateway.transport.grpc.peer import data, header_block, headers, message
from zetcd.errors import NoLeader
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.health.aside import CATCHING_UP
from zetcd.messages.client import LEADERLESS, REDIRECT, ClientHello, FrameType, pack_frame
from zetcd.messages.cluster import SnapshotReadRequest
from zetcd.messages.node import LeaderInfo, Role

NO_LEADER, LEADER = LeaderInfo(TERM, 0, Role.FOLLOWER), LeaderInfo(TERM, NODE + 1, Role.FOLLOWER)
HELLO = ClientHello(features=(REDIRECT,))
CLIENTV3, OWN_CLIENT = (b"client-api-version", b"3.7"), (b"user-agent", b"zetcdctl/0.12.0")
RETRIED = "there is no connection available"
PUT, GET = ("Put", pb.PutRequest(key=b"k")), ("Range", pb.RangeRequest(key=b"k"))


def redirects(stage, seconds):
    """Let time pass for a client that answers pings, and count its REDIRECT frames."""
    for _ in range(round(4 * seconds)):
        stage.frame(ALICE, pack_frame(FrameType.PONG, 0))
        stage.turn(0.25)
    return sum(frame[2] == FrameType.REDIRECT for frame in stage.sent.pop(ALICE, []))


@pytest.mark.parametrize("is_starting", [True, False])
def test_a_session_is_redirected_from_the_end_of_an_ordinary_election_until_there_is_a_leader(
    is_starting,
):
    stage = Stage(has_leader=not is_starting)
    assert (LEADERLESS in stage.hello(hello=HELLO).features) == is_starting
    stage.step_node(NO_LEADER)
    assert redirects(stage, 2.75) == 0
    assert redirects(stage, 10) == 10 / stage.options.ping_interval_seconds
    stage.step_node(LEADER)
    assert redirects(stage, 10) == 0
    assert LEADERLESS not in stage.hello(hello=HELLO).features


def test_a_client_that_has_not_asked_for_it_gets_no_redirect():
    stage = Stage(has_leader=False)
    stage.hello()
    assert redirects(stage, 10) == 0


def test_a_session_is_not_redirected_while_it_reads_a_snapshot():
    stage = Stage(has_leader=False)
    stage.hello(hello=HELLO)
    for _ in range(3):
        stage.request(SnapshotReadRequest())
        assert redirects(stage, 5) == 0
    assert redirects(stage, 15)


def cut_off(seconds):
    stage = EtcdStage()
    stage.step_node(NO_LEADER)
    stage.turn(seconds)
    return stage


def begin(stage, call, *metadata, service="KV"):
    peer = stage.peer()
    peer.now = stage.now
    peer.send(headers(1, header_block(f"/etcdserverpb.{service}/{call[0]}", *metadata)))
    peer.send(data(1, message(call[1].SerializeToString()), is_last=True))
    stage.turn()
    return peer


def ending(stage, peer, seconds):
    for _ in range(round(20 * seconds)):
        stage.turn(0.05)
    return peer.status(1)[1] if stage.has_ended(peer, 1) else None


@pytest.mark.parametrize("call", [PUT, GET])
@pytest.mark.parametrize(
    ("metadata", "refusal"), [([CLIENTV3], RETRIED), ([OWN_CLIENT], NoLeader.text), ([], None)]
)
def test_a_call_that_its_client_repeats_is_sent_away_after_an_ordinary_election(
    call, metadata, refusal
):
    stage, metadata = cut_off(0), [*metadata, (b"grpc-timeout", b"6S")]
    held = begin(stage, call, *metadata)
    assert ending(stage, held, 2.9) is None
    assert ending(stage, held, 0.7) == refusal
    assert ending(stage, begin(stage, call, *metadata), 0.4) == refusal
    stage.step_node(LEADER)
    stage.turn()
    assert bool(stage.proposals()) == (call is PUT and refusal is None)


@pytest.mark.parametrize("client", [CLIENTV3, OWN_CLIENT])
def test_a_serializable_read_is_still_served(client):
    stage = cut_off(4)
    peer = begin(stage, ("Range", pb.RangeRequest(key=b"k", serializable=True)), client)
    assert ending(stage, peer, 0.1) == ""


@pytest.mark.parametrize("client", [CLIENTV3, OWN_CLIENT])
def test_leases_are_still_listed(client):
    stage = cut_off(4)
    peer = begin(stage, ("LeaseLeases", pb.LeaseLeasesRequest()), client, service="Lease")
    assert ending(stage, peer, 1.1) == ""


def test_a_proposed_write_is_never_sent_away():
    stage = EtcdStage()
    peer = begin(stage, PUT, CLIENTV3)
    assert stage.proposals()
    stage.step_node(NO_LEADER)
    assert ending(stage, peer, 5) is None


@pytest.mark.parametrize("seconds", [5, 30, 100])
def test_the_retries_of_clientv3_last_until_its_deadline(seconds):
    stage = cut_off(4)
    deadline = stage.now + seconds
    for _ in range(100):
        if (left := round(1000 * (deadline - stage.now))) < 100:
            break
        peer = begin(stage, PUT, CLIENTV3, (b"grpc-timeout", b"%dm" % left))
        while ending(stage, peer, 0.05) is None:
            pass
        stage.turn(0.025)  # clientv3's own pause
    assert left < 100


@pytest.mark.parametrize("call", [PUT, GET])
@pytest.mark.parametrize("metadata", [[], [(b"grpc-timeout", b"10M")]])
def test_a_patient_call_uses_up_its_retries_no_faster_than_a_held_one(call, metadata):
    stage = cut_off(4)
    held, sent_away = begin(stage, call, *metadata), begin(stage, call, CLIENTV3, *metadata)
    assert ending(stage, sent_away, 6.8) is None
    assert not stage.has_ended(held, 1)
    assert ending(stage, sent_away, 0.5) == RETRIED
    assert stage.has_ended(held, 1)


@pytest.mark.parametrize("change", ["leader", "leader and aside", "stop"])
def test_a_call_that_was_sent_away_is_repeated_as_soon_as_the_wait_is_over(change):
    stage = cut_off(4)
    peer = begin(stage, GET, CLIENTV3)
    assert ending(stage, peer, 0.5) is None
    if change == "stop":
        stage.gateway.drain(stage.now, 5.0)
    else:
        stage.step_node(LEADER)
        stage.gateway.serving_state.record_aside(CATCHING_UP if "aside" in change else "")
        stage.gateway.update_redirection(stage.now)
    assert ending(stage, peer, 0.05) == RETRIED
