"""Tests for the output of ``zetcd backup``, with both valid and invalid arguments."""

from __future__ import annotations

import json
import shlex
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from tests.unit.backup.archives import archive as base_archive
from tests.unit.backup.archives import archive_of
from tests.unit.backup.history import CLUSTER, History
from tests.unit.commands.backup.command_line import run
from zetcd.backup.member_state import MemberObservation, observation_of
from zetcd.commands.main import main
from zetcd.commands.zetcdutl.files import open_snapshot
from zetcd.core.etcd_snapshot import status_of
from zetcd.errors import ExitCode
from zetcd.messages.kv import PutRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.state import (
    ActorStates,
    RaftActorState,
)
from zetcd.supervision.node_status import NodeStatus

UNIT = Path(__file__).parents[4] / "deploy" / "zetcd-archive.service"


@pytest.fixture
def archive(tmp_path: Path) -> Path:
    """Create an archive from the log of a stopped member."""
    history = History(tmp_path / "member")
    history.add_entries(10)
    history.close()
    config = tmp_path / "config.toml"
    config.write_text(f'data-dir = "{tmp_path / "member"}"\n')
    (tmp_path / "archive").mkdir()
    done = run("run", config, "--to", tmp_path / "archive", "--once")
    assert (done.exit_code, done.output) == (0, "Archived up to entry 11\n")
    return tmp_path / "archive"


def test_a_member_without_a_log_is_told_so(tmp_path: Path) -> None:
    config = tmp_path / "config.toml"
    config.write_text(f'data-dir = "{tmp_path / "none"}"\n')
    done = run("run", config, "--to", tmp_path, "--once")
    assert done.exit_code == ExitCode.DATA_DIR
    assert "first start" in done.output


def test_an_archive_is_listed(archive: Path) -> None:
    done = run("list", archive)
    assert f"cluster {CLUSTER:016x}" in done.output
    assert "revision 1 to" in done.output
    (found,) = json.loads(run("list", archive.as_uri(), "--json").output)
    assert (found["pieces"], found["bases"]) == (1, 0)
    assert found["restorable"][0]["last_entry"] == 11


def test_a_place_without_an_archive_is_told_so(tmp_path: Path) -> None:
    assert "does not contain an archive" in run("list", tmp_path).output
    done = run("restore", "--from", tmp_path, "--data-dir", tmp_path / "new")
    assert done.exit_code == ExitCode.FAILED
    assert "zetcd backup run to create one" in done.output


@pytest.mark.parametrize(
    ("options", "told"),
    [
        (("--to-time", "2026-12-22T10:00:00"), "2026-12-22T10:00:00Z"),
        (("--to-time", "2026-12-22T10:00:00Z", "--to-revision", "5"), "cannot be used together"),
        (("--to-revision", "0"), "--to-revision"),
        (("--bump-revision", "5"), "--mark-compacted"),
    ],
)
def test_what_is_mistyped_is_named(archive: Path, options: tuple[str, ...], told: str) -> None:
    target = archive.parent / "new"
    done = run("restore", "--from", archive, "--data-dir", target, *options)
    assert done.exit_code == ExitCode.USAGE
    assert told in done.output
    assert not target.exists()


def test_a_folder_without_data_is_passed_over(archive: Path) -> None:
    (archive / f"{7:016x}").mkdir()
    done = run("get", archive)
    assert (done.exit_code, f"{CLUSTER:016x}" in done.stderr) == (0, True)
    assert run("verify", archive, "--cluster", f"{CLUSTER:016X}").exit_code == 0


def test_a_restored_cluster_has_another_id_every_time_the_same(archive: Path) -> None:
    told = [
        run("restore", "--from", archive, "--data-dir", archive.parent / name, "--to-revision", "5")
        for name in ("one", "two")
    ]
    assert [each.exit_code for each in told] == [0, 0]
    first, second = (each.output.split("new cluster ")[1].split()[0] for each in told)
    assert first == second != f"{CLUSTER:x}"
    assert 'initial-cluster-token = "00000000000000c1-revision-5"' in told[0].output


