import pytest

from zetcd.core.raft.inflights import CATCH_UP_BYTES_MAX, Inflights


def window(messages_max: int = 3, bytes_max: int = 100) -> Inflights:
    return Inflights(messages_max=messages_max, bytes_max=bytes_max)


def test_full_by_messages() -> None:
    """A window of size three is full after three messages."""
    inflights = window()
    for index in (1, 2, 3):
        assert not inflights.is_full
        inflights.add(index, 1)
    assert inflights.is_full
    with pytest.raises(AssertionError, match="full"):
        inflights.add(4, 1)


def test_full_by_bytes() -> None:
    """A message that exceeds the byte limit is accepted, but it fills the window."""
    inflights = window()
    inflights.add(5, 500)
    assert (inflights.is_full, inflights.bytes_total) == (True, 500)
    inflights.free_le(5)
    assert (inflights.is_full, inflights.bytes_total) == (False, 0)


def test_free_le_frees_whole_messages() -> None:
    """A message is freed only when its last entry has been acknowledged."""
    inflights = window()
    inflights.add(3, 10)
    inflights.add(6, 20)
    inflights.free_le(2)
    assert len(inflights) == 2
    inflights.free_le(5)
    assert len(inflights) == 1
    assert inflights.bytes_total == 20
    inflights.check()


def test_indexes_must_ascend() -> None:
    """Each message must end at a higher index than the previous one."""
    inflights = window()
    inflights.add(3, 1)
    with pytest.raises(AssertionError, match="strictly increasing"):
        inflights.add(3, 1)


def test_reset() -> None:
    """Resetting the window clears both its messages and its byte count."""
    inflights = window()
    inflights.add(3, 10)
    inflights.reset()
    assert len(inflights) == 0
    assert inflights.bytes_total == 0


def test_missed_entries_have_a_smaller_window_than_new_ones() -> None:
    window = Inflights(messages_max=100, bytes_max=4 * CATCH_UP_BYTES_MAX)
    window.catch_up_index = 2
    window.add(1, CATCH_UP_BYTES_MAX)
    window.record_received(1)
    assert window.is_full
    window.free_le(1)
    window.add(2, CATCH_UP_BYTES_MAX)
    assert not window.is_full
