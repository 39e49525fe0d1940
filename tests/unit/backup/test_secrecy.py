"""Tests for encrypted archives, which are written with the public key and restored with the secret key."""

from __future__ import annotations

import json
from contextlib import closing
from pathlib import Path

import pytest

from tests.unit.backup.archives import archive, at, history_hash, ignored, join
from tests.unit.backup.history import CLUSTER, History
from tests.unit.commands.backup.command_line import run
from zetcd.backup.archiver import Archiver
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.points import RestoreTarget
from zetcd.backup.repository import ArchiveKeys, StoredArchive
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.backup.verify import verify
from zetcd.errors import ArchiveMismatch, ExitCode
from zetcd.messages.kv import PutRequest

age_keys = pytest.importorskip("zetcd.backup.stores.age_keys", reason="no zetcd[backup]")

SECRET = b"a value that nobody else may read"


@pytest.fixture
def history(history: History) -> History:
    history.execute(PutRequest(b"secret", SECRET))
    return history


@pytest.fixture
def key(tmp_path: Path) -> str:
    return str(age_keys.write_identity(tmp_path / "key"))


def opened(tmp_path: Path, keys: ArchiveKeys | None = None) -> StoredArchive:
    (tmp_path / "archive").mkdir(exist_ok=True)
    return StoredArchive(DirectoryStore(tmp_path / "archive"), CLUSTER, keys)


def test_who_archives_needs_no_secret_and_who_restores_does(
    tmp_path: Path, history: History, key: str
) -> None:
    writing = opened(tmp_path, ArchiveKeys(age_keys.encryptor_for([key])))
    for part in range(16):
        history.add_entries(2)
        archive(history, writing)
        if part == 7:
            history.checkpoint()
            writing.put_base(history.checkpoints, history.checkpoints.names()[-1])
    join(writing, 3)
    assert len(writing.contents().segments) < 8
    stored = [each.read_bytes() for each in tmp_path.glob("archive/**/*.*")]
    assert not any(SECRET[:9] in each for each in stored)

    reading = opened(tmp_path, ArchiveKeys(unseal=age_keys.Identities(tmp_path / "key").unseal))
    assert verify(reading, tmp_path, ignored)[0].revision == history.revision
    for revision in (5, history.revision):
        with closing(
            at(reading, tmp_path / str(revision), RestoreTarget(revision=revision))
        ) as replay:
            assert history_hash(replay.backend, 0) == history_hash(history.backend, revision)
    with pytest.raises(ArchiveMismatch, match="--identity FILE"):
        at(writing, tmp_path / "none", RestoreTarget())


def test_another_history_and_a_missing_key_are_refused(
    tmp_path: Path, history: History, key: str
) -> None:
    writing = opened(tmp_path, ArchiveKeys(age_keys.encryptor_for([key])))
    history.add_entries(9)
    archive(history, writing)
    with pytest.raises(ArchiveMismatch, match="--recipient KEY"):
        archive(history, opened(tmp_path))
    other = History(tmp_path / "other", seed=8)
    with pytest.raises(OSError, match=r"up to index 11\b.* 1\b"):
        archive(other, writing)
    other.add_entries(20)
    with pytest.raises(ArchiveMismatch, match="different history"):
        archive(other, writing)
    other.close()


def test_members_that_archive_together_compare_digests(tmp_path: Path, key: str) -> None:
    stored = opened(tmp_path, ArchiveKeys(age_keys.encryptor_for([key])))
    members = [History(tmp_path / name) for name in ("one", "two")]
    for each in members:
        each.add_entries(5)
    one, two = (
        Archiver(each.paths, stored, MemberObservation, seconds_max=0.0) for each in members
    )
    with closing(one), closing(two):
        one.step(1.0, 1000)
        two.step(1.0, 1000)
        assert (one.index, two.index) == (6, 6)
        assert len(stored.contents().segments) == 1
        for each, value in zip(members, (b"1", b"2"), strict=True):
            each.execute(PutRequest(b"k", value))
        one.step(2.0, 2000)
        with pytest.raises(ArchiveMismatch, match="different history"):
            two.step(2.0, 2000)
    for each in members:
        each.close()


@pytest.mark.usefixtures("history")
def test_the_commands_make_and_take_keys(tmp_path: Path) -> None:
    config, place = tmp_path / "config.toml", tmp_path / "archive"
    config.write_text(f'data-dir = "{tmp_path / "member"}"\n')
    place.mkdir()
    public = run("key", tmp_path / "key").output.strip()
    assert public.startswith("age1")
    assert (tmp_path / "key").stat().st_mode & 0o777 == 0o600
    assert run("key", tmp_path / "key").exit_code == ExitCode.FAILED, "it is never written over"
    wrong = run("run", config, "--to", place, "--once", "--recipient", "age1x")
    assert (wrong.exit_code, "zetcd backup key" in wrong.output) == (ExitCode.USAGE, True)
    done = run("run", config, "--to", place, "--once", "--recipient", public)
    assert done.exit_code == 0, done.output
    assert ", encrypted" in run("list", place).output
    assert "--identity FILE" in run("get", place, "secret").output
    with_key = ("--identity", tmp_path / "key")
    assert SECRET.decode() in run("get", place, "secret", *with_key).output
    (line,) = run("log", place, "secret", "--json", *with_key).output.splitlines()
    assert json.loads(line)["mod_revision"] == 2
    assert run("now", place, *with_key).exit_code == 0
    assert run("verify", place, *with_key).exit_code == 0
    assert json.loads(run("list", place, "--json").output)[0]["is_encrypted"] is True
    restored = run("restore", "--from", place, "--data-dir", tmp_path / "new", *with_key)
    assert "Restored revision 2 " in restored.output
    run("key", tmp_path / "other")
    other = run("get", place, "secret", "--identity", tmp_path / "other")
    assert (other.exit_code, "cannot decrypt an archive file" in other.output) == (
        ExitCode.DATA_DIR,
        True,
    )
    config_is_no_key = run("get", place, "secret", "--identity", config)
    assert "AGE-SECRET-KEY-1" in config_is_no_key.output
