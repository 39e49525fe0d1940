"""Tests for the one decision about an archive's default folder."""

from itertools import permutations

import msgspec
import pytest

from zetcd.core.archive.choice import (
    Folder,
    FolderFacts,
    FolderReport,
    Reason,
    default_folder,
    ends_of,
)
from zetcd.core.archive.ranks import RankedFolder


def folder(name, last_entry, *, chosen=0, ends=None, began=0, changed=0, disputes=()):
    ranked = RankedFolder(max(began, chosen), name, chosen_rank=chosen, disputes=disputes)
    return Folder(name, ranked, last_entry, changed, ends)


B = folder("b", 5, chosen=100, ends={"a": 9})
OLD_B = folder("b", 5, chosen=100)
CASES = {
    "no folder": ([], Reason.EMPTY, ""),
    "no data": ([folder("a", 0), folder("b", 0, chosen=1, ends={})], Reason.EMPTY, ""),
    "one with data": ([folder("a", 9), folder("b", 0, chosen=1, ends={})], Reason.ONLY, "a"),
    "no choice": ([folder("a", 9), folder("b", 5, began=50, changed=60)], Reason.UNCHOSEN, ""),
    "a choice": ([folder("a", 9), B], Reason.CHOSEN, "b"),
    "a clock that is ahead": ([folder("a", 9, began=900, changed=999), B], Reason.CHOSEN, "b"),
    "a shorter folder": ([folder("a", 8), B], Reason.CHOSEN, "b"),
    "a grown folder": ([folder("a", 10), B], Reason.OVERTAKEN, ""),
    "a new folder": ([folder("a", 9), B, folder("c", 1)], Reason.OVERTAKEN, ""),
    "a new folder without data": ([folder("a", 9), B, folder("c", 0)], Reason.CHOSEN, "b"),
    "a dispute": ([folder("a", 9, disputes=(100,)), B], Reason.OVERTAKEN, ""),
    "an earlier dispute": ([folder("a", 9, disputes=(99,)), B], Reason.CHOSEN, "b"),
    "a later choice": ([folder("a", 9, chosen=101, ends={"b": 5}), B], Reason.CHOSEN, "a"),
    "an earlier choice": ([folder("a", 10, chosen=99, ends={"b": 5}), B], Reason.OVERTAKEN, ""),
    "two at once": ([folder("a", 9, chosen=100, ends={"b": 5}), B], Reason.OVERTAKEN, ""),
    "a choice by 0.13.0": ([folder("a", 9, changed=100), OLD_B], Reason.CHOSEN, "b"),
    "a change after it": ([folder("a", 9, changed=101), OLD_B], Reason.OVERTAKEN, ""),
    "a folder after it": ([folder("a", 9, began=101), OLD_B], Reason.OVERTAKEN, ""),
}


@pytest.mark.parametrize(("folders", "reason", "default"), CASES.values(), ids=CASES)
def test_the_default_in_any_order(folders, reason, default):
    assert {default_folder(each)[:2] for each in permutations(folders)} == {(reason, default)}


def test_an_overtaken_choice_is_still_reported():
    assert default_folder([folder("a", 10), B]).chosen == "b"


def test_a_choice_records_the_folders_with_data():
    assert ends_of([folder("a", 9), folder("c", 0)]) == {"a": 9}


def test_a_shortened_report_keeps_the_default_and_the_latest_folders():
    facts = tuple(FolderFacts(f"{n:033}", "c" * 16, "d" * 16, 1, 1, "", "") for n in range(100))
    whole = FolderReport(facts[0].name, Reason.CHOSEN, facts[0].name, 0, facts)
    short = whole.within(4096)
    assert 3800 < len(msgspec.json.encode(short)) < 4096
    assert short.folders == (facts[0], *facts[short.omitted + 1 :])
    assert whole.within(10**6) == whole