@pytest.mark.slow
def test_zetcdutl_restores_too(archive: Path) -> None:
    data = archive.parent / "new"
    command = [sys.executable, "-m", "zetcd.commands.zetcdutl.program", "restore", str(archive)]
    options = ["--to-revision", "5", "--data-dir", str(data), "-w", "json"]
    told = subprocess.run([*command, *options], capture_output=True, text=True, check=True).stdout
    assert (json.loads(told)["revision"], data.is_dir()) == (5, True)


def test_damage_has_its_exit_code(archive: Path) -> None:
    (segment,) = archive.rglob("*.zlog")
    segment.write_bytes(segment.read_bytes()[:-1])
    done = run("verify", archive)
    assert done.exit_code == ExitCode.CORRUPTION
    assert segment.name in done.output
    segment.write_bytes(b"")
    done = run("list", archive)
    assert (done.exit_code, f"damaged: log/{segment.name}" in done.output) == (0, True)


def test_a_member_that_says_nothing_is_not_believed_anything() -> None:
    status = NodeStatus("n", "1", "2", "", 1, "ready", 1.0, "leader", "1", 3, "data")
    assert observation_of(None) == observation_of(status) == MemberObservation()
    states = ActorStates(RaftActorState(term=3, committed=9))
    status = NodeStatus("n", "1", "2", "", 1, "ready", 1.0, "leader", "1", 3, "", states=states)
    assert observation_of(status).reported == (3, 9)


def test_changes_and_keys_are_shown(archive: Path) -> None:
    shown = run("log", archive, "--from-revision", "2", "--to-revision", "3").output.splitlines()
    assert next(each.split()[1] for each in shown if len(each.split()) == 4) == "2"
    found = [
        json.loads(each)
        for each in run("get", archive, "k", "--prefix", "--json").output.splitlines()
    ]
    assert found
    txn = run("get", archive, "k", "--prefix", "--txn").output
    assert txn.startswith("\nput -- ")
    assert txn.endswith("\n\n\n")
    assert txn.count("put -- ") == len(found)


def test_a_transaction_skips_leased_keys(tmp_path: Path) -> None:
    with closing(History(tmp_path / "member")) as history:
        history.execute(LeaseGrantRequest(ttl=60, id=7))
        history.execute(PutRequest(b"lock", b"held", lease=7))
        history.execute(PutRequest(b"plain", b"value"))
        base_archive(history, archive_of(tmp_path / "archive"))
    done = run("get", tmp_path / "archive", "--txn")
    assert (done.stdout.strip(), '"lock"' in done.stderr) == ('put -- "plain" "value"', True)


def test_a_point_becomes_a_snapshot_file(archive: Path) -> None:
    file = archive.parent / "out.db"
    done = run("export", archive, file, "--to-revision", "5")
    assert (done.exit_code, "Snapshot saved at" in done.output) == (0, True)
    with open_snapshot(file, verifies=True, is_looked_up=True) as reader:
        assert status_of(reader).revision == 5
    assert sorted(each.name for each in archive.parent.iterdir()) == [
        "archive", "config.toml", "member", "out.db",
    ]  # fmt: skip


def test_what_is_old_goes_when_somebody_says_yes(tmp_path: Path) -> None:
    history, stored = History(tmp_path / "member"), archive_of(tmp_path / "archive")
    for second in range(10, 60, 10):
        history.add_entries(3)
        base_archive(history, stored, second)
        history.checkpoint()
        stored.put_base(history.checkpoints, history.checkpoints.names()[-1])
    before = sorted((tmp_path / "archive").rglob("*.*"))
    assert "Would remove 7 files" in run("prune", tmp_path / "archive", "--keep", "1h").output
    assert sorted((tmp_path / "archive").rglob("*.*")) == before
    assert "Removed 7 files" in run("prune", tmp_path / "archive", "--keep", "1h", "--yes").output
    assert (
        run("prune", tmp_path / "archive", "--keep", "1h").output == "Would remove 0 files, 0 B\n"
    )
    assert run("verify", tmp_path / "archive").exit_code == 0
    done = run("restore", "--from", tmp_path / "archive", "--data-dir", tmp_path / "new")
    assert f"Restored revision {history.revision} " in done.output
    assert "168h" in run("prune", tmp_path / "archive", "--keep", "a week").output
    history.close()


