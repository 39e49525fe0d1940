"""Tests for zetcdutl's status, restore, import, export and defrag commands, including invalid input."""

from __future__ import annotations

import fcntl
import hashlib
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.unit.core.etcd_snapshot.stores import History, exported, sample
from tests.wording import mentions
from zetcd.commands.zetcdutl import program
from zetcd.commands.zetcdutl.main import run
from zetcd.config.loading import config_from_table
from zetcd.core.apply.tables import has_checksums
from zetcd.core.mvcc.backend import MULTI_VALUE_TABLES, Table
from zetcd.core.mvcc.state import load_state, save_state
from zetcd.core.mvcc.view import View
from zetcd.errors import DataDirMismatch, ExitCode
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_storage import LogOptions, open_log
from zetcd.runtime.files.runtime_directory import DataDirectory
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend

MAP_BYTES = 1 << 28
CLUSTER = "a=tcp://127.0.0.1:1,b=tcp://127.0.0.1:2,c=tcp://127.0.0.1:3"


@pytest.fixture
def history() -> History:
    return sample()


@pytest.fixture
def file(tmp_path: Path, history: History) -> Path:
    path = tmp_path / "saved.db"
    content = exported(history)
    path.write_bytes(content + hashlib.sha256(content).digest())
    return path


def restored(file: Path, directory: Path, name: str, url: str, *more: str) -> int:
    return run(
        [
            "snapshot", "restore", str(file), "--data-dir", str(directory), "--name", name,
            "--initial-cluster", CLUSTER, "--initial-advertise-peer-urls", url, *more,
        ]
    )  # fmt: skip


def opened_store(directory: Path, cluster_id: int, target: Path) -> LmdbBackend:
    """Restore and open the newest checkpoint, as the apply actor does at startup."""
    files = CheckpointFiles(OSFileSystem(), str(directory / "member" / "snap"), cluster_id)
    target.mkdir()
    files.restore(files.names()[-1], str(target))
    return LmdbBackend(target, map_bytes=MAP_BYTES)


def test_status_in_etcdutls_formats(file: Path, capsys: pytest.CaptureFixture[str]) -> None:
    shown = {}
    for write_out in ("simple", "fields", "json", "table"):
        assert run(["snapshot", "status", str(file), "-w", write_out]) == 0
        shown[write_out] = capsys.readouterr().out
    assert run(["snapshot", "status", str(file), "--json"]) == 0
    assert capsys.readouterr().out == shown["json"]
    value, revision, keys, size, version = shown["simple"].strip().split(", ")
    number = int(value, 16)
    assert shown["fields"] == (
        f'"Hash" : {number}\n"Revision" : {revision}\n"Keys" : {keys}\n'
        f'"Size" : {file.stat().st_size - 32}\n"Version" : {version}\n'
    )
    assert shown["json"].startswith(f'{{"hash":{number},"revision":{revision},"totalKey":{keys},')
    assert "| REVISION | TOTAL KEYS | TOTAL SIZE | VERSION |" in shown["table"]
    assert size in shown["table"]
    assert run(["hashkv", str(file)]) == 0
    assert capsys.readouterr().out.endswith(f", {revision}, -1\n")
    assert run(["version"]) == 0
    assert capsys.readouterr().out.startswith("zetcdutl version: ")


@pytest.mark.slow
def test_each_member_of_a_cluster_restores_the_same_store(
    file: Path, tmp_path: Path, history: History
) -> None:
    for number, name in enumerate("abc", start=1):
        directory = tmp_path / name
        url = f"tcp://127.0.0.1:{number}"
        assert restored(file, directory, name, url, "--bump-revision=0") == 0
        assert directory.stat().st_mode & 0o777 == 0o700
        config = config_from_table(
            {"name": name, "initial-cluster": CLUSTER, "initial-advertise-peer-urls": [url]}
        )
        options = LogOptions(cluster_id=config.cluster_id(), member_id=config.member_id())
        storage = open_log(OSFileSystem(), str(directory / "wal"), options)
        assert (storage.last_index, storage.hard_state.commit, storage.snapshot.index) == (4, 4, 4)
        assert len(storage.snapshot.conf_state.voters) == 3
        # A member that is added later must be sent the checkpoint, because the restored data is not in any log entry.
        assert storage.first_index == 5
        assert storage.log_identity.restored_revision == history.applier.state.current_revision
        storage.close()
        backend = opened_store(directory, config.cluster_id(), tmp_path / f"store-{name}")
        with backend.read() as transaction:
            state = load_state(transaction)
            view = View(transaction)
            found = view.get(b"a")
            assert has_checksums(transaction), (
                "or it could exceed the quota that it has fitted into"
            )
        backend.close()
        assert state.consistent_index == 4
        assert state.current_revision == history.applier.state.current_revision
        assert found is not None
        assert (found.value, found.lease) == (b"again", 5)


