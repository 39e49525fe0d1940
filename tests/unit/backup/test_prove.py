"""Tests for comparing a restored store with the live cluster, which may have newer writes."""

from __future__ import annotations

import shlex
from contextlib import closing
from pathlib import Path

import click
import pytest

from tests.unit.backup.archives import archive as archive_without_member
from tests.unit.backup.archives import archive_of, ignored
from tests.unit.backup.history import History
from zetcd.backup.archiver import Archiver
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.prove import METRICS, LiveCluster, Proof, prove, write_metrics
from zetcd.backup.repository import StoredArchive
from zetcd.commands.backup.commands import backup_group
from zetcd.commands.main import main
from zetcd.core.archive.timestamps import AppliedPosition
from zetcd.errors import CorruptArchive, NotArchived
from zetcd.messages.cluster import HashKVResponse
from zetcd.messages.kv import CompactionRequest, PutRequest
from zetcd.offline.check.replay import hash_of

UNIT = Path(__file__).parents[3] / "deploy" / "zetcd-backup-proof.service"


def archive(history: History, to: StoredArchive) -> None:
    """Archive the current log as if the member were running."""
    state = history.applier.state
    seen = MemberObservation(
        applied=AppliedPosition(state.consistent_index, state.current_revision)
    )
    with closing(Archiver(history.paths, to, lambda: seen, seconds_max=0.0)) as following:
        following.step(1.0, 1000)


def live(history: History, revision: int) -> HashKVResponse:
    return hash_of(history.backend, revision).response(2)


def compact(history: History, revision: int) -> None:
    history.execute(CompactionRequest(revision))
    while history.applier.is_compacting:
        history.applier.compact_step(1000)


def test_a_cluster_that_has_gone_on_is_the_same_at_that_revision(
    tmp_path: Path, history: History
) -> None:
    stored = archive_of(tmp_path / "archive")
    history.add_entries(20)
    archive(history, stored)
    archived = history.revision
    history.add_entries(5)
    compact(history, archived - 3)
    proof = prove(stored, LiveCluster(archived, lambda at: live(history, at)), tmp_path, ignored)
    assert proof == (archived, live(history, archived).hash)


def test_another_value_is_noticed(tmp_path: Path, history: History) -> None:
    stored = archive_of(tmp_path / "archive")
    history.add_entries(20)
    archive(history, stored)
    other = History(tmp_path / "other")
    other.add_entries(19)
    while other.revision < history.revision:
        other.execute(PutRequest(b"k", b"another"))
    with pytest.raises(CorruptArchive, match=f"the cluster at revision {history.revision}: "):
        prove(stored, LiveCluster(history.revision, lambda at: live(other, at)), tmp_path, ignored)
    other.close()


def test_an_archive_that_is_behind_a_compaction_is_waited_for(
    tmp_path: Path, history: History
) -> None:
    stored = archive_of(tmp_path / "archive")
    history.add_entries(20)
    archive(history, stored)
    history.add_entries(5)
    compact(history, history.revision)
    proof = prove(
        stored,
        LiveCluster(1, lambda at: live(history, at)),
        tmp_path,
        ignored,
        pause=lambda _: archive(history, stored),
    )
    assert proof.revision == history.revision
    history.add_entries(5)
    compact(history, history.revision)
    with pytest.raises(NotArchived, match="compacted its history past that revision"):
        prove(
            stored,
            LiveCluster(1, lambda at: live(history, at)),
            tmp_path,
            ignored,
            pause=lambda _: None,
        )


@pytest.mark.parametrize("knows_revisions", [True, False])
def test_an_archive_that_lacks_one_write_fails(
    tmp_path: Path, history: History, knows_revisions: bool
) -> None:
    stored = archive_of(tmp_path / "archive")
    write = archive if knows_revisions else archive_without_member
    history.add_entries(20)
    write(history, stored)
    history.execute(PutRequest(b"late"))
    cluster = LiveCluster(history.revision, lambda at: live(history, at), timeout=3)
    with pytest.raises(
        NotArchived, match=f"ends at revision {history.revision - 1}, but the cluster"
    ):
        prove(stored, cluster, tmp_path, ignored, pause=lambda _: None)
    proof = prove(stored, cluster, tmp_path, ignored, pause=lambda _: write(history, stored))
    assert proof.revision == history.revision


def test_node_exporter_reads_the_outcome(tmp_path: Path, history: History) -> None:
    stored, file = archive_of(tmp_path / "archive"), tmp_path / "metrics" / "zetcd.prom"
    file.parent.mkdir()
    for proof, expected in ((Proof(7, 1), [99, 7, 0, 0]), (None, [0, 0, 1, 0])):
        write_metrics(file, stored, proof, 99.5)
        samples = [each for each in file.read_text().splitlines() if not each.startswith("#")]
        assert samples == [
            f'{name}{{cluster="00000000000000c1"}} {value}'
            for name, value in zip(METRICS, expected, strict=True)
        ]
        archive(history, stored)
    assert [each.name for each in file.parent.iterdir()] == ["zetcd.prom"]
    assert file.stat().st_mode & 0o777 == 0o644


def test_the_unit_is_understood() -> None:
    (line,) = (each for each in UNIT.read_text().splitlines() if each.startswith("ExecStart="))
    shell, _, _, script = shlex.split(line.removeprefix("ExecStart="))
    word, program, group, *typed = shlex.split(script)
    assert (shell, word, group) == ("/bin/bash", "exec", "backup")
    assert program.endswith("/bin/zetcd")
    program = click.Context(main, help_option_names=["-h", "--help"])
    command = backup_group.get_command(program, typed[0])
    assert command is not None
    context = command.make_context("prove", typed[1:], parent=program)
    assert context.params["url"] == "/var/backups/zetcd-archive"
    assert context.params["file"].suffix == ".prom", "node_exporter reads no others"
