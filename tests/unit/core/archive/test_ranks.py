"""Tests for the order of an archive's folders, and for detecting and resolving disputes."""

from zetcd.core.archive.manifests import HistoryRecord
from zetcd.core.archive.ranks import (
    chosen_name,
    dispute_name,
    is_disputed,
    next_rank,
    next_suffix,
    ranked_folder,
)

HISTORY = f"{0xA:016x}"
RECORD = HistoryRecord(HISTORY, began_ms=900)
FIRST, FORK = ranked_folder("", RECORD, ["lines/other"]), ranked_folder("f", RECORD, [])


def test_a_dispute_lasts_until_another_folder_is_current() -> None:
    assert not is_disputed([FIRST, FORK])
    rival = ranked_folder("", RECORD, [dispute_name(FORK)])
    assert is_disputed([rival, FORK])
    # The administrator's clock is behind.
    choice = chosen_name(next_rank([rival, FORK], wall_ms=5))
    chosen = ranked_folder("", RECORD, [dispute_name(FORK), choice])
    assert max(chosen, FORK) == chosen
    for ranking in ([chosen, FORK], [rival, ranked_folder("f", RECORD, [choice])], [rival], []):
        assert not is_disputed(ranking)


def test_a_suffix_is_taken_once_its_folder_has_a_record() -> None:
    suffix = next_suffix([FIRST], HISTORY)
    assert next_suffix([FIRST, ranked_folder(suffix, None, [])], HISTORY) == suffix
    assert next_suffix([FIRST, ranked_folder(suffix, RECORD, [])], HISTORY) != suffix