def test_a_directory_that_is_not_empty_is_refused_and_an_empty_one_is_not(
    file: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    target = tmp_path / "a"
    target.mkdir()
    (target / "mine").touch()
    assert restored(file, target, "a", "tcp://127.0.0.1:1") == ExitCode.DATA_DIR
    assert "is not empty" in capsys.readouterr().err
    assert [each.name for each in target.iterdir()] == ["mine"]
    (target / "mine").unlink()
    assert restored(file, target, "a", "tcp://127.0.0.1:1") == 0
    # A second restore into the same directory fails.
    assert restored(file, target, "a", "tcp://127.0.0.1:1") == ExitCode.DATA_DIR


@pytest.mark.parametrize("damage", ["cut", "flipped", "digest", "pages", "empty"])
def test_a_cut_or_altered_file_is_refused_and_leaves_nothing(
    damage: str, file: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    content = bytearray(file.read_bytes())
    if damage == "cut":
        content = content[:-1]
    elif damage == "flipped":
        content[len(content) // 2] ^= 1
    elif damage == "digest":
        content[-1] ^= 1
    elif damage == "pages":
        content = content[:-4096]
    else:
        content = bytearray()
    file.write_bytes(content)
    code = restored(file, tmp_path / "a", "a", "tcp://127.0.0.1:1")
    assert code == ExitCode.CORRUPTION
    assert capsys.readouterr().err.startswith("Error: zetcd: a snapshot file is damaged")
    assert not list(tmp_path.glob("a*"))
    for command in (["snapshot", "status"], ["hashkv"], ["import", f"--data-dir={tmp_path}/a"]):
        assert run([*command, str(file)]) == ExitCode.CORRUPTION, command


def test_an_altered_file_can_be_taken_all_the_same(file: Path, tmp_path: Path) -> None:
    content = bytearray(file.read_bytes())
    content[-1] ^= 1
    file.write_bytes(content)
    assert restored(file, tmp_path / "a", "a", "tcp://127.0.0.1:1", "--skip-hash-check") == 0


def test_import_takes_the_database_of_a_stopped_etcd(file: Path, tmp_path: Path) -> None:
    etcd = tmp_path / "etcd" / "member" / "snap"
    etcd.mkdir(parents=True)
    (etcd / "db").write_bytes(file.read_bytes()[:-32])
    assert run(["import", str(tmp_path / "etcd"), "--data-dir", str(tmp_path / "z")]) == 0
    assert (tmp_path / "z" / "wal").is_dir()
    # A database without a digest looks like a truncated snapshot, so the user must confirm that it is intact.
    bare = etcd / "db"
    assert run(["snapshot", "restore", str(bare), "--data-dir", str(tmp_path / "y")]) == (
        ExitCode.CORRUPTION
    )


def test_the_database_of_an_etcd_that_runs_is_refused(
    file: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with file.open("rb") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        assert run(["import", str(file), "--data-dir", str(tmp_path / "z")]) == ExitCode.FAILED
    assert mentions(capsys.readouterr().err, "in use", "etcd")


def test_bumping_needs_marking_and_the_other_way_round(
    file: Path, tmp_path: Path, history: History
) -> None:
    url = "tcp://127.0.0.1:1"
    for more in (["--bump-revision", "5"], ["--mark-compacted"]):
        assert restored(file, tmp_path / "a", "a", url, *more) == ExitCode.FAILED
    more = ["--bump-revision", "1000", "--mark-compacted"]
    assert restored(file, tmp_path / "a", "a", url, *more) == 0
    config = config_from_table(
        {"name": "a", "initial-cluster": CLUSTER, "initial-advertise-peer-urls": [url]}
    )
    backend = opened_store(tmp_path / "a", config.cluster_id(), tmp_path / "store")
    with backend.read() as transaction:
        state = load_state(transaction)
    backend.close()
    last = history.applier.state.current_revision
    assert state.current_revision == state.compact_revision == last + 1000


def test_wrong_members_are_a_matter_of_configuration(file: Path, tmp_path: Path) -> None:
    code = restored(file, tmp_path / "a", "nobody", "tcp://127.0.0.1:9")
    assert code == ExitCode.CONFIG


def stopped_member(directory: Path, history: History) -> None:
    """Create the files that a member leaves behind after a clean shutdown."""
    store = directory / "db"
    lmdb_trust.open_directory(store, "boot")
    backend = LmdbBackend(store, map_bytes=MAP_BYTES)
    with history.backend.read() as source, backend.write() as target:
        for table in Table:
            for key, value in source.table(table).scan(b"", None):
                if table in MULTI_VALUE_TABLES:
                    for each in source.table(table).values(key):
                        target.table(table).add(key, each)
                else:
                    target.table(table).put(key, value)
        save_state(target, history.applier.state)
    backend.sync()
    backend.close()
    lmdb_trust.mark_clean(store)
    (directory / "wal").mkdir()


@pytest.mark.slow
def test_export_and_defrag_of_a_stopped_member(
    tmp_path: Path, history: History, file: Path, capsys: pytest.CaptureFixture[str], monkeypatch
) -> None:
    monkeypatch.setattr(sys, "argv", ["etcdutl"])
    member = tmp_path / "member"
    stopped_member(member, history)
    out = tmp_path / "exported.db"
    assert run(["export", str(out), "--data-dir", str(member)]) == 0
    assert out.read_bytes() == file.read_bytes()
    assert run(["defrag", "--data-dir", str(member)]) == 0
    said = capsys.readouterr()
    assert "Finished defragmenting" in said.out
    assert "finished defragmenting directory" in said.err
    assert lmdb_trust.is_trusted(member / "db", "another boot")
    assert run(["export", str(out), "--data-dir", str(member)]) == 0
    assert out.read_bytes() == file.read_bytes()
    lmdb_trust.require_checkpoint(member / "db", 1)
    assert run(["export", str(out), "--data-dir", str(member)]) == ExitCode.DATA_DIR
    assert run(["defrag", "--data-dir", str(member)]) == ExitCode.DATA_DIR
    assert run(["export", str(out), "--data-dir", str(tmp_path / "none")]) == ExitCode.DATA_DIR


@pytest.mark.parametrize("command", [["defrag"], ["export", "out.db"], ["force-new-cluster"]])
def test_a_directory_that_is_no_members(
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    command: list[str],
) -> None:
    monkeypatch.chdir(tmp_path)
    assert run([*command, "--data-dir", str(tmp_path / "none")]) == ExitCode.DATA_DIR
    assert mentions(capsys.readouterr().err, "no write-ahead log", f"{tmp_path}/none/wal")


def test_a_wrong_command_line() -> None:
    assert run(["nonsense"]) == ExitCode.USAGE


@pytest.mark.parametrize("command", ["snapshot restore", "import"])
def test_members_with_tls_are_restored(file: Path, tmp_path: Path, command: str) -> None:
    cluster = "a=https://a.example.org:2380,b=https://b.example.org:2380"
    own = ["--name", "a", "--initial-advertise-peer-urls", "https://a.example.org:2380"]
    target = tmp_path / "a"
    options = ["--data-dir", str(target), "--initial-cluster", cluster, *own]
    assert run([*command.split(), str(file), *options]) == 0
    assert (target / "wal").is_dir()


def test_a_directory_that_cannot_be_renamed_is_filled(file: Path, tmp_path: Path) -> None:
    """The data directory is a symlink to the root of a disk, and the log is on a different disk."""
    disk, logs = tmp_path / "disk", tmp_path / "logs"
    (disk / "lost+found").mkdir(parents=True)
    (tmp_path / "data").symlink_to(disk)
    data_dir = ["--data-dir", str(tmp_path / "data")]
    assert run(["snapshot", "restore", str(file), *data_dir, "--wal-dir", str(logs)]) == 0
    assert sorted(each.name for each in disk.iterdir()) == ["lost+found", "member"]
    assert list(logs.glob("*.wal"))
    assert disk.is_dir()


def test_a_failure_empties_a_directory_that_was_there(file: Path, tmp_path: Path) -> None:
    target = tmp_path / "disk"
    (target / "lost+found").mkdir(parents=True)
    file.write_bytes(file.read_bytes()[:-4096])
    options = ["--data-dir", str(target), "--skip-hash-check"]
    assert run(["snapshot", "restore", str(file), *options]) == ExitCode.CORRUPTION
    assert [each.name for each in target.iterdir()] == ["lost+found"]


def test_what_is_printed_says_how_to_start(
    file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    assert run(["snapshot", "restore", str(file)]) == 0
    first, etcd, own = capsys.readouterr().out.splitlines()
    target = tmp_path / "default.zetcd"
    assert first.startswith(f"Restored {file} into {target}: member ")
    assert etcd.endswith(f": zetcd etcd --name default --data-dir {target}")
    assert own.endswith(f'FILE sets name = "default", data-dir = "{target}"')


def test_a_default_that_would_not_be_started_from_is_refused(
    file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "default.etcd" / "wal").mkdir(parents=True)
    assert run(["snapshot", "restore", str(file)]) == ExitCode.DATA_DIR
    assert "default.etcd already contains data" in capsys.readouterr().err
    assert run(["snapshot", "restore", str(file), "--data-dir", "default.zetcd"]) == 0


@pytest.mark.parametrize(
    ("command", "call"),
    [
        (["snapshot", "status"], "stat"),
        (["snapshot", "status", "--write-out", "json"], "stat"),
        (["hashkv"], "stat"),
        (["snapshot", "restore"], "open"),
        (["import"], "open"),
    ],
)
@pytest.mark.parametrize(
    ("under", "reason"), [("", "no such file or directory"), ("file", "not a directory")]
)
def test_a_missing_file_is_named_as_by_etcdutl(
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    command: list[str],
    call: str,
    under: str,
    reason: str,
) -> None:
    (tmp_path / "file").touch()
    missing = tmp_path / under / "none.db"
    assert run([*command, str(missing)]) == ExitCode.FAILED
    assert capsys.readouterr().err == f"Error: {call} {missing}: {reason}\n"


def test_a_file_that_cannot_be_written_is_named(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], history: History
) -> None:
    member = tmp_path / "member"
    stopped_member(member, history)
    target = tmp_path / "none" / "out.db"
    assert run(["export", str(target), "--data-dir", str(member)]) == ExitCode.FAILED
    error = capsys.readouterr().err
    assert error.startswith(f"Error: {target}")
    assert error.endswith(": no such file or directory\n")


# --- command line ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("typed", "code", "said"),
    [
        ("-w=json --timeout 5s snap stat saved.db", 0, '{"hash"'),
        ("-w json h --rev 0x0 -- saved.db --json=false", ExitCode.USAGE, "--json=false"),
        ("--json h saved.db --json=false -w fields", 0, '"Hash" :'),
        ("--skip-hash-check snapshot --data-dir d restore damaged.db", 0, "/d: member"),
        ("snapshot restore damaged.db --skip-hash-check --skip-hash-check=F", 4, "expected sha256"),
        ("snapshot restore saved.db --data-dir d --data-dir= --wal-dir=", 0, "default.zetcd\n"),
        ("snapshot restore saved.db --initial-cluster-token=", 0, "cluster 2c833ae9c7555b5e"),
        ("snapshot restore saved.db --initial-cluster=", ExitCode.USAGE, "--initial-cluster"),
        ("snapshot restore saved.db --name=", ExitCode.USAGE, "--name"),
        ("snapshot restore saved.db --skip-hash-check=maybe", ExitCode.USAGE, "maybe"),
        ("snapshot restore saved.db --datadir d", ExitCode.USAGE, "--data-dir"),
        ("restore url --encryption-key-file=", ExitCode.USAGE, "--encryption-key-file"),
        ("restore url --initial-cluster=", ExitCode.USAGE, "--initial-cluster"),
        ("defrag --data-dir=", ExitCode.USAGE, "--data-dir"),
        ("-w json nonsense --flag", ExitCode.USAGE, "nonsense"),
        ("d", ExitCode.USAGE, "defrag or dismiss-history"),
        ("help snapshot restore", 0, "zetcdutl snapshot restore [OPTIONS]"),
        ("re -h", 0, "zetcdutl restore [OPTIONS]"),
    ],
)
def test_the_order_and_notation_of_etcdutl(typed, code, said, file, monkeypatch, capsys):
    monkeypatch.chdir(file.parent)
    Path("damaged.db").write_bytes(file.read_bytes()[:-32] + bytes(32))
    assert program.utl.run(typed.split()) == code
    assert said in "".join(capsys.readouterr())


def test_the_suggested_settings_include_a_token_that_is_not_the_default(file, tmp_path, capsys):
    restore = ["snapshot", "restore", str(file), "--data-dir"]
    assert run([*restore, str(tmp_path / "a"), "--initial-cluster-token=production"]) == 0
    assert 'initial-cluster-token = "production"' in "".join(capsys.readouterr())
    assert run([*restore, str(tmp_path / "b")]) == 0
    assert "initial-cluster-token" not in "".join(capsys.readouterr())


def test_etcdutl_restores_into_the_directory_of_etcd(file, monkeypatch, capsys):
    monkeypatch.chdir(file.parent)
    monkeypatch.setattr(sys, "argv", ["/usr/local/bin/etcdutl"])
    restore, link = ["snapshot", "restore", str(file)], Path("default.zetcd")
    for moved in ("first", "second"):
        assert run(restore) == 0
        assert "added member" in capsys.readouterr().err
        assert link.readlink() == Path("default.etcd")
        assert (link.readlink().rename(moved) / "wal").is_dir()
    link.rename("data")
    with pytest.raises(DataDirMismatch, match="etcdutl"):
        DataDirectory.open(Path("data"))
    Path("data").rename(link)
    monkeypatch.setattr(sys, "argv", ["zetcdutl"])
    assert (run([*restore[:2], "missing.db"]) != 0, link.is_symlink()) == (True, True)
    assert (run(restore), link.is_symlink()) == (0, False)
    monkeypatch.setattr(sys, "argv", ["etcdutl"])
    assert run(restore) == ExitCode.DATA_DIR
    link.rename("third")
    link.mkdir()
    assert (run(restore), Path("default.etcd").readlink()) == (0, link)


def run_after(preparation: str, *arguments: object) -> subprocess.CompletedProcess[str]:
    """Run zetcdutl in a new process that first executes ``preparation``."""
    script = f"""
import os, resource, signal, sys
from zetcd.commands.zetcdutl.program import main
signal.signal(signal.SIGHUP, signal.SIG_DFL)
signal.signal(signal.SIGINT, signal.default_int_handler)
def signal_at(number, event, name):
    def hook(happened, details):
        if happened == event and str(details[0]).endswith(name):
            signal.raise_signal(number)
    sys.addaudithook(hook)
{preparation}
main()
"""
    command = [sys.executable, "-B", "-c", script, *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, check=False)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP", "SIGKILL"])
def test_an_interrupted_export_fails_and_keeps_the_earlier_file(tmp_path, history, name):
    number, out = signal.Signals[name], tmp_path / "out.db"
    stopped_member(tmp_path / "member", history)
    out.write_text("earlier")
    interruption = f"signal_at({number}, 'os.rename', '.part')"
    done = run_after(interruption, "export", out, "--data-dir", tmp_path / "member")
    assert done.returncode == (1 if name == "SIGINT" else -number)
    assert "Traceback" not in done.stderr
    assert (done.stdout, out.read_text()) == ("", "earlier")
    assert (tmp_path / "out.db.part").exists() == (name == "SIGKILL")


@pytest.mark.slow
def test_an_export_whose_last_write_is_short_fails(tmp_path, history, file):
    stopped_member(tmp_path / "member", history)
    limit = f"resource.setrlimit(resource.RLIMIT_FSIZE, [{file.stat().st_size - 1}] * 2)"
    done = run_after(limit, "export", tmp_path / "out.db", "--data-dir", tmp_path / "member")
    assert done.returncode == ExitCode.FAILED
    assert not list(tmp_path.glob("out.db*"))


@pytest.mark.slow
def test_an_interrupted_restore_removes_its_marker_last(tmp_path, file):
    data, logs = tmp_path / "data", tmp_path / "logs"
    twice = "signal_at(signal.SIGINT, 'open', '.wal'); signal_at(signal.SIGKILL, 'os.remove', 'unfinished')"
    done = run_after(twice, "snapshot", "restore", file, "--data-dir", data, "--wal-dir", logs)
    assert done.returncode == -signal.SIGKILL
    assert [each.name for each in data.iterdir()] == ["unfinished"]
    assert not logs.exists()


def test_a_store_is_not_called_damaged_because_its_reader_was_stopped(
    tmp_path, history, monkeypatch, capsys
):
    stopped_member(tmp_path / "member", history)
    python = tmp_path / "python"
    python.write_text("#!/bin/sh\nexec env --default-signal sh -c 'kill -TERM $$'\n")
    python.chmod(0o700)
    monkeypatch.setattr(sys, "executable", str(python))
    assert run(["defrag", "--data-dir", str(tmp_path / "member")]) == ExitCode.FAILED
    assert "SIGTERM" in capsys.readouterr().err
