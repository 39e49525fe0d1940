"""Today's operator continues with the record of a released one, and restarts no pod for it."""

from __future__ import annotations

import json

import msgspec

from tests.compatibility.operator_record import RECORD
from tests.compatibility.record import recorded
from zetcd.operator.world import Record


def test_the_record_of_a_released_operator_is_read_whole() -> None:
    released = json.loads(recorded("0.3.0", "operator_record").read_text())
    record = msgspec.json.decode(released["annotation"], type=Record)
    assert record == RECORD
    assert record.applied.digest == released["digest"]
