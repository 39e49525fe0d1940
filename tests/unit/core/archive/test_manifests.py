"""Tests for determining which encryption keys are needed to restore to a given point."""

from __future__ import annotations

import pytest

from zetcd.core.archive.manifests import (
    KeyPeriod,
    KeySet,
    Manifest,
    NeededKeys,
    decode_record,
    encode_record,
    needed_keys,
    next_keys,
    periods_among,
)
from zetcd.errors import CorruptArchive

OLD, NEW = KeySet(("old",), ("ann",)), KeySet(("new",), ("bob", "eve"))
PERIODS = [KeyPeriod(1, 0, OLD), KeyPeriod(11, 5, NEW)]


def test_a_point_needs_the_keys_of_its_base_backup_and_of_the_segments_after_it() -> None:
    assert needed_keys(5, OLD, PERIODS, 10) == (("old",), (("ann",),), True)
    assert needed_keys(5, OLD, PERIODS, 11) == (("new", "old"), (("ann",), ("bob", "eve")), True)
    assert needed_keys(10, NEW, PERIODS, 99) == (("new",), (("bob", "eve"),), True)
    assert needed_keys(9, NEW, PERIODS, 9).disk_keys == ("new",)


def test_files_without_a_record_make_the_answer_incomplete() -> None:
    assert not needed_keys(5, None, PERIODS, 5).is_complete
    assert not needed_keys(5, OLD, PERIODS[1:], 12).is_complete


@pytest.mark.parametrize(
    ("needed", "recipients", "disk_key", "is_outdated"),
    [
        (NeededKeys(("new",), (("bob", "eve"),)), ("bob",), "new", False),
        (NeededKeys((), (("bob",),)), ("bob", "eve"), "", True),
        (NeededKeys(("new", "old")), (), "new", True),
        (NeededKeys(("new", "old")), (), None, False),
        (NeededKeys(("old",)), (), "", True),
        (NeededKeys(is_complete=False), (), "", False),
        (NeededKeys(is_complete=False), ("bob",), None, True),
    ],
)
def test_each_of_todays_keys_must_be_enough(needed, recipients, disk_key, is_outdated) -> None:
    assert needed.is_outdated(recipients, disk_key) == is_outdated


def test_alternating_disk_keys_make_one_period() -> None:
    old, new, both = KeySet(("a",)), KeySet(("b",)), KeySet(("a", "b"))
    assert next_keys(None, old, may_shrink=False) == old
    assert next_keys(old, new, may_shrink=False) == both
    assert [next_keys(both, each, may_shrink=False) for each in (old, new)] == [None, None]
    assert next_keys(both, new, may_shrink=True) == new
    assert next_keys(OLD, NEW, may_shrink=False) == NEW


def test_records_are_found_and_damage_is_named() -> None:
    assert periods_among([PERIODS[1].name, "keys/other"]) == {PERIODS[1].name: 11}
    content = encode_record(Manifest(3, 0, 7, OLD))
    assert decode_record(content, Manifest, "x").state_ms == 7
    with pytest.raises(CorruptArchive, match="cannot decode x"):
        decode_record(content[:-5], Manifest, "x")
