"""Tests that `zetcd recover` never takes what it cannot see for lost."""

from __future__ import annotations

import fcntl
import os
import socket
import subprocess
import sys
import time
from threading import Event

import msgspec
import pytest
from click.testing import CliRunner

from tests.unit.offline.check.member_files import CLUSTER_ID, entry
from tests.unit.offline.stopped_member import MEMBERS, files_of, log_of
from zetcd.backup.repository import StoredArchive
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.commands.recovery.commands import recover_command
from zetcd.commands.recovery.stalls import unless_stalled
from zetcd.commands.status import status_command
from zetcd.config import load_config
from zetcd.core.archive.manifests import HistoryRecord
from zetcd.core.archive.segment import DIGEST_AT_START, Timestamp
from zetcd.messages.kv import PutRequest
from zetcd.messages.recovery import Recoverable
from zetcd.offline.candidates import Candidate, Candidates
from zetcd.runtime.files.served import record_place


def run(command, *arguments):
    return CliRunner().invoke(command, list(map(str, arguments)), catch_exceptions=False)


def start_recover(*arguments):
    program = "from zetcd.commands.recovery.commands import recover_command; recover_command()"
    command = [sys.executable, "-c", program, *arguments]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def data_of(directory, *members):
    return files_of(directory, log_of(*members), commit=19).paths.data_dir


def report_of(directory, *members):
    (directory / "report.json").write_bytes(msgspec.json.encode(Candidates("c1", members)))
    return directory / "report.json"


def put(index):
    return entry(index, PutRequest(b"elsewhere", b"v"))


class Folder:
    """An archive that gets one segment for each entry, a second apart."""

    def __init__(self, root, age_seconds):
        self.root, self.digest = root, DIGEST_AT_START
        self.began_ms = int(time.time() - age_seconds) * 1000
        self.archive = StoredArchive(DirectoryStore(root), CLUSTER_ID)

    def append(self, *entries):
        for each in entries:
            wall_ms = self.began_ms + each.index * 1000
            stamp = Timestamp(wall_ms - 100, wall_ms, each.index, each.index)
            self.digest = self.archive.put_segment([each], self.digest, (stamp,))[0].after


@pytest.fixture
def old(tmp_path_factory):
    return Folder(tmp_path_factory.mktemp("archive"), 86_400)


@pytest.mark.slow
def test_a_growing_archive_withholds_the_chosen_plan(tmp_path, tmp_path_factory):
    folder = Folder(tmp_path_factory.mktemp("archive"), 20)
    folder.append(*log_of(*MEMBERS), put(20))
    with start_recover(data_of(tmp_path, *MEMBERS), "--archive", folder.root, "--keep=a1") as ran:
        assert any("Watching" in line for line in ran.stdout)
        folder.append(put(21))
        said = ran.stdout.read()
    assert (ran.returncode, "is alive" in said, "force-new-cluster" in said) == (1, True, False)


def test_an_old_archive_is_not_watched(tmp_path, old):
    old.append(*log_of(*MEMBERS), put(20))
    done = run(recover_command, data_of(tmp_path, *MEMBERS), "--archive", old.root, "--keep=a1")
    assert (done.exit_code, done.stderr, "force-new-cluster" in done.output) == (0, "", True)


@pytest.mark.parametrize("changed", [None, 4, 11, 18])
def test_one_different_entry_among_tiny_segments_is_found(tmp_path, old, changed):
    old.append(*(put(e.index) if e.index == changed else e for e in log_of(*MEMBERS)))
    said = run(recover_command, data_of(tmp_path, *MEMBERS), "--archive", old.root).output
    assert ("diverged" if changed else "same history") in said


def test_a_plan_names_the_unknown_sources_before_its_commands(tmp_path):
    done = run(recover_command, data_of(tmp_path, *MEMBERS), "--archive=/no/archive", "--keep=a1")
    places = [done.output.index(e) for e in ("b2, c3, the archive", "lose nothing", "force-new")]
    assert places == sorted(places)


