"""Tests that a potentially large response is built only once the client has read most earlier responses."""

from __future__ import annotations

from tests.unit.gateway.transport.grpc.peer import UNARY, Peer, call
from zetcd.api.http2.frames import SETTINGS_INITIAL_WINDOW_SIZE
from zetcd.gateway.transport.grpc import TransportOptions

LIMIT = 100_000
OPTIONS = TransportOptions(connection_queue_bytes_max=LIMIT, process_queue_bytes_max=10 * LIMIT)
CLOSED = {SETTINGS_INITIAL_WINDOW_SIZE: 0}


def opened(peer: Peer, *stream_ids: int) -> list[int]:
    """Start a call on each stream and return the call tokens."""
    peer.send(*(call(stream_id, b"", UNARY.path) for stream_id in stream_ids))
    return [event.token for event in peer.events()]


def takes(peer: Peer, token: int, *, is_small: bool = False) -> bool:
    return peer.transport.can_accept_response(token, peer.now, is_small=is_small)


def test_an_answer_waits_until_earlier_ones_are_read_and_a_small_one_overtakes() -> None:
    peer = Peer(OPTIONS, settings=CLOSED)
    first, second = opened(peer, 1, 3)
    assert takes(peer, second)
    peer.transport.respond_unary(first, bytes(LIMIT))
    assert not takes(peer, second)
    assert takes(peer, second, is_small=True)
    taken = peer.transport.consumed_bytes(second)
    peer.open_window(1, 1_000)
    peer.take()
    assert peer.transport.consumed_bytes(second) == taken + 1_000
    assert takes(peer, second)


def test_even_small_answers_wait_in_the_end() -> None:
    peer = Peer(OPTIONS, settings=CLOSED)
    first, second = opened(peer, 1, 3)
    peer.transport.respond_unary(first, bytes(4 * LIMIT))
    assert not takes(peer, second, is_small=True)


def test_streams_that_nobody_reads_hold_up_the_others_for_a_moment_only() -> None:
    """Simulate a proxy that multiplexes many clients over one connection, one of which has stopped reading."""
    peer = Peer(OPTIONS, settings=CLOSED)
    asleep, busy, waiting = opened(peer, 1, 3, 5)
    peer.transport.respond_unary(asleep, bytes(LIMIT))
    peer.transport.respond_unary(busy, bytes(2 * LIMIT))
    assert not takes(peer, waiting)
    peer.now += 1
    peer.open_window(3, 1_000)
    peer.take()
    assert not takes(peer, waiting), "the other one moves, so its answer counts"
    peer.now += 1
    assert takes(peer, waiting), "neither has moved since the last look"
    peer.transport.respond_unary(waiting, bytes(LIMIT))
    assert not takes(peer, waiting), "what is new counts again"


def test_when_all_connections_have_too_much_only_those_without_a_queue_go_on() -> None:
    greedy = Peer(OPTIONS, settings=CLOSED)
    tokens = opened(greedy, *range(1, 21, 2))
    for token in tokens:
        greedy.transport.respond_unary(token, bytes(LIMIT))
    modest = Peer(transport=greedy.transport, settings=CLOSED)
    first, second = opened(modest, 1, 3)
    assert takes(modest, first)
    modest.transport.respond_unary(first, b"x")
    assert not takes(modest, second)
