"""Tests for inspecting an archive to see who changed which keys and when, and to read past values."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from tests.unit.backup.archives import SECOND, archive, archive_of, ignored
from tests.unit.backup.history import History
from zetcd.backup.inspect import Change, KeyRange, changes, store_at
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.repository import StoredArchive
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.record import event_of
from zetcd.core.mvcc.revision import unpack_key
from zetcd.errors import NotArchived
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest

ALL = KeyRange(b"\0", b"\0")


@pytest.fixture
def stored(tmp_path: Path) -> StoredArchive:
    """Create an archive with five revisions, a compaction, and a base backup taken after revision 3.

    The changes are archived at three different times.
    """
    made, history = archive_of(tmp_path / "archive"), History(tmp_path / "member")
    history.execute(PutRequest(b"a", b"1"), PutRequest(b"b", b"1"))
    archive(history, made, 10)
    history.checkpoint()
    made.put_base(history.checkpoints, *history.checkpoints.names())
    history.execute(PutRequest(b"a", b"2"))
    archive(history, made, 20)
    history.execute(DeleteRangeRequest(b"a"), CompactionRequest(5), PutRequest(b"c", b"1"))
    archive(history, made, 30)
    history.close()
    return made


def told(
    stored: StoredArchive, since: RestoreTarget, until: RestoreTarget, keys: KeyRange = ALL
) -> list[str]:
    return [line(each) for each in changes(stored, since, until, keys, ignored)]


def line(change: Change) -> str:
    sign = "-" if change.is_delete else "+"
    return f"{change.revision}{sign}{change.event.kv.key.decode()}@{change.time[-3:-1]}"


def test_every_change_is_told_with_its_time_also_if_it_was_compacted(stored: StoredArchive) -> None:
    everything = ["2+a@10", "3+b@10", "4+a@20", "5-a@30", "6+c@30"]
    assert told(stored, RestoreTarget(), RestoreTarget()) == everything
    assert told(stored, RestoreTarget(), RestoreTarget(), KeyRange(b"a")) == [
        "2+a@10",
        "4+a@20",
        "5-a@30",
    ]
    assert told(stored, RestoreTarget(), RestoreTarget(), KeyRange(b"b", b"d")) == [
        "3+b@10",
        "6+c@30",
    ]


@pytest.mark.parametrize(
    ("since", "until", "expected"),
    [
        (RestoreTarget(revision=4), RestoreTarget(revision=5), ["4+a@20", "5-a@30"]),
        (RestoreTarget(revision=3), RestoreTarget(revision=3), ["3+b@10"]),
        (RestoreTarget(wall_ms=10 * SECOND), RestoreTarget(wall_ms=29 * SECOND), ["4+a@20"]),
        (RestoreTarget(wall_ms=20 * SECOND), RestoreTarget(), ["5-a@30", "6+c@30"]),
        (RestoreTarget(wall_ms=SECOND), RestoreTarget(revision=3), ["2+a@10", "3+b@10"]),
        (RestoreTarget(), RestoreTarget(wall_ms=10 * SECOND), ["2+a@10", "3+b@10"]),
    ],
)
def test_changes_between_two_points(
    stored: StoredArchive, since: RestoreTarget, until: RestoreTarget, expected: list[str]
) -> None:
    assert told(stored, since, until) == expected


def test_keys_as_they_were(stored: StoredArchive) -> None:
    for revision, expected in ((1, {}), (3, {b"a": b"1", b"b": b"1"}), (5, {b"b": b"1"})):
        with store_at(stored, find(stored, RestoreTarget(revision=revision)), ignored) as past:
            assert {each.key: each.value for each in past.keys(ALL)} == expected
    with store_at(stored, find(stored, RestoreTarget(revision=4)), ignored) as past:
        (only,) = past.keys(KeyRange(b"a"))
    assert (only.value, only.create_revision, only.mod_revision, only.version) == (b"2", 2, 4, 2)


def test_more_keys_than_are_read_at_once(tmp_path: Path) -> None:
    made, history = archive_of(tmp_path / "archive"), History(tmp_path / "member")
    keys = [b"p/%03d" % number for number in range(512)]
    history.execute(*map(PutRequest, (b"o", *keys, b"q")))
    archive(history, made)
    with store_at(made, find(made, RestoreTarget()), ignored) as past:
        assert [each.key for each in past.keys(KeyRange(b"p/", b"p0"))] == keys
    history.close()


@pytest.mark.slow
def test_changes_are_those_of_a_store_that_never_removed_any(tmp_path: Path) -> None:
    made = archive_of(tmp_path / "archive")
    with closing(History(tmp_path / "member")) as history:
        # The last segment takes more than one step to replay.
        for second, compactions in enumerate((1, 3, 3, 60), 1):
            for _ in range(compactions):
                history.add_entries(9)
                history.execute(CompactionRequest(history.revision))
            archive(history, made, second)
        with history.backend.read() as tables:
            rows = tables.table(Table.REV).scan(b"", None)
            events = [event_of(unpack_key(key)[0], record) for key, record in rows]
    for first, last in ((1, history.revision), (30, 70), (100, history.revision - 9)):
        found = changes(made, RestoreTarget(first), RestoreTarget(last), ALL, ignored)
        expected = [each for each in events if first <= each.kv.mod_revision <= last]
        assert [each.event for each in found] == expected


@pytest.mark.parametrize("is_complete", [True, False])
def test_a_time_before_the_first_base_backup_needs_every_change(
    tmp_path: Path, *, is_complete: bool
) -> None:
    made = archive_of(tmp_path / "archive")
    with closing(History(tmp_path / "member")) as history:
        history.execute(DeleteRangeRequest(b"a") if is_complete else PutRequest(b"a"))
        archive(history, made, 10)
        history.checkpoint()
        made.put_base(history.checkpoints, *history.checkpoints.names())
        history.execute(PutRequest(b"b"))
        archive(history, made, 20)
    made.remove(made.contents().segments[0])
    if is_complete:
        assert told(made, RestoreTarget(wall_ms=SECOND), RestoreTarget()) == ["2+b@20"]
    else:
        with pytest.raises(NotArchived):
            told(made, RestoreTarget(wall_ms=SECOND), RestoreTarget())