@pytest.mark.parametrize("flags", [[], ["--keep=a1"]])
def test_a_locked_directory_is_unknown(tmp_path, old, flags):
    data_dir = data_of(tmp_path, MEMBERS[0])
    old.append(*log_of(MEMBERS[0]))
    with (data_dir / "lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        done = run(recover_command, data_dir, "--archive", old.root, *flags)
    assert (done.exit_code, "is unknown" in done.output) == (1, True)
    assert [
        each for each in ("No data", "restore", "--keep", "stop the") if each in done.output
    ] == []


def test_an_empty_directory_is_absent_but_an_unreadable_log_is_not(tmp_path):
    assert "No data" in run(recover_command, tmp_path).output
    (tmp_path / "wal" / "00000000-0000000000000001.wal").mkdir(parents=True)
    assert "is unknown" in run(recover_command, tmp_path).output


@pytest.mark.parametrize(
    ("blocks", "inodes", "is_full"),
    [((10**6, 9), (99, 9), True), ((10**6, 10**5), (99, 0), True), ((0, 0), (0, 0), False)],
)
def test_every_command_names_a_full_disk(tmp_path, monkeypatch, blocks, inodes, is_full):
    data_dir = data_of(tmp_path, MEMBERS[0])
    disk = os.statvfs_result((4096, 4096, *blocks, blocks[1], *inodes, inodes[1], 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda _: disk)
    for command in ([recover_command], [status_command, "--data-dir"]):
        assert run(*command, data_dir).output.count(f"{data_dir} is full") == is_full
    assert run(recover_command, data_dir).exit_code == is_full


@pytest.mark.slow
def test_the_members_are_printed_while_the_archive_hangs(tmp_path, old):
    old.archive.records.claim(HistoryRecord("0" * 16, 1))
    (record,) = (each for each in old.root.rglob("*") if each.is_file())
    record.unlink()
    os.mkfifo(record)
    with start_recover(data_of(tmp_path, *MEMBERS), "--archive", old.root) as ran:
        try:
            assert any(line.startswith("a1 ") for line in ran.stdout)
            assert ran.poll() is None
        finally:
            ran.kill()


def test_reading_is_abandoned_only_if_it_makes_no_progress():
    never = Event()
    with pytest.raises(TimeoutError):
        unless_stalled(never.wait, "", seconds=1)
    never.set()

    def work():
        until = time.monotonic() + 2.5
        while time.monotonic() < until:
            pass
        return "read"

    assert unless_stalled(work, "", seconds=2) == "read"


def test_an_intact_only_member_is_simply_started(tmp_path):
    done = run(recover_command, data_of(tmp_path, MEMBERS[0]))
    assert (done.exit_code, "unless it runs" in done.output) == (0, True)
    assert "force-new-cluster" not in done.output


def test_a_plan_for_another_machine_has_no_placeholder(tmp_path):
    report = report_of(tmp_path, Candidate("b2", "b", Recoverable(9, 2)), Candidate("c3", "c"))
    assert run(recover_command, "--keep=b", report).output.endswith("    zetcd recover --keep b\n")


def test_an_expired_certificate_is_named_instead_of_another_machine(tmp_path):
    own = Candidate("a1", "a", Recoverable(9, 2), findings=("certificate-expired",))
    with socket.create_server(("127.0.0.1", 0)) as peer:
        other = Candidate("b2", "b", peer_urls=(f"https://127.0.0.1:{peer.getsockname()[1]}",))
        said = run(recover_command, report_of(tmp_path, own, other)).output
    assert "on a has expired" in said
    assert [each for each in ("their machines", "force-new", "--keep") if each in said] == []


def test_the_advice_to_start_warns_of_a_restore_that_it_cannot_see(tmp_path):
    said = run(recover_command, "--archive=/no/archive", data_of(tmp_path, MEMBERS[0])).output
    assert said.index("restored elsewhere") < said.index("unless it runs")


def test_a_plan_from_the_wrong_directory_names_the_one_that_has_served(tmp_path, monkeypatch):
    data_dir, file = data_of(tmp_path / "first", MEMBERS[0]), tmp_path / "etc/config.toml"
    file.parent.mkdir()
    file.write_text(f'data-dir = "{data_dir.name}"')
    monkeypatch.chdir(data_dir.parent)
    record_place(file, load_config(file))
    monkeypatch.chdir(file.parent)
    said = run(recover_command, file).output
    assert said.index(str(data_dir)) < said.index("restore")
