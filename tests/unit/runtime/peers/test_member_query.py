"""Tests for how a joining node queries the cluster, using real sockets and fake members."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable
from typing import Self

import pytest
import zmq

from tests.unit.runtime.peers.addresses import free_url
from tests.wording import mentions
from zetcd.core.membership import JoinConfig
from zetcd.errors import CannotJoin, ForeignHistory, PortInUse
from zetcd.messages.cluster import Member
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.node import MembersQuery, MembersResponse, PeerIntroduction, PeerJoin
from zetcd.messages.raft import Greeting, History
from zetcd.runtime.peers.links import KIND_CONTROL, KIND_JOIN, ZmqPeerLinks
from zetcd.runtime.peers.member_query import find_cluster, query_identity

Respond = Callable[[MembersQuery], MembersResponse | bytes | None]


class PlayedMember:
    """A fake member that responds to queries on a peer URL until it is stopped."""

    def __init__(self, node_id: int, respond: Respond) -> None:
        self.url = free_url()
        self._respond = respond
        self._context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self._links = ZmqPeerLinks(
            self._context, (self.url,), cluster_id=0xC, node_id=node_id, frame_bytes_max=1 << 16
        )
        self._is_over = threading.Event()
        self._thread = threading.Thread(target=self._serve)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._is_over.set()
        self._thread.join()
        self._links.close()
        self._context.destroy(linger=0)

    def introduce(self, url: str) -> None:
        """Call ``url`` as a member of a cluster that has begun. Only `Respond` may do this."""
        greeting = Greeting(1, 7, 0, History(), 1, has_begun=True, lists_receiver=True)
        body = encode(PeerIntroduction(1, (self.url,), greeting=greeting))
        self._links.send_once((url,), 7, body, kind=KIND_CONTROL)

    def _serve(self) -> None:
        decode = UnionDecoder(PeerJoin).decode
        while not self._is_over.is_set():
            self._links.inbox.poll(20)
            for frame in self._links.receive(10):
                query = decode(frame.body)
                assert isinstance(query, MembersQuery)
                answer = self._respond(query)
                if answer is not None:
                    body = answer if isinstance(answer, bytes) else encode(answer)
                    self._links.send_once(query.peer_urls, 0, body, kind=KIND_JOIN)


def test_the_members_say_who_a_node_is() -> None:
    own = free_url()

    def respond(query: MembersQuery) -> MembersResponse:
        assert query.peer_urls == (own,)
        return MembersResponse(0xC, 1, 9, (Member(1, "a", (member.url,)), Member(7, "", (own,))))

    with PlayedMember(1, respond) as member:
        found = query_identity(JoinConfig.of("b", {"a": (member.url,), "b": (own,)}), (own,))
    assert found[:2] == (0xC, 7)
    with socket.socket() as probe:
        # The port must have been released, because the node is about to bind it.
        host, _, port = own.removeprefix("tcp://").rpartition(":")
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        probe.bind((host, int(port)))


def test_one_that_is_down_and_one_that_talks_nonsense_do_not_matter() -> None:
    own, down = free_url(), free_url()

    def respond(_query: MembersQuery) -> MembersResponse:
        members = (
            Member(1, "a", (member.url,)),
            Member(2, "c", (down,)),
            Member(3, "d", (odd.url,)),
            Member(7, "", (own,)),
        )
        return MembersResponse(0xC, 1, 9, members)

    cluster = {"b": (own,), "c": (down,)}
    with PlayedMember(1, respond) as member, PlayedMember(3, lambda _: b"\x92\x01\xc1") as odd:
        cluster |= {"a": (member.url,), "d": (odd.url,)}
        assert query_identity(JoinConfig.of("b", cluster), (own,))[:2] == (0xC, 7)


def test_members_that_do_not_know_the_node_are_believed_after_a_while() -> None:
    own = free_url()

    def respond(_query: MembersQuery) -> MembersResponse:
        return MembersResponse(0xC, 1, 9, (Member(1, "a", (member.url,)),))

    with (
        PlayedMember(1, respond) as member,
        pytest.raises(CannotJoin, match="member count is unequal"),
    ):
        query_identity(JoinConfig.of("b", {"a": (member.url,), "b": (own,)}), (own,))


def test_nobody_answers() -> None:
    own, down = free_url(), free_url()
    with pytest.raises(CannotJoin, match=f"the given URLs: no response from {down} within"):
        query_identity(
            JoinConfig.of("b", {"a": (down,), "b": (own,)}), (own,), patience_seconds=0.5
        )


@pytest.mark.slow
def test_a_node_waits_longer_for_a_member_that_hears_it_but_cannot_resolve_its_name() -> None:
    own = free_url()
    named = own.replace("127.0.0.1", "localhost")
    with PlayedMember(1, lambda _query: None) as member, pytest.raises(CannotJoin) as raised:
        query_identity(JoinConfig("b", (named,), (member.url,)), (own,), patience_seconds=1)
    assert mentions(str(raised.value), "9 s", f"connected to {member.url}", named)


def test_a_name_that_does_not_exist_is_named() -> None:
    joining = JoinConfig.of("b", {"a": ("tcp://a..b:2380",), "b": (free_url(),)})
    with pytest.raises(
        CannotJoin, match=r"no response from .* within 0\.5 s; a\.\.b: invalid host name"
    ):
        query_identity(joining, joining.peer_urls, patience_seconds=0.5)


def test_nobody_to_ask() -> None:
    with pytest.raises(CannotJoin, match="does not list any other members"):
        query_identity(JoinConfig.of("b", {"b": ("tcp://127.0.0.1:1",)}), (), patience_seconds=0.1)


def test_a_port_in_use() -> None:
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        other.listen()
        own = f"tcp://127.0.0.1:{other.getsockname()[1]}"
        with pytest.raises(PortInUse, match="listen-peer-urls"):
            query_identity(JoinConfig.of("b", {"a": ("tcp://127.0.0.1:1",), "b": (own,)}), (own,))


def test_a_node_that_knows_only_whom_to_ask_finds_itself_by_its_urls() -> None:
    own = free_url()
    other = Member(2, "c", (free_url(),))

    def respond(_query: MembersQuery) -> MembersResponse:
        return MembersResponse(
            0xC, 1, 9, (Member(1, "a", (member.url,)), other, Member(7, "", (own,)))
        )

    with PlayedMember(1, respond) as member:
        assert query_identity(JoinConfig("b", (own,), (member.url,)), (own,))[:2] == (0xC, 7)


def test_names_and_addresses_are_the_same_when_they_lead_to_the_same() -> None:
    own = free_url()
    named = own.replace("127.0.0.1", "localhost")

    def respond(_query: MembersQuery) -> MembersResponse:
        return MembersResponse(0xC, 1, 9, (Member(1, "a", (member.url,)), Member(7, "", (own,))))

    with PlayedMember(1, respond) as member:
        cluster = {"a": (member.url.replace("127.0.0.1", "localhost"),), "b": (named,)}
        assert query_identity(JoinConfig.of("b", cluster), (own,))[:2] == (0xC, 7)


def _look_as_founder(member: PlayedMember, own: str, *, is_own: bool = False) -> object:
    joining = JoinConfig.of("b", {"a": (member.url,), "b": (own,)})
    return find_cluster(joining, (own,), lambda _: is_own, seconds=1.0)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("is_own", "error", "cause"),
    [(False, ForeignHistory, "member remove 7"), (True, CannotJoin, "serve 9.0.0")],
)
def test_a_founder_that_is_listed_but_cannot_join_is_refused(is_own, error, cause) -> None:
    own = free_url()

    def respond(_query: MembersQuery) -> MembersResponse:
        served = Member(1, "a", (member.url,), ("http://h:1",))
        listed = Member(7, "b", (own.replace("127.0.0.1", "localhost"),))
        return MembersResponse(0xC, 1, 9, (served, listed), "9.0.0")

    with PlayedMember(1, respond) as member, pytest.raises(error, match=cause):
        _look_as_founder(member, own, is_own=is_own)


@pytest.mark.slow
def test_a_cluster_that_calls_a_founder_but_lists_other_addresses_does_not_stop_it() -> None:
    own = free_url()

    def respond(_query: MembersQuery) -> MembersResponse:
        member.introduce(own)
        return MembersResponse(0xC, 1, 9, (Member(1, "a", (member.url,), ("http://h:1",)),))

    with PlayedMember(1, respond) as member:
        assert _look_as_founder(member, own) is None


@pytest.mark.slow
def test_a_founder_that_is_called_but_gets_no_response_is_refused() -> None:
    own = free_url()
    with (
        PlayedMember(1, lambda _: member.introduce(own)) as member,
        pytest.raises(CannotJoin, match=member.url),
    ):
        _look_as_founder(member, own)
