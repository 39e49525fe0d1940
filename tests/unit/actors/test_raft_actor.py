"""Tests for the raft actor and its corner cases.

Three nodes with real wal and apply actors run in a single thread.
"""

from __future__ import annotations

import dataclasses
import socket
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from random import Random

import pytest
import structlog
import zmq

from tests.doubles.clock import ManualClock
from tests.doubles.links import FrameInFlight, MemoryNetwork, MemoryPeerLinks
from tests.doubles.mailbox import MemoryMailbox, MemoryPost
from tests.unit.actors.memory_cluster import GATEWAY, TICK_SECONDS, MemoryCluster
from zetcd.actors import raft_actor
from zetcd.actors.actor import APPLY, RAFT, SUPERVISOR, WAL, WATCH
from zetcd.actors.raft.setting import raft_options
from zetcd.actors.raft_actor import RaftActor
from zetcd.actors.run import ActorContext
from zetcd.common.revisions import clock_floor
from zetcd.config import parse_config
from zetcd.config.sections import RaftConfig
from zetcd.core.apply.recovery import bump_entry
from zetcd.errors import NoLeader, PortInUse, Stopped
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest
from zetcd.messages.lease import (
    LeaseKeepAliveRequest,
)
from zetcd.messages.node import (
    ActorReport,
    ApplyResults,
    Drained,
    Hello,
    LeaderInfo,
    LeaderQuery,
    LeaderRequest,
    Propose,
    ProposeRefused,
    RaftStatusRequest,
    ReadIndex,
    ReadIndexResult,
    Role,
    Shutdown,
    TransferLeader,
)
from zetcd.messages.raft import ConfState, HardState, LogIdentity, SnapshotMetadata
from zetcd.messages.storage import (
    Appended,
    ApplyState,
    StorageAppend,
    StorageApply,
    WalState,
)
from zetcd.runtime.mailbox import Address
from zetcd.runtime.peers.links import KIND_CONTROL, KIND_RAFT, PeerFrame

# --- normal operation -----------------------------------------------------------------------------


