"""Tests that an export includes all of a stopped member's data from its store, log and checkpoints."""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.unit.offline.check.member_files import MAP_BYTES, MemberFiles, history
from tests.unit.offline.stopped_member import exported_revision
from tests.wording import mentions
from zetcd.commands.zetcdutl.main import run
from zetcd.core.mvcc.state import load_state
from zetcd.errors import ExitCode
from zetcd.messages.raft import LogEntry, LogIdentity
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend

LOG = history()
LAST = len(LOG)


def revision_after(entries: Sequence[LogEntry], directory: Path) -> int:
    """Return the store revision after applying ``entries``."""
    files = MemberFiles(directory)
    files.write_store(entries)
    backend = LmdbBackend(files.paths.store_dir, map_bytes=MAP_BYTES, readonly=True)
    with backend.read() as transaction:
        revision = load_state(transaction).current_revision
    backend.close()
    return revision


@pytest.mark.slow
@pytest.mark.parametrize(
    ("case", "said"),
    [
        ("behind", ""),
        ("gone", "no store found in"),
        ("doubtful", "was not closed cleanly, and the machine, disk or mount has since changed"),
        ("damaged", "the file is damaged"),
    ],
)
def test_the_log_has_what_the_store_lacks(
    tmp_path: Path, case: str, said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    files = MemberFiles(tmp_path / "member")
    # The last few entries are not known to be committed.
    files.write_log(LOG, commit=LAST - 5, life=LogIdentity(1))
    files.write_store(LOG[:20] if case == "behind" else LOG)
    if case == "gone":
        shutil.rmtree(files.paths.store_dir)
    elif case == "doubtful":
        lmdb_trust.distrust(files.paths.store_dir)
    elif case == "damaged":
        os.truncate(files.paths.store_dir / "data.mdb", 20_000)
    assert exported_revision(files) == revision_after(LOG, tmp_path / "expected")
    note = capsys.readouterr().err
    assert said in note
    assert bool(note) == bool(said)


def test_a_checkpoint_has_what_the_log_lacks(tmp_path: Path) -> None:
    files = MemberFiles(tmp_path / "member")
    files.write_log(LOG, commit=LAST, marks=[30], released=25)
    files.write_checkpoint(LOG[:30])
    assert exported_revision(files) == revision_after(LOG, tmp_path / "expected")


@pytest.mark.slow
@pytest.mark.parametrize("is_gone", [True, False])
def test_a_whole_store_is_enough(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], *, is_gone: bool
) -> None:
    files = MemberFiles(tmp_path / "member")
    files.write_log(LOG, commit=LAST)
    files.write_store(LOG)
    if is_gone:
        shutil.rmtree(files.paths.wal_dir)
    else:
        files.flip_bit(files.segments()[0], 700)
    assert exported_revision(files) == revision_after(LOG, tmp_path / "expected")
    assert "may be missing the most recent writes" in capsys.readouterr().err


def test_what_cannot_be_had_is_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    files = MemberFiles(tmp_path / "member")
    files.write_log(LOG, commit=LAST, marks=[30], released=25)
    command = ["export", str(tmp_path / "out.db"), "--data-dir", str(files.paths.data_dir)]
    assert run(command) == ExitCode.CORRUPTION
    said = capsys.readouterr().err
    assert mentions(said, "missing", "A checkpoint at")
    assert f"in {files.paths.checkpoint_dir} (none found)" in said
    damaged = files.write_checkpoint(LOG[:30])
    files.flip_bit(damaged, 5000)
    assert run(command) == ExitCode.CORRUPTION
    assert "(checkpoint 30 is damaged: " in capsys.readouterr().err
    files.flip_bit(files.segments()[0], 700)
    assert run(command) == ExitCode.CORRUPTION
    assert mentions(capsys.readouterr().err, "a different surviving member", "backup")
    assert not list(tmp_path.glob("out.db*"))


@pytest.mark.slow
@pytest.mark.parametrize(("logged", "applied"), [(0, 0), (20, 10), (10, 20), (0, 40), (40, 0)])
def test_the_newest_of_store_checkpoint_and_new_log_is_exported(
    tmp_path: Path, logged: int, applied: int, capsys: pytest.CaptureFixture[str]
) -> None:
    files = MemberFiles(tmp_path / "member")
    files.replace_log(LOG[:logged])
    files.write_store(LOG[:applied])
    files.write_checkpoint(LOG[:30])
    files.flip_bit(files.write_checkpoint(LOG), 5000)
    newest = max(logged, applied, 30)
    assert exported_revision(files) == revision_after(LOG[:newest], tmp_path / "expected")
    assert "may be missing the most recent writes" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.parametrize("log", ["replaced", "new", "gone"])
def test_a_member_that_has_lost_its_data_exports_no_empty_file(
    tmp_path: Path, log: str, capsys: pytest.CaptureFixture[str]
) -> None:
    files = MemberFiles(tmp_path / "member")
    files.write_store(())
    if log == "replaced":
        files.replace_log(())
    elif log == "new":
        files.write_log(LOG[:1], commit=1)
    command = ["export", str(tmp_path / "out.db"), "--data-dir", str(files.paths.data_dir)]
    assert run(command) == ExitCode.CORRUPTION
    assert "the export would be empty" in capsys.readouterr().err
    assert not list(tmp_path.glob("out.db*"))


@pytest.mark.parametrize(
    "life", [LogIdentity(1), LogIdentity(1, is_recovering=True, restored_revision=1)]
)
def test_a_cluster_without_keys_is_exported(tmp_path: Path, life: LogIdentity) -> None:
    files = MemberFiles(tmp_path / "member")
    files.write_log(LOG[:1], commit=1, life=life)
    assert exported_revision(files) == 1
