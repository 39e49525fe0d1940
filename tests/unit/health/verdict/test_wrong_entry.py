"""Tests the advice about a repair that is stuck, and about an archive that may hold a wrong entry."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.datadriven.health_text import NOW, described, view_of
from zetcd.health import assess
from zetcd.messages.damage import RepairCondition
from zetcd.messages.health import ArchiveCondition

WAITS = {"repair": RepairCondition("store", wants_snapshot=True, is_log_suspect=True)}
FETCHES = {"repair": RepairCondition("store", wants_snapshot=True)}
COPY = {"repair": RepairCondition(is_copy=True)}


def findings(*changes, leader=""):
    """Return the findings of a cluster whose members, n0 and so on, have these changes to their conditions."""
    lines = [f"n0 leader {leader}", *(f"n{n}" for n in range(1, len(changes)))]
    view = view_of(described("\n".join(f"{each} version=0.10.0" for each in lines)))
    own, *reports = (
        replace(report, condition=replace(report.condition, **change))
        for change, report in zip(changes, (view.own, *view.reports), strict=True)
    )
    return assess(replace(view, own=own, reports=tuple(reports)), NOW).findings


def commands(found):
    return [step.command for each in found for step in each.steps if step.command]


def archives(folder, *, is_disputed=False, **fields):
    line = folder if is_disputed else ""
    return {"archive": ArchiveCondition(own_folder=folder, disputed_folder=line, **fields)}


@pytest.mark.parametrize(
    ("changes", "is_stuck"),
    [
        (({}, WAITS, COPY), True),
        (({}, WAITS, WAITS), True),
        (({}, WAITS), True),
        (({}, WAITS, COPY, COPY, {}), True),
        (({}, WAITS, {}), False),
        (({}, FETCHES, COPY), False),
        (({}, WAITS, COPY, {}, {}), False),
    ],
)
def test_a_repair_is_stuck_if_no_majority_can_confirm_a_snapshot(changes, is_stuck):
    assert ("stuck" in findings(*changes)[0].text) == is_stuck


def test_only_the_copy_is_told_to_count_and_never_while_the_members_differ():
    step = findings({}, WAITS, COPY)[0].steps[0]
    assert ("n2" in step.text, "n1" in step.text, step.command[:3]) == (True, False, "rm ")
    assert step.command not in commands(findings({}, WAITS, COPY, leader="alarm=CORRUPT"))


def test_of_two_waiting_members_only_one_is_told_to_start_empty():
    first, second = (each.steps[0].text for each in findings({}, WAITS, WAITS))
    assert ("stop n1" in first, "stop" in second) == (True, False)


@pytest.mark.parametrize(
    ("leader", "command"),
    [("", "zetcd backup run CONFIG_FILE --to URL"), ("init", "zetcd rotate archive --to URL")],
)
def test_a_suspect_folder_is_named_and_left_once_the_log_is_repaired(leader, command):
    suspect = archives("a-1", is_suspect=True)
    (found,) = findings({}, suspect, {}, leader=leader)
    assert (found.code, found.members, commands([found])) == ("backup-suspect", ("a2",), [command])
    assert "a-1" in found.text
    repairing = {**suspect, "repair": RepairCondition(is_log_suspect=True)}
    assert commands(findings({}, repairing, {}, leader=leader)) == []


@pytest.mark.parametrize(
    ("folder", "is_suspect", "may_choose"),
    [("a-1", False, True), ("a-1", True, False), ("a-2", False, False), ("a-2", True, False)],
)
def test_no_folder_is_recommended_while_the_members_own_entries_may_differ(
    folder, is_suspect, may_choose
):
    rivalry = {"replaced_folder": folder, "latest_folder": "a-3"}
    odd = archives(folder, is_disputed=True, is_suspect=is_suspect, **rivalry)
    found = findings(archives("a-1"), odd, {})
    assert found[0].code == "backup-disputed"
    assert any("backup choose" in each for each in commands(found)) == may_choose


@pytest.mark.parametrize(
    ("own", "latest", "is_reported"),
    [("a-1", "a-3", True), ("a-2", "a-3", True), ("a-2", "a-2", False)],
)
def test_a_suspect_folder_hides_no_second_cluster(own, latest, is_reported):
    suspect = archives(own, is_suspect=True, replaced_folder="a-1", latest_folder=latest)
    found = findings(archives("a-1"), suspect, {})
    assert ("replaced-cluster-active" in [each.code for each in found]) == is_reported
    assert not any("backup choose" in each for each in commands(found))


@pytest.mark.parametrize(
    ("other", "is_asked"),
    [
        (archives("a-1", needs_choice=True), True),
        (archives("a-1", silent_seconds=60), True),
        ({}, True),
        (archives("a-1"), False),
        (archives("a-2", needs_choice=True), False),
        (archives("a-1", needs_choice=True, is_suspect=True), False),
        (archives("a-1", needs_choice=True, is_disputed=True), False),
    ],
)
def test_a_note_asks_for_a_choice_if_the_archivers_agree(other, is_asked):
    found = findings(archives("a-1", needs_choice=True), other, {})
    notes = [each for each in found if each.code == "backup-unchosen"]
    assert commands(notes) == ["zetcd backup choose ARCHIVE a-1"] * is_asked
    assert all(each.severity == "note" for each in notes)