def test_a_leader_is_elected_and_everybody_is_told(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    for node in cluster.nodes:
        assert node.info.leader == leader.id
        for neighbour in (node.gateway, node.supervisor, node.watch):
            assert neighbour.of(LeaderInfo)[-1] == node.info
        # Terms never decrease, and no message is sent twice in a row.
        infos = node.gateway.of(LeaderInfo)
        assert [each.term for each in infos] == sorted(each.term for each in infos)
        assert all(one != other for one, other in pairwise(infos))


def test_a_neighbour_that_starts_later_is_told_who_leads(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    leader.restart_gateway()
    cluster.settle()
    [info] = leader.gateway.of(LeaderInfo)
    assert (info.term, info.leader, info.role) == (leader.info.term, leader.id, Role.LEADER)
    assert info.serves_from is not None


def test_a_put_is_answered_with_its_revision_on_whichever_node(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    followers = cluster.others(leader)
    revisions = [
        node.put(b"k%d" % number).header.revision
        for number, node in enumerate((leader, followers[0], leader, followers[1]))
    ]
    assert revisions == [2, 3, 4, 5]
    # Only the node that received the request responds.
    assert [len(node.gateway.of(ApplyResults)) for node in (leader, *followers)] == [2, 1, 1]
    cluster.advance(0.2)
    cluster.assert_in_step()


def test_members_published_their_attributes_and_peers_follow_the_table(
    cluster: MemoryCluster,
) -> None:
    cluster.start()
    cluster.advance(3.0)
    for node in cluster.nodes:
        assert node.links.peers == {
            each.id: each.config.initial_advertise_peer_urls for each in cluster.others(node)
        }


def test_a_leader_hands_leadership_over_when_asked(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    target = cluster.others(leader)[1]
    # The transfer also works when it is requested through a follower.
    cluster.others(leader)[0].tell(RAFT, TransferLeader(target.id))
    cluster.settle()
    assert target.is_leader
    assert target.info.term == leader.info.term


# --- without a leader -----------------------------------------------------------------------------


def test_without_a_leader_everything_is_refused_at_once(cluster: MemoryCluster) -> None:
    node = cluster.nodes[0]
    node.start()
    cluster.settle()
    batch_id = node.propose(PutRequest(b"a"))
    cluster.settle()
    assert node.gateway.of(ProposeRefused) == [ProposeRefused(batch_id, NoLeader.number)]
    assert node.read_index().error == NoLeader.number
    assert node.ask_leader(LeaseKeepAliveRequest(1)).error == NoLeader.number


def test_a_minority_stops_to_lead_and_refuses(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    for other in cluster.others(leader):
        other.kill()
    cluster.advance(2.5)
    assert leader.info.leader == 0
    batch_id = leader.propose(PutRequest(b"a"))
    cluster.settle()
    assert ProposeRefused(batch_id, NoLeader.number) in leader.gateway.of(ProposeRefused)


# --- restarts -------------------------------------------------------------------------------------


def test_a_restarted_apply_loses_nothing_and_does_nothing_twice(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    for _ in range(3):
        leader.put(b"a")
    leader.kill(APPLY)
    # Entries committed while the apply actor is down are retained for its next incarnation.
    batches = [cluster.others(leader)[0].propose(PutRequest(b"a")) for _ in range(3)]
    cluster.settle()
    leader.start(APPLY)
    cluster.settle()
    assert all(cluster.others(leader)[0].is_answered(each) for each in batches)
    answer = leader.put(b"a")
    assert answer.header.revision == 8
    cluster.advance(0.2)
    cluster.assert_in_step()


def test_an_apply_whose_store_was_lost_rebuilds_it_from_the_log(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    for number in range(20):
        leader.put(b"k%d" % number)
    leader.kill(APPLY)
    (Path(leader.config.store_dir()) / "trust").unlink()
    leader.start(APPLY)
    cluster.settle()
    assert leader.put(b"b").header.revision == 22
    cluster.advance(0.2)
    cluster.assert_in_step()


@pytest.mark.parametrize("is_power_loss", [False, True])
def test_a_member_that_restarts_catches_up(cluster: MemoryCluster, is_power_loss: bool) -> None:
    leader = cluster.start()
    member = cluster.others(leader)[0]
    leader.put(b"a")
    member.kill(RAFT, WAL, is_power_loss=is_power_loss)
    for number in range(30):
        leader.put(b"k%d" % number)
    member.start(WAL, RAFT)
    cluster.wait_for_leader()
    cluster.advance(1.0)
    cluster.assert_in_step()
    assert member.put(b"b").header.revision == 33


def test_a_leader_whose_raft_and_wal_restart_is_replaced_and_loses_nothing(
    cluster: MemoryCluster,
) -> None:
    leader = cluster.start()
    answers = [leader.put(b"a") for _ in range(5)]
    leader.kill(RAFT, WAL, is_power_loss=True)
    assert cluster.wait_for_leader(but=leader) is not leader
    leader.start(WAL, RAFT)
    cluster.advance(1.0)
    assert leader.put(b"a").header.revision == answers[-1].header.revision + 1
    cluster.advance(0.2)
    cluster.assert_in_step()


def test_apply_may_be_ahead_of_a_restarted_log(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    leader.put(b"a")
    durable = leader.disk.process_crash()
    leader.put(b"b")
    leader.kill(RAFT, WAL)
    leader.disk = durable
    leader.start(WAL, RAFT)
    cluster.settle()
    cluster.wait_for_leader()
    cluster.advance(1.0)
    cluster.assert_in_step()
    assert leader.put(b"c").header.revision == 4


def test_what_a_gone_gateway_said_last_is_not_acted_upon(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    before = leader.status().last_index
    dead = leader.gateway
    leader.restart_gateway()
    leader.turn()
    for _ in range(3):
        leader.post.deliver(
            dead.mailbox,
            RAFT,
            leader.raft.mailbox.incarnation,
            Propose(1, encode(PutRequest(b"x"))),
        )
    cluster.settle()
    assert leader.status().last_index == before


def test_what_was_meant_for_a_gone_raft_is_not_acted_upon(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    old = leader.raft.mailbox.incarnation
    leader.kill(RAFT, WAL)
    leader.start(WAL, RAFT)
    cluster.advance(0.1)
    before = leader.status().last_index
    proposal = Propose(1, encode(PutRequest(b"x")))
    leader.post.deliver(leader.gateway.mailbox, RAFT, old, proposal)
    cluster.settle()
    assert leader.status().last_index == before
    assert not leader.gateway.of(ProposeRefused)


def test_wal_alone_must_not_restart(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    leader.kill(WAL)
    leader.start(WAL)
    with pytest.raises(AssertionError, match="wal and raft actors must restart together"):
        cluster.settle()
    leader.kill()


# --- timing ---------------------------------------------------------------------------------------


def test_a_pause_of_the_process_is_not_the_silence_of_its_peers(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    cluster.clock.advance(30.0)
    cluster.advance(1.0)
    assert leader.is_leader
    assert {node.info.term for node in cluster.nodes} == {leader.info.term}


def test_a_late_tick_is_seen_in_the_metrics(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    cluster.clock.advance(0.5)
    cluster.settle()
    late_ms = float(dict(leader.raft.facts())["tick_late_ms_max"])
    assert 460 <= late_ms <= 500


def test_heartbeats_leave_on_time_while_the_own_wal_is_stuck(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    stuck = leader.actors.pop(WAL)
    answers = [leader.put(b"a") for _ in range(10)]
    cluster.advance(5.0)
    assert leader.is_leader
    assert answers[-1].header.revision == 11
    leader.actors[WAL] = stuck
    cluster.settle()
    cluster.assert_in_step()


# --- bad input ------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", [KIND_RAFT, KIND_CONTROL, 99])
@pytest.mark.parametrize("body", [b"", b"\xc1", b"\x91\x00", b"\x91" * 20_000, encode(Hello())])
def test_a_malformed_frame_is_dropped(cluster: MemoryCluster, kind: int, body: bytes) -> None:
    leader = cluster.start()
    peer = cluster.others(leader)[0].id
    cluster.network.deliver(FrameInFlight(peer, leader.id, kind, body, is_urgent=True))
    cluster.settle()
    assert leader.put(b"a").header.revision == 2


# --- shutdown -------------------------------------------------------------------------------------


def test_a_leader_that_stops_hands_leadership_over_first(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    term = leader.info.term
    leader.shut_down(RAFT)
    cluster.settle()
    successor = cluster.wait_for_leader(but=leader)
    assert successor.info.term == term + 1
    cluster.advance(0.3)
    assert not leader.raft.is_running
    assert leader.supervisor.of(Drained)


def test_a_leader_that_stops_waits_for_a_slow_vote(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    term = leader.info.term
    wals = [(other, other.actors.pop(WAL)) for other in cluster.others(leader)]
    leader.shut_down(RAFT, drain_seconds=3.5)
    cluster.advance(1.5)
    assert leader.raft.is_running
    for other, wal in wals:
        other.actors[WAL] = wal
    assert cluster.wait_for_leader(but=leader).info.term == term + 1


def test_a_stopping_member_accepts_nothing_new(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    leader.shut_down(RAFT)
    batch_id = leader.propose(PutRequest(b"a"))
    cluster.settle()
    assert leader.gateway.of(ProposeRefused) == [ProposeRefused(batch_id, Stopped.number)]


@pytest.mark.parametrize(("drain_seconds", "seconds"), [(1.0, 0.9), (5.0, 1.1)])
def test_a_leader_that_nobody_can_follow_stops_in_time(cluster, drain_seconds, seconds):
    leader = cluster.start()
    for other in cluster.others(leader):
        other.kill()
    cluster.advance(0.1)
    leader.shut_down(RAFT, drain_seconds=drain_seconds)
    cluster.advance(seconds)
    assert not leader.raft.is_running


def test_a_follower_stops_at_once(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    follower = cluster.others(leader)[0]
    follower.shut_down(RAFT)
    cluster.settle()
    assert not follower.raft.is_running
    assert leader.is_leader


def test_a_lone_leader_stops_at_once(tmp_path: Path) -> None:
    cluster = MemoryCluster(tmp_path, "a")
    leader = cluster.start()
    assert leader.put(b"a").header.revision == 2
    leader.shut_down(RAFT)
    cluster.settle()
    assert not leader.raft.is_running
    cluster.close()


# --- the raft actor in isolation, with mailboxes as its neighbours --------------------------------


class Alone:
    """A harness that runs a raft actor, with the test acting as the wal and apply actors."""

    def __init__(self) -> None:
        self.clock = ManualClock(10.0)
        self.context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self.config = parse_config('name = "a"\n')
        self.post = MemoryPost(raft_actor.INBOX)
        self.boxes = {
            each: MemoryMailbox(self.post, each, 1)
            for each in (SUPERVISOR, WAL, APPLY, WATCH, GATEWAY)
        }
        mailbox = MemoryMailbox(self.post, RAFT, 2)
        setting = ActorContext(self.config, self.clock, mailbox, self.context)
        self.links = MemoryPeerLinks(MemoryNetwork(), self.config.member_id())
        self.actor = RaftActor(setting, self.links, Random(1))
        for each in self.boxes.values():
            each.greet(RAFT)
        self.turn()
        for each in self.boxes.values():
            each.receive(100)

    def turn(self) -> None:
        self.actor.run_once()

    def received(self, address: Address) -> list[object]:
        return [each.message for each in self.boxes[address].receive(1000)]

    def persist(self) -> None:
        """Simulate a wal actor that persists every append immediately."""
        self.turn()
        while appends := [m for m in self.received(WAL) if isinstance(m, StorageAppend)]:
            for append in appends:
                self.boxes[WAL].send(RAFT, Appended(append.responses))
            self.turn()

    def start_core(self) -> None:
        me = self.config.member_id()
        self.boxes[WAL].send(
            RAFT, WalState(HardState(), SnapshotMetadata(0, 0, ConfState()), 0, (), ())
        )
        self.boxes[APPLY].send(RAFT, ApplyState(0, 0, ConfState((me,))))
        self.turn()


@pytest.fixture
def alone() -> Iterator[Alone]:
    alone = Alone()
    yield alone
    alone.context.term()


def test_raft_stops_at_once_if_its_log_is_not_there_yet(alone: Alone) -> None:
    alone.boxes[SUPERVISOR].send(RAFT, Shutdown(1.0))
    alone.turn()
    assert not alone.actor.is_running
    assert Drained() in alone.received(SUPERVISOR)


def test_before_its_log_is_there_raft_answers_that_nobody_leads(alone: Alone) -> None:
    gateway = alone.boxes[GATEWAY]
    for message in (Propose(1, b""), ReadIndex(2), RaftStatusRequest(3), TransferLeader()):
        gateway.send(RAFT, message)
    alone.turn()
    answers = alone.received(GATEWAY)
    assert ProposeRefused(1, NoLeader.number) in answers
    assert ReadIndexResult(2, 0, NoLeader.number) in answers
    assert len(answers) == 3
    assert dict(alone.actor.facts()) == {"role": "starting"}


def test_nothing_is_handed_to_an_apply_that_has_not_said_where_it_stands(alone: Alone) -> None:
    alone.start_core()
    alone.boxes[APPLY] = MemoryMailbox(alone.post, APPLY, 3)
    alone.boxes[APPLY].greet(RAFT)
    alone.turn()
    # As the only member, the node becomes leader and commits the first entry of its term.
    alone.clock.advance(1.0)
    alone.persist()
    assert dict(alone.actor.facts())["committed"] == "1"
    assert not [m for m in alone.received(APPLY) if isinstance(m, StorageApply)]
    alone.boxes[APPLY].send(RAFT, ApplyState(0, 0, ConfState((alone.config.member_id(),))))
    alone.turn()
    (handed,) = [m for m in alone.received(APPLY) if isinstance(m, StorageApply)]
    assert [entry.index for entry in handed.entries] == [1]


def test_a_new_lessor_answers_only_after_what_the_one_before_proposed(alone: Alone) -> None:
    """If the new lessor responded earlier, it could renew leases that are about to be revoked."""
    alone.start_core()
    alone.clock.advance(1.0)
    alone.persist()
    alone.boxes[APPLY].send(RAFT, Propose(1, b"in the log"))
    alone.turn()
    alone.boxes[APPLY].send(RAFT, Propose(2, b"from beyond the grave"))
    alone.boxes[APPLY] = MemoryMailbox(alone.post, APPLY, 3)
    alone.boxes[APPLY].greet(RAFT)
    alone.turn()
    alone.boxes[GATEWAY].send(RAFT, LeaderRequest(1, encode((LeaseKeepAliveRequest(1),))))
    alone.turn()
    facts = dict(alone.actor.facts())
    assert (facts["committed"], facts["last_index"]) == ("1", "2")
    (query,) = [m for m in alone.received(APPLY) if isinstance(m, LeaderQuery)]
    assert query.read_index == 2


def test_warnings_about_peers_do_not_flood_the_log(alone: Alone) -> None:
    with structlog.testing.capture_logs() as logs:
        for _ in range(100):
            alone.links.arrived.append(PeerFrame(7, KIND_RAFT, memoryview(b"x")))
            alone.turn()
            alone.clock.advance(TICK_SECONDS)
        alone.clock.advance(5.0)
        alone.turn()
    assert [(each["log_level"], each["count"]) for each in logs] == [
        ("warning", 1),
        ("warning", 99),
    ]


def test_a_report_says_where_raft_stands(alone: Alone) -> None:
    alone.start_core()
    alone.clock.advance(TICK_SECONDS)
    alone.turn()
    alone.actor.report(0.0)
    reports = [m for m in alone.received(SUPERVISOR) if isinstance(m, ActorReport)]
    facts = dict(reports[-1].facts)
    assert list(facts) == sorted(facts)
    assert {"term", "role", "leader", "committed", "applied"} <= set(facts)


# --- building the actor ---------------------------------------------------------------------------


def test_every_limit_of_the_configuration_reaches_the_core() -> None:
    changed = {
        "append_bytes_max": 4_096,
        "inflight_messages_max": 3,
        "inflight_bytes_max": 70_000,
        "uncommitted_bytes_max": 1_100_000,
        "unstable_bytes_max": 1_200_000,
        "unstable_writes_max": 17,
        "log_tail_bytes_max": 5,
        "apply_bytes_max": 65_537,
        "applying_bytes_max": 65_538,
        "reads_waiting_max": 6,
    }
    config = dataclasses.replace(
        parse_config('name = "a"\n'), raft=dataclasses.replace(RaftConfig(), **changed)
    )
    options = raft_options(config, Random(3))
    assert {name: getattr(options, name) for name in changed} == changed
    assert options.read_round_seed != raft_options(config, Random(4)).read_round_seed


def test_a_restored_member_that_has_waited_reads_the_clock_at_the_election() -> None:
    clock, log = (
        [1_800_000_000],
        LogIdentity(restored_revision=8, recovers_above=7, restored_term=5),
    )
    config = parse_config('name = "a"\n')
    options = raft_options(config, Random(3), clock[0] * 1000, log, lambda: clock[0])
    at_start = options.first_term()
    clock[0] += 3_600
    assert options.first_term() == at_start + 3_600
    assert options.first_entry() == bump_entry(clock_floor(clock[0]) - 8)


def test_a_peer_port_in_use_is_said_with_its_url(tmp_path: Path) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        url = f"tcp://127.0.0.1:{taken.getsockname()[1]}"
        config = dataclasses.replace(
            parse_config(f'name = "a"\ndata-dir = "{tmp_path}"\n'), listen_peer_urls=(url,)
        )
        config = dataclasses.replace(config, raft=dataclasses.replace(config.raft, nice=0))
        context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        mailbox = MemoryMailbox(MemoryPost(raft_actor.INBOX), RAFT, 1)
        with pytest.raises(PortInUse, match=url):
            raft_actor.build(ActorContext(config, ManualClock(), mailbox, context))
        context.destroy(linger=0)
