"""Tests how a member without a leader helps its clients to find one that has."""

from __future__ import annotations

from itertools import cycle, islice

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


@pytest.mark.parametrize("members", [1, 3])
@pytest.mark.parametrize("seconds", [5, 30, 100])
def test_the_retries_of_clientv3_last_until_its_deadline(seconds, members):
    stages = [cut_off(4) for _ in range(members)]
    now = stages[0].now
    deadline = now + seconds
    for stage in islice(cycle(stages), 100):
        if (left := round(1000 * (deadline - now))) <= 0:
            break
        stage.turn(now - stage.now)
        refusal_seconds(stage, begin(stage, PUT, CLIENTV3, (b"grpc-timeout", b"%dm" % left)))
        now = stage.now + 0.025 / members  # clientv3's own pause
    assert left <= 0


def refusal_seconds(stage, peer):
    began = stage.now
    while (text := ending(stage, peer, 0.05)) is None:
        pass
    assert text == RETRIED
    return stage.now - began


def come_back(stage, call, times):
    """Repeat a call as clientv3 does if it has one endpoint. Return each pause, and whether it came with a GOAWAY."""
    attempts = []
    for _ in range(times):
        peer = begin(stage, call, CLIENTV3)
        attempts.append((refusal_seconds(stage, peer), peer.goaway() is not None))
        stage.turn(0.025)
    return attempts


@pytest.mark.parametrize("call", [PUT, GET])
def test_a_call_that_keeps_coming_back_soon_waits_as_long_as_a_held_one(call):
    pauses, _ = zip(*come_back(cut_off(4), call, 10), strict=True)
    assert pauses[-2:] == pytest.approx((7, 7), abs=0.06)


def test_a_client_behind_a_load_balancer_is_asked_to_reconnect_until_that_has_proved_useless():
    _, goaways = zip(*come_back(cut_off(4), PUT, 10), strict=True)
    assert goaways == (False, *[True] * 7, False, False)


@pytest.mark.parametrize(
    ("metadata", "keys", "seconds_between"),
    [
        ([], b"abcdefghijkl", 0),
        ([], b"k" * 12, 0.2),
        ([(b"grpc-timeout", b"5S")], b"k" * 12, 0.005),
        ([(b"grpc-timeout", b"60S")], b"k" * 12, 0.005),
    ],
)
def test_the_calls_of_a_client_with_other_endpoints_move_on_quickly(
    metadata, keys, seconds_between
):
    stage = cut_off(4)
    for key in keys:
        peer = begin(stage, ("Put", pb.PutRequest(key=bytes([key]))), CLIENTV3, *metadata)
        assert refusal_seconds(stage, peer) < 0.4
        assert peer.goaway() is None
        stage.turn(seconds_between)


def test_an_old_connection_is_replaced_even_if_no_call_comes_straight_back():
    assert come_back(cut_off(31), PUT, 1)[0][1]


@pytest.mark.parametrize("change", ["leader", "leader and aside", "stop"])
def test_a_call_that_was_sent_away_is_repeated_as_soon_as_the_wait_is_over(change):
    stage = cut_off(4)
    come_back(stage, GET, 5)
    peer = begin(stage, GET, CLIENTV3)
    assert ending(stage, peer, 0.5) is None
    if change == "stop":
        stage.gateway.drain(stage.now, 5.0)
    else:
        stage.step_node(LEADER)
        stage.gateway.serving_state.record_aside(CATCHING_UP if "aside" in change else "")
        stage.gateway.update_redirection(stage.now)
    assert ending(stage, peer, 0.05) == RETRIED
