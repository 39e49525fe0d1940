"""Tests the comparison between the history and the results that a client reports during failover."""

from __future__ import annotations

from typing import Any

import pytest

from protocol.conformance.failover import fault_of

HISTORY = {"a": 2, "b": 3, "c": 5}
DONE = {"ok": {"revision": "3"}}
FAILED = {"error": {"outcome": "none", "text": ""}}
UNKNOWN = {"error": {"outcome": "unknown", "text": ""}}


def test_the_truth_has_no_fault() -> None:
    assert not fault_of(HISTORY, [2, 3, 5], {"a": UNKNOWN, "b": DONE, "x": FAILED, "y": UNKNOWN})


@pytest.mark.parametrize(
    ("seen", "answers", "fault"),
    [
        ([2, 5], {}, "lost 1 events [3]"),
        ([2, 3, 3, 5], {}, "repeated 1"),
        ([2, 5, 3], {}, "changed their order"),
        ([2, 3, 5], {"a": DONE}, "a was acknowledged, and the history has 2"),
        ([2, 3, 5], {"x": DONE}, "x was acknowledged, and the history has None"),
        ([2, 3, 5], {"a": FAILED}, "it has happened"),
    ],
)
def test_a_lie_is_found(seen: list[int], answers: dict[str, Any], fault: str) -> None:
    assert fault in fault_of(HISTORY, seen, answers)
