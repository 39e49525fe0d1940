"""Tests for the one-line hold record that prevents unarchived log entries from being removed."""

from __future__ import annotations

import pytest

from zetcd.core.archive.hold import NOTHING_ARCHIVED, Hold, decode_hold, encode_hold


@pytest.mark.parametrize("hold", [Hold(0, 0), Hold(1, 9), Hold(2**64 - 2, 2**64 - 1)])
def test_a_line_is_read_back_and_lines_have_one_length(hold: Hold) -> None:
    assert decode_hold(encode_hold(hold)) == hold
    assert len(encode_hold(hold)) == len(encode_hold(Hold(7, 8)))


def test_a_line_that_cannot_be_read_keeps_everything() -> None:
    before, after = Hold(1234567, 1234599), Hold(7654321, 7654399)
    line = encode_hold(before)
    halves = [encode_hold(after)[:at] + line[at:] for at in range(len(line))]
    assert {decode_hold(each) for each in halves} <= {NOTHING_ARCHIVED, before, after}
    assert {decode_hold(line[:at]) for at in range(len(line) - 1)} == {NOTHING_ARCHIVED}
    assert decode_hold(b"zetcd-archive 2 5 6 00000000\n") == NOTHING_ARCHIVED
    assert decode_hold(b"") == NOTHING_ARCHIVED
