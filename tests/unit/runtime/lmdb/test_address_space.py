"""Tests that the memory map has the requested size, or the largest size that the operating system allows.

Writes must be rejected before the map is full.
"""

from __future__ import annotations

import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

from zetcd.core.mvcc.backend import Table
from zetcd.runtime.lmdb.backend import LmdbBackend

GIB = 1 << 30


def test_a_limit_on_address_space_leaves_a_quarter_to_the_process(tmp_path: Path) -> None:
    code = f"""
        import resource
        from pathlib import Path
        from zetcd.runtime.lmdb.backend import LmdbBackend
        resource.setrlimit(resource.RLIMIT_AS, ({4 * GIB}, {4 * GIB}))
        backend = LmdbBackend(Path({str(tmp_path)!r}), map_bytes=256 << 30)
        copy = LmdbBackend(Path({str(tmp_path / "copy")!r}), map_bytes=256 << 30)
        print(backend.map_bytes, copy.map_bytes)
    """
    command = [sys.executable, "-c", textwrap.dedent(code)]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    first, second = map(int, done.stdout.split())
    assert first == 3 * GIB
    # A second map, such as the one used for defragmentation, is limited by the remaining address space.
    assert GIB // 4 <= second < GIB
    assert (tmp_path / "copy").stat().st_mode & 0o777 == 0o700


@pytest.mark.slow
def test_a_copy_that_cannot_be_mapped_is_an_error_of_the_system(tmp_path: Path) -> None:
    """Callers handle an operating system error by abandoning the copy and continuing."""
    code = f"""
        import resource
        from pathlib import Path
        from zetcd.core.mvcc.backend import Table
        from zetcd.runtime.lmdb.backend import LmdbBackend
        backend = LmdbBackend(Path({str(tmp_path)!r}), map_bytes=1 << 30)
        with backend.write() as transaction:
            transaction.table(Table.META).put(b"a", bytes(200 << 20))
        backend.close()
        pages = int(Path("/proc/self/statm").read_text().split()[0])
        limit = pages * resource.getpagesize() + (100 << 20)
        resource.setrlimit(resource.RLIMIT_AS, (limit, limit))
        try:
            LmdbBackend(Path({str(tmp_path)!r}), map_bytes=0, readonly=True, has_writer=False)
        except OSError as error:
            print(error)
    """
    command = [sys.executable, "-c", textwrap.dedent(code)]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert "out of address space" in done.stdout


def test_a_file_that_fills_the_map_is_opened_with_a_larger_one(tmp_path: Path) -> None:
    """A store that has filled its memory map accepts writes again after a restart."""
    backend = LmdbBackend(tmp_path, map_bytes=1 << 20)
    with backend.write() as transaction:
        transaction.table(Table.META).put(b"a", bytes(900_000))
    assert backend.size().refusal(100, 0)
    backend.close()
    backend = LmdbBackend(tmp_path, map_bytes=1 << 20)
    assert not backend.size().refusal(100, 0)
    with backend.write() as transaction:
        transaction.table(Table.META).put(b"b", bytes(500_000))
    backend.close()


def test_the_size_refuses_at_the_quota_and_before_the_end_of_the_map(tmp_path: Path) -> None:
    backend = LmdbBackend(tmp_path, map_bytes=8 << 20)
    assert not backend.size().refusal(1_000_000, 0)
    assert "of 1000000 bytes are in use" in backend.size().refusal(1_000_000, 1_000_000)
    assert "address space" in backend.size().refusal(7 << 20, 100 << 20)
    backend.close()
