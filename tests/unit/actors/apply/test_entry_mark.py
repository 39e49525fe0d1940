"""Tests that other processes can read the entry mark, and that a missing mark is harmless."""

from zetcd.actors.apply.entry_mark import EntryMark


def test_another_reader_finds_the_index_until_it_is_cleared(tmp_path):
    EntryMark(str(tmp_path)).write(4711)
    other = EntryMark(str(tmp_path))
    assert other.read() == 4711
    other.clear()
    assert other.read() == 0


def test_without_a_directory_nothing_is_marked(tmp_path):
    mark = EntryMark(str(tmp_path / "missing"))
    mark.write(1)
    assert mark.read() == 0
