"""Tests that the current operator can take over state from an earlier release without restarting pods."""

from __future__ import annotations

import json

import msgspec
import pytest

from tests.compatibility.operator_record import RECORD
from tests.compatibility.record import recorded, releases_since
from zetcd.operator.actions import DropAnnotation, Save
from zetcd.operator.decide import decide
from zetcd.operator.effects import facts
from zetcd.operator.world import ObservedState


@pytest.mark.parametrize("release", releases_since("0.3.0"))
def test_the_record_of_a_released_operator_is_read_whole_and_moved_to_the_status(
    release: str,
) -> None:
    released = json.loads(recorded(release, "operator_record").read_text())
    annotations = {"zetcd.dev/record": released["annotation"]}
    record = facts.annotated_record_of({"metadata": {"uid": "uid", "annotations": annotations}})
    assert record == RECORD
    assert record.applied.digest == released["digest"]
    world = ObservedState(
        now=1, name="main", namespace="prod", uid="uid", spec=record.accepted, annotation=record
    )
    assert [each.actions for each in decide(world).steps] == [(Save(RECORD),)]
    moved = msgspec.structs.replace(world, record=record)
    assert decide(moved).steps[0].actions == (DropAnnotation(),)
