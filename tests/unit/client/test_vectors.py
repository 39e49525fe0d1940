"""Tests that the Python client accepts and rejects frames as specified in protocol/vectors/codec.json."""

from __future__ import annotations

import json
from typing import Final

import pytest

from tests.unit.client.dialogue import Dialogue
from tools.protocol import codec_vectors
from zetcd.errors import BadFrame
from zetcd.messages.client import HEADER_BYTES, FrameType, pack_frame
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest
from zetcd.messages.watch import WatchCreateRequest

_FILE: Final = json.loads(codec_vectors.FILE.read_text())


def test_missing_and_unknown_fields_do_not_change_a_message() -> None:
    by_name = {vector["name"]: vector for vector in _FILE["vectors"]}
    for frame in codec_vectors.reshaped_frames():
        original = bytes.fromhex(by_name[frame.name.rpartition(", ")[0]]["frame"])[HEADER_BYTES:]
        assert by_name[frame.name]["canonical_body"] == original.hex()
        if frame.kind is FrameType.RES:
            dialogue = Dialogue()
            call = dialogue.call(PutRequest(b"a"))
            dialogue.connect()
            dialogue.feed_bytes(pack_frame(frame.kind, call.request_id, frame.body))
            assert encode(call.unwrap()) == original


@pytest.mark.parametrize("vector", _FILE["unreadable"], ids=lambda vector: vector["name"])
def test_an_unreadable_frame_ends_the_session(vector: dict[str, str]) -> None:
    dialogue = Dialogue()
    if vector["message"] == "WatchResponse":
        dialogue.session.watch(WatchCreateRequest(0, b"a"), dialogue.now)
    else:
        dialogue.call(PutRequest(b"a"))
    if vector["message"] != "Welcome":
        dialogue.connect()
    dialogue.feed_bytes(bytes.fromhex(vector["frame"]))
    assert isinstance(dialogue.session.last_error, BadFrame)
