"""Tests that a stopped member either becomes a single-member cluster or is left unchanged with an error."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from tests.doubles.backend import MemoryBackend
from tests.ports import free_port
from tests.unit.offline.check.member_files import CLUSTER_ID, MEMBER_ID, MemberFiles, entry
from tests.unit.offline.stopped_member import (
    MEMBERS,
    files_of,
    log_of,
    members_of,
    refusal,
    surveyed,
    whole,
)
from tests.wording import mentions
from zetcd.commands.zetcdutl.main import run
from zetcd.common.revisions import Recovery, clock_floor
from zetcd.core.apply import Applier, ApplierOptions, Identity, initialise
from zetcd.core.apply.tables import load_leases
from zetcd.core.lease import Lessor
from zetcd.core.mvcc.state import load_state
from zetcd.errors import DataDirMismatch, ExitCode, ForceRefused, NothingToRestore, WalCorruption
from zetcd.messages.cluster import Member
from zetcd.messages.kv import PutRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.raft import ConfState, HardState, LogIdentity
from zetcd.messages.storage import StorageAppend
from zetcd.offline.check import CheckOptions, CheckResult, check_member
from zetcd.offline.lone_member import ForcedCluster, force_single_member
from zetcd.offline.rebuild import open_recoverable_data
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history
from zetcd.runtime.files.log_options import LogOptions
from zetcd.runtime.files.log_storage import open_log
from zetcd.runtime.files.runtime_directory import DataDirectory

NOW = 1_800_000_000


@pytest.mark.slow
@pytest.mark.parametrize("applied", [0, 5, 19])
def test_it_is_alone_with_everything_that_it_had(tmp_path: Path, applied: int) -> None:
    log = log_of(*MEMBERS)
    files = files_of(tmp_path, log)
    if applied:
        files.write_store(log[:applied])
    made = force_single_member(files.paths)
    assert (made.cluster_id, made.member_id) == (CLUSTER_ID, MEMBER_ID)
    assert [each.id for each in made.removed] == [0xB2, 0xC3]
    if applied:
        assert made.removed_names() == ("b (b2)", "c (c3)")
    assert members_of(files) == ConfState((MEMBER_ID,))
    with closing(whole(files)) as content:
        assert [each for batch in content.entries(1, 20) for each in batch] == log
    before = files.segments()[-1].read_bytes()
    assert force_single_member(files.paths) == ForcedCluster(CLUSTER_ID, MEMBER_ID, ())
    assert files.segments()[-1].read_bytes() == before


@pytest.mark.parametrize(
    ("flags", "bump"),
    [([], clock_floor(NOW) - 17), (["--bump-revision=7"], 7), (["--bump-revision=0"], 0)],
)
def test_the_revision_is_raised_and_compacted_unless_told_not_to(
    tmp_path, flags, bump, monkeypatch
):
    monkeypatch.setattr("time.time", lambda: NOW)
    files = files_of(tmp_path, log_of(*MEMBERS))
    assert run(["force-new-cluster", f"--data-dir={files.paths.data_dir}", *flags]) == ExitCode.OK
    backend = MemoryBackend()
    initialise(backend, Identity(CLUSTER_ID, MEMBER_ID), ())
    applier = Applier(backend, Lessor(), ApplierOptions(MEMBER_ID))
    with closing(whole(files)) as content:
        for batch in content.entries(1, content.index.last_index + 1):
            applier.apply_entries(batch, 0.0)
    assert applier.state.current_revision == 17 + bump
    assert max(applier.state.compact_revision, 0) == (17 + bump if bump else 0)


def test_a_loss_of_power_leaves_it_as_it_was_or_alone(tmp_path: Path) -> None:
    """A power failure can interrupt the write at any point."""
    files = files_of(tmp_path, log_of(*MEMBERS))
    path = files.segments()[-1]
    before = path.read_bytes()
    force_single_member(files.paths)
    after = path.read_bytes()
    changed = [place for place in range(len(after)) if after[place] != before[place]]
    for end in (changed[0] + 1, changed[len(changed) // 2], changed[-1]):
        path.write_bytes(after[:end] + before[end:])
        with closing(whole(files)) as content:
            assert content.index.last_index == 19
        force_single_member(files.paths)
        assert members_of(files) == ConfState((MEMBER_ID,))


@pytest.mark.slow
def test_what_only_the_store_has_is_kept(tmp_path: Path) -> None:
    """The node crashed while log writes were lagging, so the store has entries that never reached the log."""
    log = log_of(*MEMBERS)
    files = files_of(tmp_path, log[:15])
    files.write_store([*log[:14], *(entry(each, PutRequest(b"new"), term=2) for each in (15, 16))])
    force_single_member(files.paths)
    assert members_of(files) == ConfState((MEMBER_ID,))
    with closing(whole(files)) as content:
        assert (content.index.snapshot.index, content.index.snapshot.term) == (16, 2)
        assert content.index.first_index == 17
    # The checkpoint contains all of the data, so the store could now be discarded.
    report = check_member(files.paths, CheckOptions(prefers_oldest=True))
    assert report.verdict is CheckResult.OK, report


def test_nothing_to_go_on_from(tmp_path: Path) -> None:
    files = MemberFiles(tmp_path)
    assert mentions(refusal(files, DataDirMismatch), "no write-ahead log", f"{files.paths.wal_dir}")
    assert not list(files.paths.data_dir.iterdir())


def test_a_member_that_had_lost_its_disk_is_not_believed(tmp_path: Path) -> None:
    files = MemberFiles(tmp_path)
    files.write_log(log_of(*MEMBERS), commit=19)
    assert "lost its disk" in refusal(files, DataDirMismatch)


def test_a_log_without_its_beginning_needs_a_checkpoint(tmp_path: Path) -> None:
    log = log_of(*MEMBERS)
    log += [entry(each, PutRequest(b"k", b"v" * 2000)) for each in range(20, 40)]
    files = MemberFiles(tmp_path)
    files.write_log(log, commit=39, marks=[30], released=25, life=LogIdentity(1))
    said = refusal(files, NothingToRestore)
    assert mentions(said, "missing", "A checkpoint at")
    assert str(files.paths.checkpoint_dir) in said
    files.write_checkpoint(log[:30])
    force_single_member(files.paths)
    assert members_of(files) == ConfState((MEMBER_ID,))


def test_a_damaged_log(tmp_path: Path) -> None:
    files = files_of(tmp_path, log_of(*MEMBERS))
    files.flip_bit(files.segments()[0], files.segments()[0].read_bytes().index(b"http://"))
    assert "a different surviving member" in refusal(files, WalCorruption)


def test_a_member_that_was_removed_or_runs(tmp_path: Path) -> None:
    files = files_of(tmp_path / "removed", log_of(*MEMBERS[1:]))
    assert "this member was removed" in refusal(files, DataDirMismatch)
    files = files_of(tmp_path / "runs", log_of(*MEMBERS))
    with closing(DataDirectory.open(files.paths.data_dir)):
        assert mentions(refusal(files, DataDirMismatch), "in use", "pid")


@pytest.mark.slow
def test_members_that_could_serve_are_not_removed(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", free_port())) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}"
        log = log_of(*MEMBERS[:2], Member(0xC3, "c", (url,)))
        files = files_of(tmp_path, log)
        assert "other members are still running" in refusal(files, ForceRefused), (
            "also without a store"
        )
        files.write_store(log)
        said = refusal(files, ForceRefused)
        assert f"other members are still running and would be removed: c ({url})" in said
        assert "stop them and try again" in said, "they may run without their data"
    force_single_member(files.paths)


@pytest.mark.slow
def test_the_command_says_what_it_did(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    log = log_of(*MEMBERS)
    files = files_of(tmp_path, log)
    files.write_store(log)
    command = ["force-new-cluster", "--data-dir", str(files.paths.data_dir)]
    assert run(command) == ExitCode.OK
    assert mentions(
        capsys.readouterr().out, "Member a1", "cluster c1", "b (b2), c (c3)", "zetcdctl member add"
    )
    assert run(command) == ExitCode.OK
    assert "already the only member of its cluster; no changes were made" in capsys.readouterr().out


def leased(tmp_path: Path, applied: int, *more: PutRequest) -> MemberFiles:
    """Return a survivor that takes a lock at revision 18, and then writes ``more``."""
    log = log_of(*MEMBERS)
    log += [entry(20, LeaseGrantRequest(60, 7)), entry(21, PutRequest(b"lock", lease=7))]
    log += [entry(index, each) for index, each in enumerate(more, 22)]
    files = files_of(tmp_path, log)
    if applied:
        files.write_store(log[:applied])
    return files


def revision_and_ended_leases(files: MemberFiles, scratch: Path) -> tuple[int, list[bool]]:
    with open_recoverable_data(files.paths, scratch, print) as store, store.read() as transaction:
        ended = [each.is_inherited for each in load_leases(transaction)]
        return load_state(transaction).current_revision, ended


@pytest.mark.slow
@pytest.mark.parametrize("applied", [5, 21])
@pytest.mark.parametrize("bump", [0, 1000])
def test_any_bump_ends_the_leases(tmp_path: Path, applied: int, bump: int) -> None:
    files = leased(tmp_path, applied)
    made = force_single_member(files.paths, Recovery(bump))
    assert ("1 leased key" in " ".join(made.notes)) == bool(bump)
    assert members_of(files) == ConfState((MEMBER_ID,))
    assert revision_and_ended_leases(files, tmp_path) == (18 + bump, [bool(bump)])
    assert check_member(files.paths).verdict is not CheckResult.CORRUPT


@pytest.mark.slow
@pytest.mark.parametrize("has_lease", [False, True])
def test_a_lone_member_is_recovered_if_clients_have_seen_later_revisions(
    tmp_path: Path, *, has_lease: bool
) -> None:
    files = leased(tmp_path, 21) if has_lease else files_of(tmp_path, log_of(*MEMBERS))
    force_single_member(files.paths, Recovery(0))
    assert force_single_member(files.paths, Recovery(above=10**17)).removed == ()
    revision, ended = revision_and_ended_leases(files, tmp_path)
    assert revision > 10**17
    assert ended == [True] * has_lease
    assert members_of(files) == ConfState((MEMBER_ID,))
    assert check_member(files.paths).verdict is not CheckResult.CORRUPT


#: Forces the member in $1 on a file system with $2 KiB of free space, and then copies the result back.
ON_A_FULL_DISK = """
mkdir small && mount -t tmpfs -o size=200m none small || exit 77
cp -a --sparse=never "$1" small/member && rm -r "$1" || exit 1
fallocate -l $(($(df -k --output=avail small | tail -n 1) - $2))K small/filler
force() { "$program" force-new-cluster --data-dir small/member --bump-revision 1000 "$@"; }
program=$3
force || { echo "refused with $?" >&2; force --accept-old-leases; } && cp -a small/member "$1"
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("applied", "free_kib", "ends_leases"),
    [(22, 100, False), (22, 1_600, False), (5, 600, False), (0, 100, False), (22, 100_000, True)],
)
def test_a_full_disk_keeps_the_leases_only_if_the_administrator_accepts_that(
    tmp_path: Path, applied: int, free_kib: int, ends_leases: bool
) -> None:
    files = leased(tmp_path, applied, PutRequest(b"large", os.urandom(1 << 20)))
    # The log of a real member has room for the batch.
    options = LogOptions(cluster_id=CLUSTER_ID, member_id=MEMBER_ID, segment_bytes=1 << 20)
    with closing(open_log(OSFileSystem(), str(files.paths.wal_dir), options)) as log:
        log.append([StorageAppend(hard_state=HardState(1, 0, 11))])
    program, data_dir = Path(sys.executable).with_name("zetcdutl"), files.paths.data_dir
    command = ["unshare", "--mount", "sh", "-c", ON_A_FULL_DISK, "sh", data_dir, str(free_kib)]
    done = subprocess.run(
        [*command, program], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    if done.returncode == 77 or done.stderr.startswith("unshare:"):
        pytest.skip(f"mounting is not allowed here: {done.stderr.strip()}")
    assert done.returncode == 0, done.stderr
    said = (
        f"refused with {ExitCode.DATA_DIR.value}",
        "--accept-old-leases",
        "can still be renewed",
    )
    assert {each in done.stderr for each in said} == {not ends_leases}
    assert members_of(files) == ConfState((MEMBER_ID,))
    assert revision_and_ended_leases(files, tmp_path) == (1019, [ends_leases])


@pytest.mark.slow
def test_the_copy_that_a_killed_command_has_left_is_removed(tmp_path: Path) -> None:
    files = leased(tmp_path, 21)
    (left := files.paths.data_dir / "zetcd-store-killed").mkdir()
    (left / "data.mdb").write_bytes(b"values")
    force_single_member(files.paths)
    assert not left.exists()


@pytest.mark.slow
def test_a_force_that_was_interrupted_after_its_checkpoint_can_be_repeated(tmp_path: Path) -> None:
    files = leased(tmp_path, 21)
    before = {each: each.read_bytes() for each in files.segments()}
    force_single_member(files.paths, Recovery(1000))
    for path, content in before.items():
        path.write_bytes(content)
    assert surveyed(files).term < read_history(OSFileSystem(), str(files.paths.wal_dir)).term
    force_single_member(files.paths, Recovery(1000), min_index=21)
    assert members_of(files) == ConfState((MEMBER_ID,))
    assert revision_and_ended_leases(files, tmp_path) == (2018, [True])
