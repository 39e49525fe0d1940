"""Checks the manual's table of what a starting, replaying or lagging member does with each kind of call."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.unit.gateway.auth.guarded_stage import ENABLE, GRANT, SCENE, GuardedStage
from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.stage import ALICE, NODE, TERM, Stage
from tests.unit.gateway.transport.grpc.peer import data, header_block, headers, message
from zetcd.api.http2.frames import GOAWAY
from zetcd.core.apply.batch_execution import error_body
from zetcd.errors import Code, NoLeader, RetryClass, UserEmpty
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.health.aside import CATCHING_UP
from zetcd.messages.auth import AuthenticateRequest
from zetcd.messages.client import ErrorBody, FrameType, GoAway, pack_frame
from zetcd.messages.cluster import StatusRequest
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import PutRequest, RangeRequest
from zetcd.messages.lease import LeaseKeepAliveRequest
from zetcd.messages.node import LeaderInfo, ProposeRefused, RaftStatusRequest, Role
from zetcd.messages.watch import WatchCreateRequest

CLIENTV3, OWN_CLIENT = (b"client-api-version", b"3.7"), (b"user-agent", b"zetcd-standby/0.11.0")
NEEDS_LEADER = (b"hasleader", b"true")
RETRIED, NO_LEADER = "there is no connection available", NoLeader.text
WATCH = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k"))
#: Each kind of call, as a gRPC method and request, and as a native request.
CALLS = {
    "Status": ("Maintenance/Status", pb.StatusRequest(), StatusRequest()),
    "serializable read": (
        "KV/Range",
        pb.RangeRequest(key=b"k", serializable=True),
        RangeRequest(b"k", serializable=True),
    ),
    "linearizable read": ("KV/Range", pb.RangeRequest(key=b"k"), RangeRequest(b"k")),
    "login": ("Auth/Authenticate", pb.AuthenticateRequest(name="a"), AuthenticateRequest("a", "")),
    "write": ("KV/Put", pb.PutRequest(key=b"k"), PutRequest(b"k")),
    "lease renewal": ("Lease/LeaseKeepAlive", pb.LeaseKeepAliveRequest(), LeaseKeepAliveRequest(1)),
    "new watch": ("Watch/Watch", WATCH, WatchCreateRequest(1, b"k")),
}
NATIVE_EXCEPTIONS = {
    (call, "starting"): "hold" for call in ("new watch", "linearizable read", "login")
}


def cells():
    page = (Path(__file__).parents[4] / "docs/internals/serving.md").read_text()
    lines = page[page.index("| Call | starting |") :].partition("\n\n")[0].splitlines()
    (_, *states), _, *rows = [line.strip("| ").split(" | ") for line in lines]
    assert [row[0] for row in rows] == list(CALLS)
    return [(row[0], *cell) for row in rows for cell in zip(states, row[1:], strict=True)]


class StartingStage(EtcdStage):
    def step_node(self, message) -> None:
        is_first = type(message) is LeaderInfo and message.role is Role.LEADER
        super().step_node(LeaderInfo(TERM, 0, Role.FOLLOWER) if is_first else message)


def become(stage, state):
    serving_state = stage.gateway.service.serving_state
    if state != "starting":
        serves_from = 1000 if "replaying" in state else 0
        stage.step_node(LeaderInfo(TERM, NODE + 1, Role.FOLLOWER, serves_from=serves_from))
    serving_state.record_aside(CATCHING_UP if "aside" in state else "")
    serving_state.record_repair("store" if state == "damaged" else "")
    stage.gateway.update_redirection(stage.now)
    return stage


def begin(stage, call, *metadata, age=0.0):
    path, request, _ = CALLS[call]
    stage.gateway.transport.delay_handshakes(0.0)
    peer = stage.peer()
    peer.now = stage.now = stage.now + age
    peer.send(headers(1, header_block(f"/etcdserverpb.{path}", *metadata)))
    is_last = call not in ("lease renewal", "new watch")
    peer.send(data(1, message(request.SerializeToString()), is_last=is_last))
    run(stage, 0.0, 0.3)
    return peer


def run(stage, *steps):
    for seconds in steps:
        stage.turn(seconds)


def ending(stage, peer):
    return peer.status(1)[1] if stage.has_ended(peer, 1) else None


def handling(stage, *, is_answered):
    if is_answered or stage.taken(RaftStatusRequest):
        return "serve"
    is_forwarded = stage.gateway.service.has_leader and (stage.proposals() or stage.questions())
    return "forward" if is_forwarded else "hold"


@pytest.mark.parametrize(("call", "state", "expected"), cells())
def test_the_etcd_gateway_follows_the_table(call, state, expected):
    stage = become(StartingStage(), state)
    peer = begin(stage, call, CLIENTV3, (b"grpc-timeout", b"5S"))
    run(stage, 0.1)
    if expected == "send away":
        assert peer.status(1)[0] == Code.UNAVAILABLE
        assert ending(stage, peer) in (RETRIED, "etcdserver: server stopped")
    else:
        assert not ending(stage, peer)
        assert handling(stage, is_answered=stage.has_ended(peer, 1)) == expected


@pytest.mark.parametrize(("call", "state", "expected"), cells())
def test_the_native_gateway_follows_the_table(call, state, expected):
    stage = become(Stage(has_leader=False), state)
    stage.hello()
    kind = FrameType.WATCH if call == "new watch" else FrameType.REQ
    stage.frame(ALICE, pack_frame(kind, 1, encode(CALLS[call][2])))
    run(stage, 0.0)
    for proposal in stage.proposals() if state == "starting" else ():
        stage.step_node(ProposeRefused(proposal.batch_id, NoLeader.number))
    run(stage, 0.3)
    bodies = [body for _, body in stage.received()]
    errors = [each for each in bodies if isinstance(each, ErrorBody)]
    assert all(each.retry == RetryClass.SAFE for each in errors)
    is_refused = errors or any(isinstance(each, GoAway) for each in bodies)
    found = "send away" if is_refused else handling(stage, is_answered=bodies)
    assert found == (
        "serve" if call == "Status" else NATIVE_EXCEPTIONS.get((call, state), expected)
    )


@pytest.mark.parametrize(
    ("call", "metadata", "at_start"),
    [
        ("new watch", [NEEDS_LEADER], RETRIED),
        ("new watch", [NEEDS_LEADER, CLIENTV3], RETRIED),
        ("new watch", [NEEDS_LEADER, OWN_CLIENT], NO_LEADER),
        ("lease renewal", [NEEDS_LEADER, CLIENTV3], RETRIED),
        ("login", [NEEDS_LEADER, CLIENTV3], RETRIED),
        ("write", [NEEDS_LEADER, CLIENTV3], RETRIED),
        ("write", [NEEDS_LEADER], NO_LEADER),
        ("Status", [NEEDS_LEADER, CLIENTV3], NO_LEADER),
    ],
)
def test_no_leader_is_final_only_after_the_first_leader(call, metadata, at_start):
    stage = StartingStage()
    assert ending(stage, begin(stage, call, *metadata)) == at_start
    become(stage, "serving").step_node(LeaderInfo(TERM, 0, Role.FOLLOWER))
    assert ending(stage, begin(stage, call, *metadata)) == NO_LEADER


@pytest.mark.parametrize("metadata", [[], [OWN_CLIENT]])
def test_a_starting_member_holds_the_watch_of_a_client_that_may_not_reopen_it(metadata):
    stage = StartingStage()
    assert ending(stage, begin(stage, "new watch", *metadata)) is None


@pytest.mark.parametrize(("age", "reconnects"), [(0.5, False), (1.5, True)])
def test_a_client_of_a_starting_member_reconnects_once_a_second(age, reconnects):
    peer = begin(StartingStage(), "new watch", CLIENTV3, age=age)
    assert any(each.kind == GOAWAY for each in peer.frames) == reconnects


@pytest.mark.parametrize("state", ["starting", "replaying"])
@pytest.mark.parametrize("call", ["login", "lease renewal"])
@pytest.mark.parametrize("metadata", [[CLIENTV3], []])
def test_clientv3_repeats_a_login_or_renewal_that_was_held_for_too_long(state, call, metadata):
    stage = become(StartingStage(), state)
    peer = begin(stage, call, *metadata)
    run(stage, stage.options.request_timeout_seconds, 0.1)
    assert (peer.status(1)[1] == RETRIED) == bool(metadata)
    assert not stage.gateway.facts()["pending"]


def test_a_returning_member_delays_handshakes_again_only_after_a_while():
    stage = become(StartingStage(), "replaying")
    delays = [stage.gateway.transport.handshake_delay]
    become(stage, "replaying, aside")
    for seconds in (2.0, 1.0):
        stage.turn(seconds)
        delays.append(stage.gateway.transport.handshake_delay)
    assert delays == [0.75, 0.0, 0.75]


def test_a_watch_of_our_clients_is_sent_away_only_after_the_renewal_that_follows_it():
    stage = become(Stage(), "replaying, aside")
    stage.hello()
    stage.frame(ALICE, pack_frame(FrameType.WATCH, 9, encode(WatchCreateRequest(9, b"k"))))
    run(stage, 0.0, 0.05)
    stage.request(LeaseKeepAliveRequest(1))
    run(stage, 0.3)
    assert (len(stage.questions()), stage.received()) == (1, [])


@pytest.mark.parametrize(
    ("applied", "is_unconfirmed"),
    [((*SCENE, GRANT, ENABLE), False), ((*SCENE[:2], ENABLE), True), ((), True)],
    ids=["the user", "no such user yet", "no authentication yet"],
)
@pytest.mark.parametrize("client", [CLIENTV3, OWN_CLIENT])
def test_a_renewal_waits_or_moves_if_the_stale_store_cannot_confirm_its_token(
    applied, is_unconfirmed, client
):
    current = GuardedStage(*SCENE, GRANT, ENABLE)
    stage = EtcdStage(current.options)
    stage.gateway.service.set_backend(GuardedStage(*applied).backend)
    peer = begin(
        become(stage, "replaying"), "lease renewal", client, (b"token", current.token.encode())
    )
    questions = stage.questions()
    assert any(each.callers for each in questions) != is_unconfirmed
    for anonymous in [each for each in questions if not each.callers]:
        stage.answer_questions(anonymous, decoder_of(ErrorBody).decode(error_body(UserEmpty())))
    run(stage, 0.1)
    assert ending(stage, peer) is None
    run(become(stage, "replaying, aside"), 0.1, 0.1)
    assert ending(stage, peer) == (RETRIED if is_unconfirmed and client == CLIENTV3 else None)
