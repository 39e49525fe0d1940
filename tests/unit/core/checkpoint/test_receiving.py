"""Tests for fetching a checkpoint: the request window, resuming, changed files, timeouts and rejections."""

from __future__ import annotations

from dataclasses import replace

import pytest

from zetcd.core.checkpoint.receiving import (
    NO_PARTIAL,
    PartialCheckpoint,
    Receiver,
    ReceiverReady,
    ReceivingOptions,
)
from zetcd.messages.raft import ConfState, InstallSnapshot, SnapshotMetadata
from zetcd.messages.snapshot import SnapshotChunk, SnapshotRefused, SnapshotRequest

OPTIONS = ReceivingOptions(
    cluster_id=7,
    node_id=3,
    chunk_bytes=10,
    requests_inflight_max=3,
    retry_seconds=2.0,
    retries_max=2,
)
OFFER = InstallSnapshot(1, 3, 5, SnapshotMetadata(100, 4, ConfState((1, 2, 3))), ("tcp://leader",))
CONTENT = bytes(range(95))
DIGEST = b"d" * 32


def chunk(offset: int, length: int = 10, digest: bytes = DIGEST) -> SnapshotChunk:
    return SnapshotChunk(100, 4, offset, len(CONTENT), digest, CONTENT[offset : offset + length])


def receiver(held: PartialCheckpoint = NO_PARTIAL) -> Receiver:
    return Receiver(OPTIONS, OFFER, held, 50.0)


def offsets(ready: ReceiverReady) -> list[tuple[int, int]]:
    return [(request.offset, request.length_max) for request in ready.requests]


def test_it_connects_and_asks_for_one_chunk_until_it_knows_how_many_there_are() -> None:
    first = receiver().ready(50.0)
    assert first.is_connecting
    assert first.requests == (SnapshotRequest(7, 3, 100, 4, 0, 10),)


def test_a_window_of_requests_is_under_way() -> None:
    fetch = receiver()
    fetch.ready(50.0)
    fetch.step(chunk(0), 50.1)
    ready = fetch.ready(50.1)
    assert [(each.offset, each.body) for each in ready.received] == [(0, CONTENT[:10])]
    assert offsets(ready) == [(10, 10), (20, 10), (30, 10)]
    fetch.step(chunk(10), 50.2)
    assert offsets(fetch.ready(50.2)) == [(40, 10)]
    fetch.check()


def test_the_last_chunk_completes_it() -> None:
    fetch = receiver()
    got = b""
    ready = fetch.ready(50.0)
    while not ready.complete:
        for request in ready.requests:
            fetch.step(chunk(request.offset, request.length_max), 50.0)
        ready = fetch.ready(50.0)
        got += b"".join(each.body for each in ready.received)
    assert got == CONTENT
    assert ready.complete == DIGEST
    assert fetch.wake_at() == float("inf")
    assert fetch.ready(99.0) == ReceiverReady()


def test_what_an_earlier_try_has_left_is_not_fetched_again() -> None:
    fetch = receiver(PartialCheckpoint(DIGEST, 90))
    assert offsets(fetch.ready(50.0)) == [(90, 10)]
    fetch.step(chunk(90), 50.0)
    assert fetch.ready(50.0).complete == DIGEST


def test_a_whole_file_that_was_left_is_completed_by_an_empty_chunk() -> None:
    fetch = receiver(PartialCheckpoint(DIGEST, 95))
    assert offsets(fetch.ready(50.0)) == [(95, 10)]
    fetch.step(chunk(95), 50.0)
    ready = fetch.ready(50.0)
    assert (ready.complete, ready.received) == (DIGEST, ())


def test_what_belongs_to_another_file_is_thrown_away() -> None:
    fetch = receiver(PartialCheckpoint(b"old" + bytes(29), 50))
    fetch.ready(50.0)
    fetch.step(chunk(50), 50.0)
    ready = fetch.ready(50.0)
    assert (ready.is_restarting, ready.received, offsets(ready)) == (True, (), [(0, 10)])
    fetch.step(chunk(0), 50.0)
    assert fetch.ready(50.0).received


@pytest.mark.parametrize(
    "stray",
    [
        chunk(20),
        chunk(0, digest=b""),
        SnapshotChunk(99, 4, 0, 95, DIGEST, b"x"),
        SnapshotRefused(99, 4, "another one"),
    ],
)
def test_what_does_not_come_next_is_ignored(stray: SnapshotChunk | SnapshotRefused) -> None:
    fetch = receiver()
    fetch.ready(50.0)
    fetch.step(stray, 50.0)
    assert fetch.ready(50.0) == ReceiverReady()


def test_silence_makes_a_new_connection_and_asks_again_from_what_is_held() -> None:
    fetch = receiver()
    fetch.ready(50.0)
    fetch.step(chunk(0), 51.0)
    fetch.ready(51.0)
    assert fetch.wake_at() == 53.0
    assert fetch.ready(52.9) == ReceiverReady()
    again = fetch.ready(53.0)
    assert again.is_connecting
    assert offsets(again) == [(10, 10), (20, 10), (30, 10)]


