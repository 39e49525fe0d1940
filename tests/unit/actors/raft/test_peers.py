"""Tests the messages that the raft actor exchanges with peers outside of the Raft protocol."""

from __future__ import annotations

from dataclasses import replace

import pytest
from msgspec import structs

from tests.doubles.links import MemoryNetwork, MemoryPeerLinks
from tests.unit.core.raft.stamped_nodes import member
from zetcd import __version__
from zetcd.actors.raft.peers import Peers
from zetcd.common.version import API_VERSION
from zetcd.config import parse_config
from zetcd.config.tree import MemberIdentity
from zetcd.errors import MemberRemoved
from zetcd.messages.base import Message
from zetcd.messages.cluster import Member
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.node import (
    MembersQuery,
    MembersResponse,
    MemberTable,
    NameResolved,
    PeerControl,
    PeerIntroduction,
    PeerJoin,
    PeerRejected,
    ResolveNames,
)
from zetcd.messages.raft import Append, ConfState, InstallSnapshot, SnapshotMetadata
from zetcd.runtime.peers.links import KIND_CONTROL, KIND_JOIN, KIND_RAFT

OTHER, GONE = Member(2, "b", ("tcp://10.0.0.2:2380",)), Member(3, "c", ("tcp://10.0.0.3:2380",))
_DECODERS = {KIND_CONTROL: UnionDecoder(PeerControl), KIND_JOIN: UnionDecoder(PeerJoin)}


def own_introduction(*fields) -> PeerIntroduction:
    return PeerIntroduction(*fields, release=__version__)


class Scene:
    """One node's peer state and the messages that it has sent."""

    def __init__(self) -> None:
        self.config = parse_config("")
        self.me = Member(self.config.member_id(), "a", self.config.initial_advertise_peer_urls)
        self.network = MemoryNetwork()
        self.links = MemoryPeerLinks(self.network, self.me.id)
        self.wanted: list[ResolveNames] = []
        self.peers = self.started(self.config)
        for each in (0, OTHER.id, GONE.id):
            MemoryPeerLinks(self.network, each)

    def started(self, config) -> Peers:
        peers = Peers(config, self.links, 0.0, self.wanted.append)
        peers.core_started(member())
        return peers

    def sent(self) -> list[tuple[int, Message]]:
        frames, found = self.network.in_flight, []
        while frames:
            frame = frames.popleft()
            message = _DECODERS[frame.kind].decode(frame.body)
            if isinstance(message, PeerIntroduction | PeerRejected):
                assert message.greeting.to == frame.to
                message = structs.replace(message, greeting=None)
            found.append((frame.to, message))
        return found


@pytest.fixture
def scene() -> Scene:
    return Scene()


def test_links_and_wal_follow_the_member_table(scene: Scene) -> None:
    table = scene.peers.update(MemberTable((scene.me, OTHER), (GONE,)), 0.0)
    assert table == MemberTable((OTHER, scene.me) if OTHER.id < scene.me.id else (scene.me, OTHER))
    assert scene.links.peers == {2: ("tcp://10.0.0.2:2380",)}


def test_a_node_that_joins_can_answer_its_leader_at_once(scene: Scene) -> None:
    identity = MemberIdentity(0xC, 7, ((2, ("tcp://10.0.0.2:2",)), (7, ("tcp://h:7",))))
    links = MemoryPeerLinks(scene.network, 7)
    reachable = Peers(
        replace(scene.config, identity=identity), links, 0.0, scene.wanted.append
    ).connect()
    assert reachable == MemberTable((Member(2, "", ("tcp://10.0.0.2:2",)),))
    assert links.peers == {2: ("tcp://10.0.0.2:2",)}


def test_who_is_silent_is_told_where_this_member_is(scene: Scene) -> None:
    scene.peers.update(MemberTable((scene.me, OTHER)), 0.0)
    introduction = own_introduction(scene.me.id, scene.config.initial_advertise_peer_urls)
    scene.peers.introduce(0.1)
    assert scene.sent() == [(2, introduction)], "the link is new"
    scene.peers.introduce(0.5)
    assert scene.sent() == []
    scene.peers.introduce(1.0)
    assert scene.sent() == [(2, introduction)]
    scene.peers.record_contact(2, 1.9)
    scene.peers.introduce(2.0)
    assert scene.sent() == []
    scene.peers.introduce(3.0)
    assert scene.sent() == [(2, introduction)]


