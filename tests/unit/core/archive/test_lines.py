"""Tests for selecting an archive's current timeline, and for detecting and resolving timeline conflicts."""

from zetcd.core.archive.lines import (
    chosen_name,
    dispute_name,
    is_disputed,
    lineage_of,
    next_rank,
    next_suffix,
)
from zetcd.core.archive.manifests import HistoryRecord

HISTORY = f"{0xA:016x}"
RECORD = HistoryRecord(HISTORY, began_ms=900)
FIRST, FORK = lineage_of("", RECORD, ["lines/other"]), lineage_of("f", RECORD, [])


def test_a_dispute_lasts_until_another_line_is_current() -> None:
    assert not is_disputed([FIRST, FORK])
    rival = lineage_of("", RECORD, [dispute_name(FORK)])
    assert is_disputed([rival, FORK])
    # The administrator's clock is behind.
    choice = chosen_name(next_rank([rival, FORK], wall_ms=5))
    chosen = lineage_of("", RECORD, [dispute_name(FORK), choice])
    assert max(chosen, FORK) == chosen
    for lines in ([chosen, FORK], [rival, lineage_of("f", RECORD, [choice])], [rival], []):
        assert not is_disputed(lines)


def test_a_suffix_is_taken_once_its_folder_has_a_record() -> None:
    suffix = next_suffix([FIRST], HISTORY)
    assert next_suffix([FIRST, lineage_of(suffix, None, [])], HISTORY) == suffix
    assert next_suffix([FIRST, lineage_of(suffix, RECORD, [])], HISTORY) != suffix
