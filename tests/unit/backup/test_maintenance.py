"""Tests for archive maintenance.

A single process writes base backups, runs proofs and prunes the archive, which must remain usable afterward.
"""

from __future__ import annotations

import json
import time
from contextlib import closing
from pathlib import Path

import pytest

from tests.unit.backup.archives import (
    DAY,
    MONDAY,
    archive_of,
    at,
    days_of,
    flip,
    history_hash,
    ignored,
    in_folder,
)
from tests.unit.backup.history import History
from tests.unit.commands.backup.command_line import run
from tests.wording import mentions
from zetcd.backup.archiver import Archiver
from zetcd.backup.listing import list_archive
from zetcd.backup.maintenance import ArchiveMaintenance
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.prove import LiveCluster, prove
from zetcd.backup.prune import prune
from zetcd.backup.repository import ArchiveKeys
from zetcd.backup.run import _maintain_once
from zetcd.backup.verify import verify
from zetcd.core.archive.retention import Retention
from zetcd.errors import CorruptArchive, ExitCode
from zetcd.offline.check.replay import hash_of
from zetcd.runtime.files.archive_hold import read_summary, requested_checkpoint


def sealing(tmp_path: Path, name: str) -> ArchiveKeys:
    age_keys = pytest.importorskip("zetcd.backup.stores.age_keys", reason="no zetcd[backup]")
    public = age_keys.write_identity(tmp_path / name)
    return ArchiveKeys(age_keys.encryptor_for([public]), recipients=(public,))


def settle(
    history: History, archiver: Archiver, maintenance: ArchiveMaintenance, now: float
) -> None:
    """Run the archiver alongside a simulated member that creates checkpoints on request."""
    for _ in range(3):
        archiver.step(now)
        maintenance.step(archiver, now, waits=True)
        names = history.checkpoints.names()
        if requested_checkpoint(history.paths.wal_dir) > (names[-1].index if names else 0):
            history.checkpoint()