def test_a_member_that_moved_says_so_also_to_who_sends_to_its_old_address(scene: Scene) -> None:
    """If the member still listens on its old address, no traffic is lost and nothing else triggers an update."""
    at_new_url = replace(scene.config, initial_advertise_peer_urls=("https://10.0.0.9:2380",))
    restarted = scene.started(at_new_url)
    restarted.update(MemberTable((scene.me, OTHER)), 0.0)
    for now in (0.9, 1.0, 1.9, 2.0):
        restarted.record_contact(OTHER.id, now)
        restarted.introduce(now)
    urls = at_new_url.initial_advertise_peer_urls
    assert scene.sent() == [(OTHER.id, own_introduction(scene.me.id, urls, scene.me.peer_urls))]
    restarted.update(MemberTable((Member(scene.me.id, "a", urls), OTHER)), 2.5)
    restarted.record_contact(OTHER.id, 3.0)
    restarted.introduce(3.0)
    assert scene.sent() == [(OTHER.id, own_introduction(scene.me.id, urls))], "its log agrees now"


@pytest.mark.parametrize("default", ["http://localhost:2380", "http://0.0.0.0:2380"])
def test_a_member_without_its_first_settings_says_what_its_log_says(
    scene: Scene, default: str
) -> None:
    config = replace(
        scene.config,
        listen_peer_urls=("http://0.0.0.0:2380",),
        initial_advertise_peer_urls=(default,),
    )
    logged = Member(scene.me.id, "a", ("http://10.0.0.1:2380",))
    restarted = scene.started(config)
    restarted.update(MemberTable((logged, OTHER)), 0.0)
    restarted.introduce(1.0)
    assert scene.sent() == [(OTHER.id, own_introduction(logged.id, logged.peer_urls))]


def test_a_snapshot_is_fetched_through_tls_where_its_sender_is_reached(scene: Scene) -> None:
    scene.peers.update(MemberTable((scene.me, Member(2, "b", ("https://new:2380",)))), 0.0)
    snapshot = SnapshotMetadata(9, 1, ConfState((2,)))
    offer = InstallSnapshot(2, scene.me.id, 1, snapshot, source_urls=("https://old:2380",))
    assert scene.peers.with_addresses(offer).source_urls == ("https://new:2380",)


def test_whoever_introduces_itself_can_be_answered(scene: Scene) -> None:
    assert scene.peers.record_introduction(
        PeerIntroduction(2, ("tcp://10.0.0.2:2380",))
    ) == MemberTable((Member(2, "", ("tcp://10.0.0.2:2380",)),))
    assert scene.links.peers == {2: ("tcp://10.0.0.2:2380",)}
    assert scene.peers.record_introduction(PeerIntroduction(2, ("tcp://10.0.0.2:2380",))) is None


def test_connected_is_who_was_heard_within_an_election_timeout(scene: Scene) -> None:
    scene.peers.update(MemberTable((scene.me, OTHER, GONE)), 0.0)
    scene.peers.record_contact(2, 10.0)
    scene.peers.record_contact(3, 10.5)
    assert scene.peers.connected(10.9) == {2, 3}
    assert scene.peers.connected(11.2) == {3}


def test_who_was_removed_is_not_listened_to_and_told_so_now_and_then(scene: Scene) -> None:
    scene.peers.update(MemberTable((scene.me, OTHER), (GONE,)), 0.0)
    assert scene.peers.record_contact(OTHER.id, 1.0)
    assert [scene.peers.record_contact(GONE.id, each) for each in (1.0, 1.1, 1.4, 1.6)] == [
        False
    ] * 4
    told = scene.sent()
    assert [to for to, _ in told] == [GONE.id, GONE.id]
    rejected = told[0][1]
    assert isinstance(rejected, PeerRejected)
    assert rejected.error == MemberRemoved.number
    assert "was removed from cluster" in rejected.reason
    assert GONE.id not in scene.peers.connected(1.6)