def test_the_unit_archives(archive: Path) -> None:
    (line,) = (each for each in UNIT.read_text().splitlines() if each.startswith("ExecStart="))
    program, *typed = shlex.split(line.removeprefix("ExecStart="))
    assert program.endswith("/bin/zetcd")
    places = {"/etc/zetcd/config.toml": archive.parent / "config.toml"}
    places["/var/backups/zetcd-archive"] = archive
    done = CliRunner().invoke(main, [*(str(places.get(each, each)) for each in typed), "--once"])
    # The systemd unit requests base backups, which fail here because the member is not running.
    assert done.exit_code == ExitCode.FAILED
    assert "the base backup was not written" in done.output


def test_an_archive_without_bases_gets_some_and_then_old_points_can_go(tmp_path: Path) -> None:
    history, stored = History(tmp_path / "member"), archive_of(tmp_path / "archive")
    for second in (10, 20, 30):
        history.add_entries(5)
        base_archive(history, stored, second)
    place = tmp_path / "archive"
    assert "run 'zetcd backup now'" in run("prune", place, "--keep", "1h").output
    for second in (20, 30):
        done = run("now", place, "--to-time", f"1970-01-01T00:00:{second}Z")
        assert (done.exit_code, "Base backup written: revision" in done.output) == (0, True), (
            done.output
        )
    assert "Removed 2 files" in run("prune", place, "--keep", "1h", "--yes").output
    done = run("restore", "--from", place, "--data-dir", tmp_path / "new")
    assert f"Restored revision {history.revision} " in done.output, done.output
    assert run("verify", place).exit_code == 0
    history.close()


@pytest.mark.parametrize(
    ("options", "told"),
    [
        ((), "either CONFIG_FILE or --data-dir"),
        (("--data-dir", "x", "--keep-daily", "3"), "require --keep"),
        (("--data-dir", "x", "--base-every", "daily"), "--base-every"),
        (("--data-dir", "x", "--prove-every", "1d", "--recipient", "age1"), "--identity FILE"),
    ],
)
def test_run_checks_its_options(tmp_path: Path, options: tuple[str, ...], told: str) -> None:
    done = run("run", "--to", tmp_path, "--once", *options)
    assert (done.exit_code, told in done.output) == (ExitCode.USAGE, True), done.output


def test_a_point_gets_a_name(archive: Path) -> None:
    assert "before marks revision 5" in run("mark", archive, "before", "--to-revision", "5").output
    again = run("mark", archive, "before", "--to-revision", "6")
    assert (again.exit_code, "choose a different name" in again.output) == (ExitCode.USAGE, True)
    assert "mark before: revision 5, 20" in run("list", archive).output
    at_name, at_revision = (
        run("get", archive, *each).output
        for each in (("--to-mark", "before"), ("--to-revision", "5"))
    )
    assert at_name == at_revision
    missing = run("get", archive, "--to-mark", "after")
    assert (missing.exit_code, "no mark named after" in missing.output) == (ExitCode.FAILED, True)


def test_a_restore_names_its_exact_point_for_the_other_members(
    archive: Path, tmp_path: Path
) -> None:
    def restore(name: str, *point: str) -> Result:
        urls = {"a": "http://127.0.0.1:1", "b": "http://127.0.0.1:2"}
        member = (f"--name={name}", f"--initial-advertise-peer-urls={urls[name]}")
        members = ",".join(f"{key}={url}" for key, url in urls.items())
        where = ("--from", archive, "--data-dir", tmp_path / name)
        return run("restore", *where, *member, f"--initial-cluster={members}", *point)

    point = f"--cluster {CLUSTER:016x}-{0:016} --to-entry"
    assert f"{point} 11\n" in restore("a").output
    assert (
        "entry 12 is not in the archive; available entries: 0 to 11"
        in restore("b", "--to-entry=12").output
    )
    assert "--to-entry cannot be used with" in restore("b", "--to-entry=5", "--to-mark=a").output
    assert f"{point} 5\n" in restore("b", *point.split(), "5").output


@pytest.mark.parametrize("command", ["log", "verify"])
def test_progress_stays_out_of_the_output(
    archive: Path, command: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    quick = run(command, archive)
    monkeypatch.setattr("zetcd.commands.backup.options._PROGRESS_SECONDS", 0.0)
    slow = run(command, archive)
    assert "entry 11" in slow.stderr
    assert (slow.exit_code, slow.stdout) == (0, quick.stdout)