@pytest.mark.slow
def test_a_month_leaves_a_week_then_days_then_weeks(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    revisions = days_of(history, stored, 30)
    for day in range(1, 31, 3):
        prune(stored, Retention(7 * DAY, 3, 2), MONDAY + (day + 2) * DAY, ignored, removes=True)
    times = stored.records.manifests(stored.contents().bases).values()
    days = [(each.time_ms // 1000 - MONDAY) // DAY for each in times]
    assert days == [13, 18, 19, 20, *range(21, 30)]
    assert list_archive(stored).summary.gaps == 0
    assert len(verify(stored, tmp_path, ignored)) >= 2
    for day, restored in ((13, 13), (15, 13), (20, 20), (21, 21), (25, 25), (29, 29)):
        target = RestoreTarget(wall_ms=(MONDAY + day * DAY + DAY // 2 + 1) * 1000)
        with closing(at(stored, tmp_path / str(day), target)) as replay:
            expected = revisions[MONDAY + restored * DAY + DAY // 2]
            assert history_hash(replay.backend, 0) == history_hash(history.backend, expected)
    between = find(stored, RestoreTarget(wall_ms=(MONDAY + 15 * DAY) * 1000))
    assert mentions(between.note, "base backups", "1970-01-18T12")


@pytest.mark.parametrize("has_manifests", [True, False], ids=["0.3.0", "0.2.0"])
def test_the_most_that_can_be_pruned_leaves_times_and_proofs(
    tmp_path: Path, history: History, has_manifests: bool
) -> None:
    stored = archive_of(tmp_path / "archive")
    days_of(history, stored, 3)
    assert run("now", tmp_path / "archive").exit_code == 0
    for each in [] if has_manifests else tmp_path.glob("archive/*/*/*.json"):
        each.unlink()
    assert "Removed" in run("prune", tmp_path / "archive", "--keep", "0", "--yes").output
    stored = archive_of(tmp_path / "archive")
    (found,) = list_archive(stored).restorable
    for moment in (found.first_time, found.last_time, "now"):
        done = run("get", tmp_path / "archive", "--to-time", moment)
        assert (done.exit_code, " corresponds to revision " in done.stderr) == (0, True), (
            done.output
        )
    live = LiveCluster(history.revision, lambda at: hash_of(history.backend, at).response(2), 0)
    assert prove(stored, live, tmp_path, ignored).revision == history.revision


@pytest.mark.parametrize("trouble", ["damaged base backup", "failed proof"])
def test_nothing_is_pruned_without_a_good_replacement(tmp_path: Path, history, trouble) -> None:
    stored = in_folder(tmp_path, sealing(tmp_path, "key"))
    days_of(history, stored, 4)
    if trouble == "failed proof":
        stored.put_proof(1000, 0)
    else:
        # Without the secret key, the damage can only be detected through the manifest.
        path = max(tmp_path.glob("archive/*/base/*.age"))
        path.write_bytes(path.read_bytes()[:500] + b"damage" + path.read_bytes()[506:])
    before = stored.sizes()
    done = run("prune", tmp_path / "archive", "--keep", "1h", "--yes")
    assert (done.exit_code, stored.sizes()) == (ExitCode.CORRUPTION, before), done.output


def test_all_clusters_are_pruned_even_if_one_fails(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    days_of(history, stored, 4)
    first = tmp_path / "archive" / stored.name
    other = stored.of_history(f"{7:016x}")
    days_of_other = History(tmp_path / "other")
    with closing(days_of_other):
        days_of(days_of_other, other, 4)
    flip(max(first.glob("base/*.checkpoint")))
    done = run("prune", tmp_path / "archive", "--keep", "1h", "--yes")
    assert done.exit_code == ExitCode.CORRUPTION
    assert (len(stored.contents().bases), len(other.contents().bases)) == (4, 2)


def test_a_single_run_waits_for_its_base_backup_despite_a_missed_poll(tmp_path, history) -> None:
    missed = []

    def ask() -> MemberObservation:
        if requested_checkpoint(history.paths.wal_dir):
            if not missed:
                missed.append(MemberObservation())
                return missed[0]
            history.checkpoint()
        return history.seen()

    history.add_entries(3)
    stored = archive_of(tmp_path / "archive")
    archiver = Archiver(history.paths, stored, ask, seconds_max=0.0, base_seconds=1e-9)
    with closing(archiver), closing(ArchiveMaintenance(0, None, tmp_path)) as maintenance:
        archiver.step(time.monotonic(), is_last=True)
        _maintain_once(archiver, maintenance)
    assert (len(missed), len(stored.contents().bases)) == (1, 1)


def test_bases_proofs_and_pruning_need_no_other_process(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    archiver = Archiver(history.paths, stored, history.seen, seconds_max=0.0, base_seconds=1e-9)
    with (
        closing(archiver),
        closing(ArchiveMaintenance(1e-9, Retention(0), tmp_path)) as maintenance,
    ):
        for now in range(100, 600, 100):
            history.add_entries(3)
            settle(history, archiver, maintenance, now)
        maintenance.raise_failure()
        written = archiver.bases.written_count
        settle(history, archiver, maintenance, 700)
        assert archiver.bases.written_count == written == 5, "none without a change"
    summary = read_summary(history.paths.wal_dir)
    assert (summary.proved_revision, summary.failing) == (history.revision, ())
    assert len(stored.contents().bases) == 2


def test_a_failed_proof_is_shown_and_stops_pruning(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    days_of(history, stored, 4)
    stored.put_proof(1000, 2)
    history.add_entries(1)
    archiver = Archiver(history.paths, stored, history.seen, seconds_max=0.0)
    with closing(archiver), closing(ArchiveMaintenance(DAY, Retention(0), tmp_path)) as maintenance:
        archiver.step(1.0)
        flip(max(tmp_path.glob("archive/*/log/*")))
        settle(history, archiver, maintenance, 100)
        with pytest.raises(CorruptArchive):
            maintenance.raise_failure()
    summary = read_summary(history.paths.wal_dir)
    assert (summary.failing, "FAILED" in summary.proof_text) == (("proof",), True)
    assert len(stored.contents().bases) == 4


@pytest.mark.parametrize("changes", [0, 3], ids=["idle", "busy"])
def test_a_new_recipient_alone_restores_the_newest_state(tmp_path: Path, history, changes) -> None:
    old, new = sealing(tmp_path, "old"), sealing(tmp_path, "new")
    days_of(history, in_folder(tmp_path, old), 2)
    history.add_entries(changes)
    stored = in_folder(tmp_path, new)
    archiver = Archiver(history.paths, stored, history.seen, seconds_max=0.0, segments_kept=1)
    with closing(archiver), closing(ArchiveMaintenance(0, None, None)) as maintenance:
        for now in range(100, 700, 100):
            settle(history, archiver, maintenance, now)
            history.add_entries(changes)
        archiver.step(time.monotonic())
        assert archiver.bases.written_count == 1
    place = tmp_path / "archive"
    done = run(
        "restore", "--from", place, "--data-dir", tmp_path / "d", "--identity", tmp_path / "new"
    )
    assert f"Restored revision {history.revision} " in done.output
    assert run("get", place, "--to-revision", "3", "--identity", tmp_path / "old").exit_code == 0
    refused = run("get", place, "--to-revision", "2", "--identity", tmp_path / "new")
    assert "zetcd backup list" in refused.output
    keys = json.loads(run("list", place, "--json").stdout)[0]["keys"]
    assert [keys[0]["recipients"], keys[-1]["recipients"]] == [
        [[*old.recipients]],
        [[*new.recipients]],
    ]
    (tmp_path / "both").write_text((tmp_path / "old").read_text() + (tmp_path / "new").read_text())
    assert run("now", place, "--identity", tmp_path / "both").exit_code == 0
    newest = json.loads(run("list", place, "--json").stdout)[0]["keys"][-1]
    assert newest["recipients"] == [[*new.recipients]], "the retired key gets no new copy"


def test_a_proof_after_a_change_of_keys_waits_for_the_new_base_backup(
    tmp_path: Path, history
) -> None:
    days_of(history, in_folder(tmp_path, sealing(tmp_path, "old")), 2)
    age_keys = pytest.importorskip("zetcd.backup.stores.age_keys")
    keys = sealing(tmp_path, "new")._replace(unseal=age_keys.Identities(tmp_path / "new").unseal)
    history.add_entries(3)
    archiver = Archiver(history.paths, in_folder(tmp_path, keys), history.seen, seconds_max=0.0)
    with closing(archiver), closing(ArchiveMaintenance(DAY, None, tmp_path)) as maintenance:
        archiver.step(1.0)
        history.checkpoint()
        assert maintenance.step(archiver, 1.0, waits=True), "it waits"
        settle(history, archiver, maintenance, 2.0)
        maintenance.raise_failure()
    assert read_summary(history.paths.wal_dir).proved_revision == history.revision


def test_setup_waits_for_a_base_backup_for_a_new_recipient(tmp_path: Path, history) -> None:
    days_of(history, in_folder(tmp_path, sealing(tmp_path, "old")), 1)
    is_restorable = pytest.importorskip("zetcd.setup.archiving").is_restorable
    history.add_entries(3)
    stored = in_folder(tmp_path, sealing(tmp_path, "new"))
    archiver = Archiver(history.paths, stored, history.seen, seconds_max=0.0)
    with closing(archiver), closing(ArchiveMaintenance(0, None, None, "/url")) as maintenance:
        archiver.step(1.0)
        maintenance.step(archiver, 1.0, waits=True)
        assert archiver.index == archiver.committed
        assert not is_restorable(read_summary(history.paths.wal_dir), "/url")
        settle(history, archiver, maintenance, 2.0)
    assert is_restorable(read_summary(history.paths.wal_dir), "/url")


def test_a_clock_that_jumps_ahead_expires_nothing(tmp_path: Path, history, monkeypatch) -> None:
    stored = archive_of(tmp_path / "archive")
    days_of(history, stored, 5)
    archiver = Archiver(history.paths, stored, history.seen, seconds_max=0.0)
    with closing(archiver), closing(ArchiveMaintenance(0, Retention(7 * DAY), None)) as maintenance:
        for now, day, bases in ((0, 5, 5), (DAY, 400, 5), (7 * DAY, 406, 5), (9 * DAY, 408, 2)):
            monkeypatch.setattr(time, "time", lambda day=day: MONDAY + day * DAY)
            maintenance.step(archiver, now, waits=True)
            assert len(stored.contents().bases) == bases


def test_pruning_by_hand_warns_of_daily_base_backups(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    days_of(history, stored, 6)
    prune(stored, Retention(0, daily=3), MONDAY + 6 * DAY, ignored, removes=True)
    done = run("prune", tmp_path / "archive", "--keep", "1h")
    assert mentions(done.stderr, "3 of", "daily or weekly")


def test_a_member_that_makes_no_checkpoint_is_reported(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    archiver = Archiver(history.paths, stored, history.seen, seconds_max=0.0, base_seconds=1.0)
    with closing(archiver):
        archiver.step(100.0)
        assert not archiver.bases.failure
        archiver.step(170.0)
        assert "checkpoint" in archiver.bases.failure


def test_a_damaged_base_backup_that_is_skipped_is_named(tmp_path: Path, history: History) -> None:
    days_of(history, archive_of(tmp_path / "archive"), 2)
    flip(damaged := max(tmp_path.glob("archive/*/base/*.checkpoint")))
    done = run("get", tmp_path / "archive")
    assert (done.exit_code, done.stdout[:2], damaged.name in done.stderr) == (0, "k\n", True)
