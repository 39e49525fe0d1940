"""Tests that disk errors are reported with the operating system's message instead of LMDB's."""

from __future__ import annotations

import errno
import os
import resource
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import lmdb
import pytest

from tests.unit.core.repair.scrub.stores import filled
from zetcd.core.mvcc.backend import Table
from zetcd.core.repair.scrub import scrub_all
from zetcd.errors import DiskFailed
from zetcd.messages.kv import PutRequest
from zetcd.runtime.files.disk_errors import describe_error, last_step
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.failures import disk_failure, is_damage
from zetcd.runtime.lmdb.saved_file import load_file


def test_the_default_engine_of_lmdb_is_ignored(tmp_path: Path) -> None:
    program = (
        "import pathlib, sys; from zetcd.runtime.lmdb.backend import LmdbBackend;"
        "LmdbBackend(pathlib.Path(sys.argv[1]), map_bytes=1 << 24).close()"
    )
    environment = os.environ | {"LMDB_DEFAULT_LIB_VERSION": "1"}
    subprocess.run([sys.executable, "-c", program, tmp_path], env=environment, check=True)
    with lmdb.open(str(tmp_path), readonly=True) as made:
        assert made.lib_version()[:2] == (0, 9)


@pytest.mark.slow
def test_a_lasting_read_error_of_a_saved_store_is_damage(tmp_path: Path) -> None:
    # Nothing is mapped at address 0, so each read there fails with EIO.
    with pytest.raises(lmdb.Error) as raised:
        load_file(Path("/proc/self/mem"), tmp_path / "data.mdb")
    assert is_damage(raised.value)


def test_a_write_that_is_cut_short_names_the_limit_that_it_met(tmp_path: Path) -> None:
    """LMDB reports every short write as an input/output error, regardless of the cause."""
    backend = LmdbBackend(tmp_path, map_bytes=1 << 24)
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (300_000, hard))
    try:
        with (
            pytest.raises(DiskFailed, match=r"File too large: .*data\.mdb.*ulimit -f"),
            backend.write() as transaction,
        ):
            transaction.table(Table.META).put(b"a", bytes(1_000_000))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    # The existing data is still intact.
    backend.close()
    LmdbBackend(tmp_path, map_bytes=1 << 24).close()


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EDQUOT, errno.EROFS])
def test_the_file_and_the_mend_are_named(tmp_path: Path, number: int) -> None:
    error = lmdb.Error("mdb_txn_commit: whatever")
    error.code = number  # type: ignore[misc]
    failure = disk_failure(error, tmp_path / "data.mdb")
    assert failure is not None
    assert os.strerror(number) in failure.detail
    assert str(tmp_path / "data.mdb") in failure.detail
    assert "restart" not in failure.detail
    assert last_step(failure) == ", then restart the member"


def test_an_error_without_advice_is_shown_as_it_is() -> None:
    assert (
        describe_error(OSError(errno.EIO, "Input/output error")) == "[Errno 5] Input/output error"
    )


def test_too_many_open_files_are_no_matter_of_the_disk(tmp_path: Path) -> None:
    error = lmdb.Error("open")
    error.code = errno.EMFILE  # type: ignore[misc]
    assert disk_failure(error, tmp_path) is None


def test_a_full_disk_is_called_full(small_disk: Path) -> None:
    backend = LmdbBackend(small_disk, map_bytes=1 << 28)
    with pytest.raises(DiskFailed, match="No space left on device"), backend.write() as transaction:
        transaction.table(Table.META).put(b"a", bytes(50 << 20))
    backend.close()


def test_a_table_that_has_lost_its_name_is_not_created_again(tmp_path: Path) -> None:
    filled(LmdbBackend(tmp_path, map_bytes=1 << 24)).backend.close()
    file = tmp_path / "data.mdb"
    file.write_bytes(file.read_bytes().replace(b"auth", b"auti"))
    with pytest.raises(lmdb.CorruptedError, match="a table is missing"):
        LmdbBackend(tmp_path, map_bytes=1 << 24)


def test_a_store_that_is_set_back_under_its_writer_is_damaged(tmp_path: Path) -> None:
    file = tmp_path / "data.mdb"
    with closing(LmdbBackend(tmp_path, map_bytes=1 << 24)) as backend:
        machine = filled(backend)
        before = file.read_bytes()
        for _ in range(2):
            machine.ask(PutRequest(b"lost", b""))
        with file.open("r+b") as stored:
            stored.write(before)
        with pytest.raises(lmdb.CorruptedError, match="but was previously at"):
            machine.ask(PutRequest(b"next", b""))


def test_a_page_that_fails_while_a_cursor_is_opened_is_damage(tmp_path: Path) -> None:
    with closing(LmdbBackend(tmp_path, map_bytes=1 << 24)) as backend:
        filled(backend)
        with (tmp_path / "data.mdb").open("r+b") as stored:
            content = stored.read()
            for start in range(0, len(content), 4096):
                if b"k/0003\xff\xff" in content[start : start + 4096]:
                    # Corrupt the header field that marks the start of free space in the index's only page.
                    os.pwrite(stored.fileno(), b"\xff\xff", start + 12)
        with pytest.raises(lmdb.Error) as raised, backend.read() as transaction:
            scrub_all(transaction)
    assert is_damage(raised.value)
