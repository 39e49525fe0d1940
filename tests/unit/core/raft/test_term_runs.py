import pytest

from zetcd.core.raft.term_runs import TermRuns
from zetcd.messages.storage import TermRun


def runs_of() -> TermRuns:
    """Return runs with term 2 at indexes 11 to 13, term 5 at 14 and 15, and term 6 from 16 onward."""
    return TermRuns((TermRun(11, 2), TermRun(14, 5), TermRun(16, 6)))


def test_term_at() -> None:
    """The term at an index is the term of the run that contains the index."""
    runs = runs_of()
    assert [runs.term_at(index) for index in range(11, 18)] == [2, 2, 2, 5, 5, 6, 6]
    with pytest.raises(AssertionError):
        runs.term_at(10)


def test_append_extends_or_begins_a_run() -> None:
    """Terms never decrease."""
    runs = runs_of()
    runs.append(17, 6)
    runs.append(18, 9)
    assert runs.first_indexes == [11, 14, 16, 18]
    with pytest.raises(AssertionError, match="decrease"):
        runs.append(19, 8)
    runs.check()


def test_truncate_from() -> None:
    """Runs that start at or after the index are removed, but a run that starts earlier is kept."""
    runs = runs_of()
    runs.truncate_from(15)
    assert runs.first_indexes == [11, 14]
    runs.truncate_from(14)
    assert runs.first_indexes == [11]


def test_drop_before() -> None:
    """The first run starts at the first index of the log."""
    runs = runs_of()
    runs.drop_before(12)
    assert runs.first_indexes == [12, 14, 16]
    runs.drop_before(16)
    assert runs.first_indexes == [16]
    runs.drop_before(3)
    assert runs.first_indexes == [16]
    runs.check()


def test_last_at_most() -> None:
    """Runs with newer terms are skipped entirely."""
    runs = runs_of()
    assert runs.last_at_most(17, 6) == 17
    assert runs.last_at_most(17, 5) == 15
    assert runs.last_at_most(17, 4) == 13
    assert runs.last_at_most(12, 9) == 12
    assert runs.last_at_most(17, 1) == 10
