"""Tests what the process that scrubs a store imports, and which of its failures count as damage."""

import mmap
import struct

import pytest

from tests.unit.offline.check.member_files import MemberFiles, history
from zetcd.offline.check.store import probe

pytestmark = pytest.mark.slow


@pytest.fixture
def store(tmp_path):
    files = MemberFiles(tmp_path)
    files.write_store(history())
    return files.paths.store_dir


@pytest.fixture
def at_startup(tmp_path, monkeypatch):
    """Return a function that makes child interpreters run a statement first."""

    def install(statement):
        start = "import atexit, lmdb, os, resource, sys\nresource.setrlimit(resource.RLIMIT_CORE, (0, 0))\n"
        (tmp_path / "sitecustomize.py").write_text(start + statement)
        monkeypatch.syspath_prepend(tmp_path)

    return install


def test_nothing_is_imported_from_the_current_directory(store, tmp_path, monkeypatch):
    for name in ("random", "lmdb", "zetcd"):
        (tmp_path / f"{name}.py").write_text("open('imported', 'w')")
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PYTHONSAFEPATH", raising=False)
    monkeypatch.syspath_prepend("")
    assert probe(store) == ""
    assert not (tmp_path / "imported").exists()


@pytest.mark.parametrize(
    ("statement", "cause"),
    [
        ("sys.modules['msgspec'] = None", "msgspec"),
        ("os._exit(0)", "code 0"),
        ("os._exit(3)", "code 3"),
        ("os.abort()", "SIGABRT"),
        ("lmdb.open = lmdb.Environment = lambda *_, **__: os.kill(os.getpid(), 9)", "SIGKILL"),
        ("lmdb.open = lmdb.Environment = lambda *_, **__: bytes(2**60)", "MemoryError"),
    ],
)
def test_a_reader_that_could_not_work_proves_no_damage(store, at_startup, statement, cause):
    at_startup(statement)
    with pytest.raises(OSError, match=cause):
        probe(store)


def test_a_crash_during_the_reading_is_damage(store, at_startup):
    at_startup("lmdb.open = lmdb.Environment = lambda *_, **__: os.abort()")
    assert "SIGABRT" in probe(store)


def test_a_late_warning_does_not_hide_the_result(store, at_startup):
    at_startup("atexit.register(print, 'a warning')")
    assert probe(store) == ""


def test_a_header_with_an_impossible_size_is_damage(store):
    content = bytearray((store / "data.mdb").read_bytes())
    for header in (0, mmap.PAGESIZE):
        struct.pack_into("<Q", content, header + 136, 2**48)  # The number of the last page.
    (store / "data.mdb").write_bytes(content)
    assert "damaged" in probe(store)
