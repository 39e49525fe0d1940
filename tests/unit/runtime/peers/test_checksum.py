"""Tests that no flipped bit in a frame between members goes unnoticed."""

from __future__ import annotations

import random

import pytest
from msgspec.msgpack import encode as encode_plain

from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.node import PeerIntroduction
from zetcd.runtime.peers.checksum import seal, unseal
from zetcd.runtime.peers.links import (
    KIND_CONTROL,
    KIND_RAFT,
    KIND_SNAPSHOT,
    pack_header,
    unpack_frame,
)

INTRODUCTION = PeerIntroduction(1, ("http://127.0.0.1:2380",))
decode = decoder_of(PeerIntroduction).decode


def sealed(head: bytes, message: bytes) -> bytes:
    return b"".join(seal(head, message))


@pytest.mark.parametrize("length", [0, 1, 14, 15, 16, 17, 254])
@pytest.mark.parametrize("prefix", [b"", bytes(4), b"\xdd\0\0\0"])
def test_a_body_comes_back_as_it_was(length: int, prefix: bytes) -> None:
    message = encode_plain([*range(1, length + 1)])
    frame = sealed(b"header" + prefix, message)
    assert unseal(frame, 6, 6 + len(prefix)) == prefix + message


@pytest.mark.parametrize("kind", [KIND_RAFT, KIND_CONTROL, KIND_SNAPSHOT])
def test_every_flipped_bit_is_noticed(kind: int) -> None:
    attempt = b"\0\0\0\1" if kind == KIND_SNAPSHOT else b""
    frame = sealed(pack_header(kind, 7, 1, 2) + attempt, encode(INTRODUCTION))
    assert unpack_frame([frame]).body == attempt + encode(INTRODUCTION)
    for bit in range(8 * len(frame)):
        damaged = bytearray(frame)
        damaged[bit // 8] ^= 1 << bit % 8
        assert unpack_frame([bytes(damaged)]) is None, bit


def test_a_frame_that_was_cut_or_lengthened_is_noticed() -> None:
    frame = sealed(pack_header(KIND_CONTROL, 7, 1, 2), encode(INTRODUCTION))
    for length in range(len(frame)):
        assert unpack_frame([frame[:length]]) is None, length
    assert unpack_frame([frame + b"\0"]) is None


def test_a_garbled_seal_is_not_taken_for_an_old_release() -> None:
    head, rng = pack_header(KIND_CONTROL, 7, 1, 2), random.Random(1)
    frame = sealed(head, encode(INTRODUCTION))
    assert not unpack_frame([frame]).is_too_old
    for _ in range(500):
        assert unpack_frame([head + rng.randbytes(8) + frame[len(head) + 8 :]]) is None


def test_a_frame_without_a_checksum_is_from_an_old_release() -> None:
    frame = unpack_frame([pack_header(KIND_CONTROL, 7, 1, 2) + encode(INTRODUCTION)])
    assert (frame.is_too_old, decode(frame.body)) == (True, INTRODUCTION)
