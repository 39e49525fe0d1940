"""Tests that replaying an archive needs room for the store, and not for everything that was ever written."""

from __future__ import annotations

import random
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from tests.unit.backup.archives import archive, archive_of, at
from tests.unit.backup.history import History
from tests.unit.offline.check.member_files import MemberFiles, entry
from zetcd.backup.inspect import KeyRange, changes
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.restore import replay_to_point
from zetcd.backup.verify import verify
from zetcd.core.mvcc.backend import Table
from zetcd.errors import ExitCode
from zetcd.messages.kv import CompactionRequest, PutRequest
from zetcd.offline.new_history import content_digest
from zetcd.offline.temporary_store import finish_compaction

ROUNDS, KEYS, VALUE_BYTES = 40, 8, 16_000
WRITTEN_BYTES = ROUNDS * KEYS * VALUE_BYTES


@pytest.fixture(scope="module")
def place(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Archive a small store that is rewritten and compacted many times, once with a base backup and once without."""
    root = tmp_path_factory.mktemp("rewritten")
    with closing(History(root / "member")) as history:
        for second in range(1, ROUNDS + 1):
            values = [history.random.randbytes(VALUE_BYTES) for _ in range(KEYS)]
            history.execute(*(PutRequest(b"%d" % key, each) for key, each in enumerate(values)))
            history.execute(CompactionRequest(history.revision))
            finish_compaction(history.applier)
            archive(history, archive_of(root / "segments"), second)
        history.checkpoint()
        archive_of(root / "base").put_base(history.checkpoints, *history.checkpoints.names())
    return root


@pytest.mark.slow
@pytest.mark.parametrize("command", ["log", "verify", "restore"])
def test_compacted_history_takes_no_room(place: Path, tmp_path: Path, command: str) -> None:
    stored, whole, sizes = archive_of(place / "segments"), RestoreTarget(), []

    def measure(_: int) -> None:
        sizes.append(sum(each.stat().st_size for each in tmp_path.rglob("data.mdb")))

    if command == "log":
        found = changes(stored, whole, whole, KeyRange(b"0"), measure, scratch=tmp_path)
        # Each change is reported before the next step begins, so none of them waits in memory.
        assert [len(sizes) for _ in found] == list(range(ROUNDS))
    elif command == "verify":
        verify(stored, tmp_path, measure)
    else:
        replay_to_point(stored, find(stored, whole), tmp_path, measure).close()
    assert len(sizes) >= ROUNDS
    assert 0 < max(sizes) < WRITTEN_BYTES / 5


def test_compacting_along_the_way_restores_the_same_store(tmp_path: Path) -> None:
    stepwise, at_once = archive_of(tmp_path / "stepwise"), archive_of(tmp_path / "at-once")
    for stored in (stepwise, at_once):
        with closing(History(tmp_path / f"member-{stored is stepwise}")) as history:
            for second in range(1, 11):
                history.add_entries(5)
                history.execute(CompactionRequest(history.revision - second % 3))
                if stored is stepwise or second == 10:
                    archive(history, stored, second)
    found = []
    for name, stored in (("one", stepwise), ("other", at_once)):
        with (
            closing(at(stored, tmp_path / name, RestoreTarget())) as replay,
            replay.backend.read() as tables,
        ):
            rows = list(tables.table(Table.REV).scan(b"", None))
            found.append((replay.state, rows, content_digest(tables)))
    assert found[0] == found[1]


def on_a_small_disk(
    directory: Path, size: str, line: str, group: str = "backup"
) -> subprocess.CompletedProcess[str]:
    """Run a command in ``directory`` with a file system at ``small``, and then list what it left there."""
    (directory / "small").mkdir()
    script = (
        f'mount -t tmpfs -o size={size} none small || exit 77; "$@"; code=$?; ls small; exit $code'
    )
    command = ["unshare", "--mount", "sh", "-c", script, "sh", sys.executable, "-m", "zetcd"]
    done = subprocess.run(
        [*command, group, *line.split()],
        cwd=directory,
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode == 77 or done.stderr.startswith("unshare:"):
        pytest.skip(f"mounting is not allowed here: {done.stderr.strip()}")
    return done


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "size", "code"),
    [
        ("log {}/segments none", "200k", ExitCode.DISK),
        ("verify {}/segments", "48k", ExitCode.DISK),
        ("get {}/base none", "100k", ExitCode.FAILED),
        ("export {}/segments file", "200k", ExitCode.DISK),
        ("now {}/segments", "200k", ExitCode.DISK),
    ],
)
def test_a_lack_of_space_names_the_option(
    place: Path, tmp_path: Path, line: str, size: str, code: ExitCode
) -> None:
    done = on_a_small_disk(tmp_path, size, f"{line.format(place)} --scratch small")
    assert (done.returncode, done.stdout) == (code, ""), done.stderr
    (error,) = done.stderr.splitlines()
    assert "small" in error
    assert "--scratch" in error
    assert "restart" not in error


@pytest.mark.slow
def test_a_restore_that_lacks_space_advises_no_restart(place: Path, tmp_path: Path) -> None:
    done = on_a_small_disk(tmp_path, "200k", f"restore --from {place}/segments --data-dir small/d")
    assert done.returncode == ExitCode.DISK
    assert "small/d" in done.stderr
    assert "restart" not in done.stderr


@pytest.mark.slow
def test_a_check_that_lacks_space_for_its_replay_names_the_option(tmp_path: Path) -> None:
    entries = [entry(1, PutRequest(b"k", random.Random(1).randbytes(500_000)))]
    files = MemberFiles(tmp_path)
    files.write_log(entries, commit=1)
    files.write_store(entries)
    done = on_a_small_disk(
        tmp_path, "200k", f"--data-dir {files.paths.data_dir} --scratch small", "check"
    )
    assert done.returncode == ExitCode.FAILED
    (error,) = done.stderr.splitlines()
    assert "--scratch" in error
