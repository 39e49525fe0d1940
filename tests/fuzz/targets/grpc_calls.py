"""Fuzzes the message in a correctly framed gRPC call. The first input byte selects the method."""

from __future__ import annotations

from tests.fuzz.samples import CALLS, small_cluster


def samples():
    return [bytes([number]) + call[2].SerializeToString() for number, call in enumerate(CALLS)]


def feed(data):
    stage = small_cluster()
    stage.begin(stage.peer(), CALLS[sum(data[:1]) % len(CALLS)][0], data[1:])
    assert stage.is_serving()
