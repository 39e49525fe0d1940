"""A file reaches the disk in steps, no faster than allowed."""

from __future__ import annotations

from zetcd.runtime.files.memory_files import MemoryFileSystem
from zetcd.runtime.files.write_behind import STEP_BYTES_MAX, STEP_BYTES_MIN, WriteBehind


def handed_at(times: list[float], file_bytes: int) -> tuple[list[int], int]:
    """Return the bytes handed over at each time, at one least step a second, and the calls for that."""
    system = MemoryFileSystem()
    system.make_directory("/d")
    file = system.open("/d/file", is_new=True)
    file.preallocate(file_bytes)
    behind, handed = WriteBehind(file, STEP_BYTES_MIN, 0.0), []
    for now in times:
        behind.advance(now)
        handed.append(behind.handed_bytes)
    return handed, system.calls.get("drop_cache", 0)


def test_it_keeps_to_its_rate() -> None:
    handed, calls = handed_at([0.5, 1.0, 1.5, 3.0], 4 * STEP_BYTES_MIN)
    assert handed == [0, STEP_BYTES_MIN, STEP_BYTES_MIN, 3 * STEP_BYTES_MIN]
    assert calls == 2


def test_a_long_rest_is_not_made_up_for_at_once() -> None:
    assert handed_at([100.0, 100.0], 2 * STEP_BYTES_MAX) == ([STEP_BYTES_MAX] * 2, 1)


def test_it_stays_behind_the_writer() -> None:
    assert handed_at([5.0, 9.0], STEP_BYTES_MIN + 1) == ([STEP_BYTES_MIN + 1] * 2, 1)
