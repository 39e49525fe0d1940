"""Tests that every revision of a random history can be restored exactly."""

from __future__ import annotations

import re
from contextlib import closing
from pathlib import Path

import pytest

from tests.unit.backup.archives import SECOND, archive, archive_of, at, history_hash, ignored
from tests.unit.backup.history import CLUSTER, History
from tests.wording import mentions
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.replay import ArchiveReplay
from zetcd.backup.restore import restore
from zetcd.backup.verify import verify
from zetcd.common.revisions import MOVE, Recovery
from zetcd.config.loading import bootstrap_config_from_table
from zetcd.core.apply.tables import load_conf_state, load_leases, load_members
from zetcd.core.archive.times import parse_time
from zetcd.errors import ArchiveMismatch, CorruptArchive, DataDirMismatch, NotArchived
from zetcd.messages.kv import PutRequest, RevisionBumpRequest
from zetcd.messages.lease import LeaseGrantRequest


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_every_revision_comes_back(tmp_path: Path, seed: int) -> None:
    history, stored = History(tmp_path / "member", seed), archive_of(tmp_path / "archive")
    history.add_entries(12)
    archive(history, stored)
    history.checkpoint()
    history.add_entries(12)
    archive(history, stored)
    # Add a base backup halfway through, as would happen if the first half of the log were long.
    stored.put_base(history.checkpoints, history.checkpoints.names()[0])
    assert history.revision > 20
    for revision in range(1, history.revision + 1):
        with closing(
            at(stored, tmp_path / str(revision), RestoreTarget(revision=revision))
        ) as replay:
            assert replay.state.current_revision == revision
            assert history_hash(replay.backend, 0) == history_hash(history.backend, revision)
    with closing(at(stored, tmp_path / "end", RestoreTarget())) as replay:
        assert replay.state == history.applier.state
        with replay.backend.read() as found, history.backend.read() as expected:
            assert load_leases(found) == load_leases(expected)
    history.close()


