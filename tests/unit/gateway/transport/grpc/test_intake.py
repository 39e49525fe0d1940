"""Tests that clients that respect flow control are slowed down but never rejected, and all complete."""

from __future__ import annotations

from tests.unit.gateway.transport.grpc.peer import (
    Peer,
    call,
    data,
    header_block,
    headers,
    message,
    methods,
    parse,
)
from zetcd.api.http2.codes import ErrorCode
from zetcd.api.http2.frames import (
    SETTINGS,
    SETTINGS_INITIAL_WINDOW_SIZE,
    WINDOW_UPDATE,
    pack_rst_stream,
    unpack_settings,
)
from zetcd.gateway.transport.grpc import Transport, TransportOptions, connection_of

KIB = 1024
SIZE = 500 * KIB
SMALL = TransportOptions(intake_bytes_max=2 * SIZE, process_intake_bytes_max=4 * SIZE)


class Sender:
    """A client that, like gRPC, sends the frames of its calls round-robin within the flow-control windows."""

    def __init__(self, transport: Transport, count: int, size: int = SIZE) -> None:
        self.peer = Peer(transport=transport)
        self.rests: dict[int, bytes] = {}
        self.windows = {0: transport.options.connection_window_bytes}
        self.initial_window = transport.options.stream_window_bytes
        self.begin(count, size)

    def begin(self, count: int, size: int = SIZE) -> None:
        for _ in range(count):
            stream = 2 * len(self.rests) + 1
            self.rests[stream], self.windows[stream] = message(bytes(size)), self.initial_window
            self.peer.send(headers(stream, header_block()))

    def hear(self, frame) -> None:
        if frame.kind == SETTINGS:
            window = dict(unpack_settings(frame.payload))[SETTINGS_INITIAL_WINDOW_SIZE]
            for stream in self.rests:
                self.windows[stream] += window - self.initial_window
            self.initial_window = window
        else:
            assert frame.kind == WINDOW_UPDATE
            self.windows[frame.stream_id] += int.from_bytes(frame.payload)

    def send_round(self) -> None:
        for stream, rest in list(self.rests.items()):
            size = min(len(rest), 16 * KIB, self.windows[stream], self.windows[0])
            if size > 0:
                self.peer.send(data(stream, rest[:size], is_last=size == len(rest)))
                self.windows[stream] -= size
                self.windows[0] -= size
                self.rests[stream] = rest[size:]


def turn(transport: Transport, senders: list[Sender], *, silent=()) -> list:
    """Have each sender send one round and process window updates, then return the fully received calls."""
    for sender in senders:
        if sender not in silent:
            sender.send_round()
    calls = transport.take_events()
    by_number = {sender.peer.number: sender for sender in senders}
    for output in transport.take_output():
        for frame in parse(output.data):
            by_number[output.number].hear(frame)
    return calls


def round_trips(transport: Transport, sender: Sender, others=()) -> list[int]:
    """Fill the flow-control windows on every round trip, and return the buffered byte count after each."""
    held = []
    while any(sender.rests.values()):
        assert len(held) < 1_000
        for _ in range(100):
            sender.send_round()
        turn(transport, [sender, *others])
        held.append(transport.assembling_bytes_total)
    return held


def test_only_the_first_large_request_of_a_connection_waits_for_a_window() -> None:
    transport = Transport(methods(), TransportOptions())
    sender = Sender(transport, 1)
    assert len(round_trips(transport, sender)) == 2
    for size in (65 * KIB, SIZE, *[1536 * KIB] * 5):
        sender.begin(1, size)
        assert round_trips(transport, sender) == [0]


def test_a_burst_on_a_wide_connection_is_held_back_too() -> None:
    transport = Transport(methods(), TransportOptions(intake_bytes_max=2 * SIZE))
    sender = Sender(transport, 1)
    round_trips(transport, sender)
    sender.begin(60)
    in_flight = 2 * transport.options.connection_window_bytes
    assert max(round_trips(transport, sender)) <= in_flight + 3 * SIZE
    assert not transport.refusals


def test_only_the_connections_with_the_latest_large_requests_are_wide() -> None:
    transport = Transport(methods(), TransportOptions(process_intake_bytes_max=8192 * KIB))
    senders = []
    for _ in range(4):
        senders.append(Sender(transport, 1))
        round_trips(transport, senders[-1], senders[:-1])
    assert [each.initial_window > SIZE for each in senders] == [False, False, True, True]


def test_large_requests_arrive_a_few_at_a_time() -> None:
    transport = Transport(methods(), SMALL)
    senders = [Sender(transport, 10) for _ in range(4)]
    calls, peak = [], 0
    for _ in range(400):
        calls += turn(transport, senders)
        peak = max(peak, transport.assembling_bytes_total)
    assert [len(each.message) for each in calls] == [SIZE] * 40
    assert peak <= 40 * 64 * KIB + 5 * SIZE
    assert len({connection_of(each.token) for each in calls[:8]}) == 4, "connections take turns"
    assert not transport.refusals


def test_clients_that_stop_in_the_middle_hold_up_others_only_for_a_while() -> None:
    transport = Transport(methods(), SMALL)
    silent = [Sender(transport, 2) for _ in range(2)]
    turn(transport, silent)
    senders = [*silent, Sender(transport, 1)]
    assert not [each for _ in range(40) for each in turn(transport, senders, silent=silent)]
    assert transport.next_timer() <= 100.0 + SMALL.grant_timeout
    transport.handle_timer(100.0 + SMALL.grant_timeout)
    assert len([each for _ in range(40) for each in turn(transport, senders, silent=silent)]) == 1
    assert len([each for _ in range(40) for each in turn(transport, senders)]) == 4


def test_a_call_that_ends_gives_its_grant_to_the_next() -> None:
    transport = Transport(methods(), SMALL)
    sender = Sender(transport, 3)
    turn(transport, [sender])
    assert sender.windows[5] < 64 * KIB
    sender.peer.send(pack_rst_stream(1, ErrorCode.CANCEL))
    del sender.rests[1]
    turn(transport, [sender])
    assert sender.windows[5] > SIZE - 64 * KIB


def test_a_connection_is_held_back_until_its_waiting_calls_are_taken() -> None:
    transport = Transport(methods(), SMALL)
    sender = Sender(transport, 600, size=10 * KIB)
    sender.peer.send(call(2001))
    sender.windows[0] -= len(message(b""))
    (waiting,) = transport.take_events()
    assert transport.hold_call(waiting.token, 2 * SIZE)
    arrived = sum(len(turn(transport, [sender])) for _ in range(5))
    assert (sender.windows[0], arrived) == (0, 409)
    transport.release_call(waiting.token, 2 * SIZE)
    assert arrived + sum(len(turn(transport, [sender])) for _ in range(5)) == 600


def test_the_last_limits_refuse_only_the_connection_that_has_filled_them() -> None:
    first = Peer(TransportOptions(process_assembling_bytes_max=10_000, process_streams_max=4))
    second = Peer(transport=first.transport)
    half = message(bytes(8_000))[:4_000]
    for peer, stream in ((first, 1), (first, 3), (second, 1), (first, 5)):
        peer.send(headers(stream, header_block()), data(stream, half))
    assert first.status(5) == (8, "too many partially received messages")
    first.send(call(7), call(9))
    second.send(call(3))
    assert first.resets()[9] == ErrorCode.REFUSED_STREAM
    assert second.transport.stream_count == 5
    assert first.transport.refusals == {"request-memory": 1, "streams": 1}