def test_a_sender_that_never_answers_is_given_up() -> None:
    fetch = receiver()
    connected = 0
    now = 50.0
    while not (ready := fetch.ready(now)).error:
        connected += ready.is_connecting
        now = fetch.wake_at()
    assert connected == 1 + OPTIONS.retries_max
    assert ready.error == "the sender is not responding"
    assert ready.requests == ()


def test_a_useful_chunk_renews_the_patience() -> None:
    fetch = receiver()
    now = 50.0
    for offset in range(0, 50, 10):
        for _ in range(OPTIONS.retries_max):
            fetch.ready(now)
            now = fetch.wake_at()
        fetch.step(chunk(offset), now)
    assert fetch.ready(now).error == ""


def test_a_refusal_ends_it() -> None:
    fetch = receiver()
    fetch.ready(50.0)
    fetch.step(SnapshotRefused(100, 4, "pruned"), 50.0)
    assert fetch.ready(50.0) == ReceiverReady(error="refused: pruned")


@pytest.mark.parametrize(
    "impossible",
    [
        SnapshotChunk(100, 4, 0, 5, DIGEST, b"longer than all"),
        SnapshotChunk(100, 4, 0, 95, DIGEST, b""),
    ],
)
def test_a_chunk_that_cannot_be_ends_it(impossible: SnapshotChunk) -> None:
    fetch = receiver()
    fetch.ready(50.0)
    fetch.step(impossible, 50.0)
    assert "an invalid chunk" in fetch.ready(50.0).error


def test_wrong_content_begins_anew_once_and_is_given_up_then() -> None:
    fetch = receiver(PartialCheckpoint(DIGEST, 95))
    errors = []
    for _ in range(2):
        fetch.ready(50.0)
        fetch.step(chunk(fetch.held.length, 95), 50.0)
        while not fetch.ready(50.0).complete:
            fetch.step(chunk(fetch.held.length, 95), 50.0)
        fetch.on_digest_mismatch(50.0)
        ready = fetch.ready(50.0)
        errors.append(ready.error)
        if not ready.error:
            assert ready.is_restarting
            assert offsets(ready) == [(0, 10)]
    assert "digest" in errors[-1]


def test_a_sender_with_smaller_chunks_is_asked_for_those() -> None:
    """The sender's settings or rate limit may cap the chunk size, so waiting for larger chunks would hang."""
    fetch = receiver()
    fetch.ready(50.0)
    fetch.step(chunk(0, 4), 50.1)
    ready = fetch.ready(50.1)
    assert offsets(ready) == [(4, 4), (8, 4), (12, 4)]
    assert not ready.is_connecting
    fetch.step(chunk(4, 4), 50.2)
    assert offsets(fetch.ready(50.2)) == [(16, 4)]
    fetch.check()


@pytest.mark.parametrize(("pause", "chunks_per_turn"), [(1.5, 8), (5.0, 8), (1.5, 1)])
def test_chunks_grow_although_a_member_is_overloaded(pause: float, chunks_per_turn: int) -> None:
    """A slow receiver gets a whole burst in one turn, whereas a slow sender's burst spans many turns."""
    options = replace(OPTIONS, chunk_bytes=1 << 20, requests_inflight_max=8)
    fetch, now = Receiver(options, OFFER, NO_PARTIAL, 0.0), 0.0
    asked = list(fetch.ready(now).requests)
    for _ in range(10):
        burst, asked = asked, []
        now += pause
        for count, request in enumerate(burst, 1):
            body = bytes(request.length_max)
            fetch.step(SnapshotChunk(100, 4, request.offset, 1 << 30, DIGEST, body), now)
            if count % chunks_per_turn == 0 or count == len(burst):
                asked += fetch.ready(now).requests
                now += 0.005
    assert {each.length_max for each in asked} == {options.chunk_bytes}


@pytest.mark.parametrize(("megabits", "total"), [(0.25, 2e6), (2, 20e6), (3, 20e6), (1000, 100e6)])
def test_chunks_follow_the_line(megabits: float, total: float) -> None:
    """A single connection is sufficient at a round-trip time of 300 ms.

    Throughput is limited only by the link's bandwidth or the maximum window size.
    """
    options = replace(OPTIONS, chunk_bytes=1 << 20, requests_inflight_max=8)
    fetch, rate = Receiver(options, OFFER, NO_PARTIAL, 0.0), megabits * 125_000
    now = last_arrival = 0.0
    flying: list[tuple[float, SnapshotRequest]] = []
    while not (ready := fetch.ready(now)).complete:
        for request in ready.requests:
            last_arrival = max(last_arrival, now + 0.3) + request.length_max / rate
            flying.append((last_arrival, request))
        now, request = flying.pop(0)
        assert now < fetch.wake_at()
        body = bytes(request.length_max)
        fetch.step(SnapshotChunk(100, 4, request.offset, int(total), DIGEST, body), now)
    assert now < 2 + 1.1 * total / min(rate, (8 << 20) / 0.3)
