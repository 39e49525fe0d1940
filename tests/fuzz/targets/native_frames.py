"""Fuzzes the frames of a native session by mutating the protocol's test vectors."""

from __future__ import annotations

import json
from pathlib import Path

from tests.unit.gateway.stage import ALICE, BOB, Stage
from zetcd.messages.kv import RangeRequest

_VECTORS = Path(__file__).parents[3] / "protocol" / "vectors" / "codec.json"


def samples():
    vectors = json.loads(_VECTORS.read_text())["vectors"]
    return [bytes.fromhex(each["frame"]) for each in vectors if len(each["frame"]) < 2_000]


def feed(data):
    stage = Stage()
    stage.hello(ALICE)
    stage.hello(BOB)
    stage.frame(ALICE, data)
    request_id = stage.request(RangeRequest(b"k", serializable=True), BOB)
    stage.settle()
    assert stage.has_answer(request_id, BOB)