def test_a_revision_has_what_happened_until_the_next_one(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    history.execute(PutRequest(b"a"), LeaseGrantRequest(ttl=60, id=5), PutRequest(b"b"))
    archive(history, stored)
    with (
        closing(at(stored, tmp_path / "x", RestoreTarget(revision=2))) as replay,
        replay.backend.read() as transaction,
    ):
        assert [each.id for each in load_leases(transaction)] == [5]


def test_a_time_has_what_was_seen_by_then(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    revisions = {}
    for second in (10, 20, 21):
        history.add_entries(5)
        revisions[second] = history.revision
        archive(history, stored, second)
    for second, expected in ((10, 10), (19, 10), (20, 20), (21, 21), (99, 21)):
        target = RestoreTarget(wall_ms=second * SECOND)
        with closing(at(stored, tmp_path / str(second), target)) as replay:
            assert replay.state.current_revision == revisions[expected]
    assert mentions(
        find(stored, RestoreTarget(wall_ms=99 * SECOND)).note,
        "most recent change",
        "1970-01-01T00:00:21Z",
    )
    with pytest.raises(
        NotArchived, match=r"1970-01-01T00\S+ is too early: .* begins at 1970-01-01T00:00:10Z"
    ):
        find(stored, RestoreTarget(wall_ms=9 * SECOND))


def test_a_time_at_which_nobody_looked_is_told(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    archive(history, stored, 10, 11)
    history.add_entries(3)
    archive(history, stored, 3600)
    found = find(stored, RestoreTarget(wall_ms=parse_time("1970-01-01T00:30:00Z", "")))
    assert "between 1970-01-01T00:00:10Z and 1970-01-01T01:00:00Z" in (found.note)


def test_what_is_not_there_is_told(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    with pytest.raises(NotArchived, match="no base backup yet"):
        find(stored, RestoreTarget())
    history.add_entries(5)
    archive(history, stored)
    with pytest.raises(
        NotArchived, match=f"revision 999 is not available, .* ends at revision {history.revision} "
    ):
        at(stored, tmp_path / "x", RestoreTarget(revision=999))


def test_a_revision_that_a_forced_cluster_skipped_is_told(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    for request in (PutRequest(b"a"), RevisionBumpRequest(1000), PutRequest(b"b")):
        history.execute(request)
    archive(history, stored)
    with pytest.raises(NotArchived, match=r"revision 500 was skipped.*--to-revision 2\b"):
        at(stored, tmp_path / "x", RestoreTarget(revision=500))
    with closing(at(stored, tmp_path / "y", RestoreTarget(revision=1003))) as replay:
        assert replay.state.current_revision == 1003


def test_a_log_that_did_not_wait_leaves_a_gap_and_a_new_base(
    tmp_path: Path, history: History
) -> None:
    stored = archive_of(tmp_path / "archive")
    history.add_entries(20)
    archive(history, stored)
    before = history.revision
    history.add_entries(60)
    lost, index = history.revision, history.checkpoint()
    history.release(index)
    history.add_entries(5)
    archive(history, stored)
    assert stored.contents().bases[-1].index == index
    for revision in (before, lost, history.revision):
        with closing(
            at(stored, tmp_path / str(revision), RestoreTarget(revision=revision))
        ) as replay:
            assert history_hash(replay.backend, 0) == history_hash(history.backend, revision)
    with pytest.raises(NotArchived, match=f"ends at revision {before}"):
        at(stored, tmp_path / "gap", RestoreTarget(revision=before + 1))
    assert len(verify(stored, tmp_path, ignored)) == 2


def test_another_history_is_refused(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    history.add_entries(20)
    archive(history, stored)
    other = History(tmp_path / "other", seed=8)
    for entries in (3, 30):
        other.add_entries(entries)
        with pytest.raises(ArchiveMismatch, match="different history for cluster 00000000000000c1"):
            archive(other, stored)
    other.close()


def test_damage_is_named_and_mended_while_the_log_has_it(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    for _ in range(3):
        history.add_entries(5)
        archive(history, stored)
    assert verify(stored, tmp_path, ignored)[0].revision == history.revision
    name = str(stored.contents().segments[-1])
    path = tmp_path / "archive" / f"{CLUSTER:016x}" / name
    content = path.read_bytes()
    path.write_bytes(content[:-9] + bytes([content[-9] ^ 1]) + content[-8:])
    with pytest.raises(CorruptArchive, match=re.escape(name)):
        verify(stored, tmp_path, ignored)
    history.add_entries(5)
    archive(history, stored)
    assert verify(stored, tmp_path, ignored)[0].revision == history.revision


def test_a_new_cluster_begins_with_the_keys_and_without_the_members(
    tmp_path: Path, history: History
) -> None:
    stored = archive_of(tmp_path / "archive")
    history.add_entries(20)
    archive(history, stored)
    config = bootstrap_config_from_table(
        {
            "data-dir": str(tmp_path / "new"),
            "initial-advertise-peer-urls": "http://b:1",
            "initial-cluster": "default=http://b:1,other=http://c:1",
            "initial-cluster-token": "another",
        }
    )
    point = find(stored, RestoreTarget())
    assert restore(stored, point, config, Recovery(1000), ignored).revision == history.revision
    with pytest.raises(DataDirMismatch, match="not empty"):
        restore(stored, point, config, MOVE, ignored)
    (name,) = (tmp_path / "new/member/snap").glob("*.checkpoint")
    (tmp_path / "look").mkdir()
    (tmp_path / "look/data.mdb").write_bytes(name.read_bytes())
    with closing(ArchiveReplay(tmp_path / "look", config.cluster_id())) as replay:
        assert replay.state.current_revision == history.revision + 1000
        assert replay.state.compact_revision == history.revision + 1000
        assert replay.state.consistent_index == 3
        with replay.backend.read() as transaction:
            members = load_members(transaction)
            assert sorted(each.peer_urls for each in members.values()) == [
                ("http://b:1",),
                ("http://c:1",),
            ]
            assert load_conf_state(transaction).voters == tuple(sorted(members))
