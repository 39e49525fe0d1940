"""Archives with missing segments, damaged bases, or writers that began at different checkpoints."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from tests.unit.backup.history import CLUSTER, History
from tests.unit.backup.test_failures import Troubled
from tests.unit.backup.test_restore import (
    SECOND,
    archive,
    archive_of,
    at,
    history_hash,
    ignored,
)
from tests.unit.commands.backup.test_commands import run
from zetcd.backup.archiver import Archiver
from zetcd.backup.member_state import Seen
from zetcd.backup.points import Target, find
from zetcd.backup.repository import StoredArchive
from zetcd.backup.verify import verify
from zetcd.errors import ExitCode


@pytest.fixture
def history(tmp_path: Path) -> Iterator[History]:
    with closing(History(tmp_path / "member")) as made:
        yield made


@pytest.fixture
def stored(tmp_path: Path) -> StoredArchive:
    return archive_of(tmp_path / "archive")


@pytest.fixture
def following(history: History, stored: StoredArchive) -> Iterator[Archiver]:
    """Archive four segments, at the seconds 1 to 4."""
    with closing(Archiver(history.paths, stored, Seen, seconds_max=0.0)) as made:
        for second in range(1, 5):
            history.add_entries(3)
            made.step(second, second * SECOND)
        yield made


def flip(path: Path) -> None:
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)


@pytest.mark.parametrize("turns", ["a b a b", "b a b a", "ab ab a", "ab ab b"])
def test_members_that_begin_at_different_checkpoints_write_one_archive(
    tmp_path: Path, stored: StoredArchive, turns: str
) -> None:
    with ExitStack() as opened:
        members = [opened.enter_context(closing(History(tmp_path / each))) for each in "ab"]
        archivers = {}
        for name, member, early in zip("ab", members, (60, 63), strict=True):
            member.add_entries(early)
            member.release(member.checkpoint())
            member.add_entries(65 - early)
            made = Archiver(member.paths, stored, Seen, seconds_max=0.0)
            archivers[name] = opened.enter_context(closing(made))
        assert len(stored.contents().bases) == 2

        def turn(names: str) -> None:
            for member in members:
                member.add_entries(4)
            for name in names:
                archivers[name].step(1.0, SECOND)
            revision = members[0].revision
            with closing(at(stored, tmp_path / str(revision), Target(revision))) as replay:
                assert history_hash(replay.backend, 0) == history_hash(members[0].backend, 0)

        for names in turns.split():
            turn(names)
        for each in archivers.values():
            each.review()
        turn("ab")
        count = len(stored.contents().segments)
        turn("ab")
        assert len(stored.contents().segments) == count + 1, (
            "each entry is written once from now on"
        )
        assert [each.revision for each in verify(stored, tmp_path, ignored)] == [
            members[0].revision
        ]


@pytest.mark.usefixtures("following")
def test_a_time_in_a_missing_segment_gets_a_warning(stored: StoredArchive) -> None:
    stored.remove(stored.contents().segments[1])
    stored.remove(stored.contents().segments[1])
    assert "gap" in find(stored, Target(wall_ms=2 * SECOND)).note


@pytest.mark.parametrize("lost", [(0,), (1,), (3,), (0, 2), (0, 1, 2, 3)])
def test_missing_segments_are_written_again_from_the_log(
    tmp_path: Path,
    history: History,
    stored: StoredArchive,
    following: Archiver,
    lost: tuple[int, ...],
) -> None:
    segments = stored.contents().segments
    for each in lost:
        stored.remove(segments[each])
    following.review()
    following.step(5.0, 5 * SECOND)
    assert [each.revision for each in verify(stored, tmp_path, ignored)] == [history.revision]
    if 0 not in lost:
        assert find(stored, Target(wall_ms=SECOND)).index == segments[0].last


def test_a_base_that_the_store_has_cut_is_written_again(
    tmp_path: Path, history: History, stored: StoredArchive
) -> None:
    store = Troubled(tmp_path / "archive")
    store.troubles = ["cuts"]
    lying = StoredArchive(store, CLUSTER)
    history.checkpoint()
    with pytest.raises(OSError, match="bytes"):
        lying.put_base(history.checkpoints, *history.checkpoints.names())
    lying.put_base(history.checkpoints, *history.checkpoints.names())
    assert verify(stored, tmp_path, ignored)


def test_prune_removes_nothing_if_a_base_that_stays_is_damaged(
    tmp_path: Path, history: History, stored: StoredArchive
) -> None:
    for second in (10, 20, 30):
        history.add_entries(3)
        archive(history, stored, second)
        history.checkpoint()
        stored.put_base(history.checkpoints, history.checkpoints.names()[-1])
    before = stored.contents()
    damaged = max((tmp_path / "archive").rglob("*.checkpoint"))
    flip(damaged)
    done = run("prune", tmp_path / "archive", "--keep", "1h", "--yes")
    assert (done.exit_code, stored.contents()) == (ExitCode.CORRUPTION, before)
    assert damaged.name in done.output


@pytest.mark.usefixtures("following")
def test_a_mark_belongs_to_the_owner_of_the_archive(tmp_path: Path) -> None:
    """Otherwise the archiving process could not list the archive after root has used it."""
    folder = tmp_path / "archive" / f"{CLUSTER:016x}"
    owner = os.geteuid() or 4711
    os.chown(folder, owner, -1)
    assert run("mark", folder.parent, "one", "--to-revision", "1").exit_code == 0
    assert {(folder / each).stat().st_uid for each in ("marks", "marks/one.json")} == {owner}
