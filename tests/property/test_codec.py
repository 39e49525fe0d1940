"""Checks that messages round-trip, that old versions can read new ones, and that bad input only raises."""

from __future__ import annotations

from functools import reduce
from operator import or_
from typing import Any

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.property.message_strategies import strategy_of
from zetcd.messages.base import Message
from zetcd.messages.client import HEADER_BYTES, pack_frame, unpack_header
from zetcd.messages.codec import DECODE_ERRORS, UnionDecoder, encode
from zetcd.messages.tags import TAGS

_EVERYTHING: Any = reduce(or_, TAGS.values())
DECODE = UnionDecoder(_EVERYTHING).decode


EVERY_MESSAGE = pytest.mark.parametrize(
    "kind", list(TAGS.values()), ids=lambda kind: str(kind.__name__)
)
ANY_MESSAGE = st.sampled_from(list(TAGS.values())).flatmap(strategy_of)
#: Extra fields that a later version might append to a message.
APPENDED = st.lists(
    st.none() | st.booleans() | st.integers(0, 9) | st.binary(max_size=5) | st.text(max_size=5),
    min_size=1,
    max_size=3,
)


@pytest.mark.slow
@EVERY_MESSAGE
@settings(max_examples=10)
@given(data=st.data())
def test_a_message_comes_back_as_it_was_sent(kind: type[Message], data: st.DataObject) -> None:
    message = data.draw(strategy_of(kind))
    decoded = DECODE(encode(message))
    assert type(decoded) is kind
    assert decoded == message
    assert encode(decoded) == encode(message)


@pytest.mark.slow
@EVERY_MESSAGE
@settings(max_examples=5)
@given(data=st.data())
def test_an_old_decoder_skips_appended_fields(kind: type[Message], data: st.DataObject) -> None:
    message = data.draw(strategy_of(kind))
    fields: list[object] = msgspec.msgpack.decode(encode(message))
    newer = msgspec.msgpack.encode(fields + data.draw(APPENDED))
    assert DECODE(newer) == message


@given(message=ANY_MESSAGE, cut=st.integers(min_value=1))
def test_a_truncated_message_is_an_error(message: Message, cut: int) -> None:
    body = encode(message)
    with pytest.raises(DECODE_ERRORS):
        DECODE(body[: len(body) - 1 - cut % len(body)])


@given(message=ANY_MESSAGE, position=st.integers(min_value=0), bit=st.integers(0, 7))
def test_a_flipped_bit_gives_another_message_or_an_error(
    message: Message, position: int, bit: int
) -> None:
    body = bytearray(encode(message))
    body[position % len(body)] ^= 1 << bit
    try:
        decoded = DECODE(bytes(body))
    except DECODE_ERRORS:
        return
    assert type(decoded) in TAGS.values()


@settings(max_examples=300)
@given(body=st.binary(max_size=60))
def test_no_bytes_do_more_than_raise(body: bytes) -> None:
    try:
        decoded = DECODE(body)
    except DECODE_ERRORS:
        return
    assert type(decoded) in TAGS.values()


@given(frame=st.binary(max_size=40))
def test_no_frame_does_more_than_raise(frame: bytes) -> None:
    try:
        header = unpack_header(frame)
    except ValueError:
        return
    body = frame[HEADER_BYTES:]
    assert pack_frame(header.type, header.request_id, body, header.deadline_ms)[4:] == frame[4:]
