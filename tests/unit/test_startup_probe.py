"""Tests for the rule by which the chart's startup probe holds a rollout beside a stalled member."""

import runpy
from pathlib import Path

import pytest

PROBE = runpy.run_path(str(Path(__file__).parents[2] / "charts/zetcd/files/started.py"))


def holds(states, own):
    members = [
        {"id": at, "name": f"main-{at}", "state": state, "is_learner": False}
        for at, state in enumerate(states)
    ]
    tolerated = max(0, states.count("ok") - len(states) // 2 - 1)
    try:
        PROBE["require_spare"](
            {"members": members, "seen_by": own, "failures_tolerated": tolerated}
        )
    except SystemExit:
        return True
    return False


@pytest.mark.parametrize(
    ("states", "held"),
    [
        ("ok ok ok", []),
        ("slow ok ok", [2]),
        ("ok behind ok", [1, 2]),
        ("missing ok ok", []),
        ("slow slow slow", []),
        ("slow ok ok ok ok", []),
    ],
)
def test_a_pod_waits_only_if_a_sound_member_that_the_quorum_needs_restarts_after_it(states, held):
    states = states.split()
    assert [own for own in range(len(states)) if holds(states, own)] == held