def test_who_is_removed_is_told_the_last_commit_again_for_a_while(scene: Scene) -> None:
    scene.peers.update(MemberTable((scene.me, OTHER, GONE)), 0.0)
    news = encode(Append(scene.me.id, GONE.id, 2, 7, 2, 7, is_commit_update=True))
    scene.peers.last_commit_update[GONE.id] = news
    scene.peers.update(MemberTable((scene.me, OTHER), (GONE,)), 1.0)
    assert GONE.id in scene.links.peers
    for now in (1.0, 1.05, 1.5):
        scene.peers.notify_removed(now)
    frames = [(each.to, each.kind, each.body) for each in scene.network.in_flight]
    assert frames == [(GONE.id, KIND_RAFT, news)] * 2
    scene.peers.notify_removed(2.0)
    scene.peers.notify_removed(3.0)
    assert len(scene.network.in_flight) == 2
    assert GONE.id not in scene.links.peers


def test_a_node_that_wants_to_join_is_told_who_the_members_are(scene: Scene) -> None:
    body = memoryview(encode(MembersQuery(("tcp://10.0.0.9:2380",))))
    scene.peers.respond_to_join(body, 7, 1.0)
    assert scene.sent() == [], "it does not know yet"
    scene.peers.update(MemberTable((scene.me, OTHER)), 0.0)
    scene.peers.respond_to_join(body, 7, 1.0)
    scene.peers.respond_to_join(body, 7, 1.05)
    answer = MembersResponse(
        scene.config.cluster_id(), scene.me.id, 7, (scene.me, OTHER), API_VERSION
    )
    assert scene.sent() == [(0, answer)], "not more often than its interval says"


@pytest.mark.parametrize("body", [b"", b"\xc1", encode(MembersResponse(1, 1, 1, ()))])
def test_nonsense_in_the_place_of_a_question_is_not_answered(scene: Scene, body: bytes) -> None:
    scene.peers.update(MemberTable((scene.me,)), 0.0)
    scene.peers.respond_to_join(memoryview(body), 7, 1.0)
    assert scene.sent() == []


def test_senders_that_nobody_knows_are_bounded(scene: Scene) -> None:
    for sender in range(1_000):
        assert scene.peers.record_contact(sender, 1.0)
    assert len(scene.peers.last_contact) == 64
    scene.peers.update(MemberTable((scene.me, OTHER)), 0.0)
    assert set(scene.peers.last_contact) == {OTHER.id}


def test_a_member_with_a_name_is_connected_once_its_address_is_known(scene: Scene) -> None:
    named = Member(2, "b", ("tcp://db-2.example:2380",))
    scene.peers.update(MemberTable((scene.me, named)), 0.0)
    assert scene.links.peers == {}
    assert scene.peers.advance(0.0) is None
    assert scene.wanted == [ResolveNames(("db-2.example",))]
    reachable = scene.peers.record_lookup(NameResolved("db-2.example", ("10.0.0.7",)))
    assert reachable is not None
    assert {each.id: each.peer_urls for each in reachable.members}[2] == ("tcp://10.0.0.7:2380",)
    assert scene.links.peers == {2: ("tcp://10.0.0.7:2380",)}
    assert scene.peers.record_lookup(NameResolved("db-2.example", ())) is None, (
        "no answer moves nobody"
    )
    assert scene.peers.record_lookup(NameResolved("db-2.example", ("10.0.0.8",))) is not None
    assert scene.links.peers == {2: ("tcp://10.0.0.8:2380",)}


def test_a_node_that_wants_to_join_is_answered_once_its_address_is_known(scene: Scene) -> None:
    body = memoryview(encode(MembersQuery(("tcp://db-9.example:2380",))))
    scene.peers.update(MemberTable((scene.me,)), 0.0)
    scene.peers.respond_to_join(body, 7, 1.0)
    assert scene.sent() == []
    scene.peers.advance(1.0)
    assert scene.wanted == [ResolveNames(("db-9.example",))]
    scene.peers.record_lookup(NameResolved("db-9.example", ("10.0.0.9",)))
    scene.peers.respond_to_join(body, 7, 1.3)
    assert [type(each) for _, each in scene.sent()] == [MembersResponse]
