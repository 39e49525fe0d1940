"""Tests for which damaged files a member retains."""

from __future__ import annotations

import errno
import os
import threading
from contextlib import closing
from itertools import cycle
from pathlib import Path

import pytest

from tests.waiting import wait_until
from zetcd.config import Config
from zetcd.core.apply import Identity, initialise
from zetcd.core.repair.policy import DamageReport, ObservedState
from zetcd.messages.damage import DamageFound, LogDamage, Part
from zetcd.messages.raft import EntryType, HardState, LogEntry
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_storage import LogOptions, open_log
from zetcd.runtime.lmdb.checkpoint import LmdbSource, store_factory
from zetcd.supervision.repair_files import RepairFiles
from zetcd.supervision.repairs import Repairs, SystemCalls

WELL = ObservedState(applied=9, other_voters=0, serves_from=9, log_counts=True)
STORE = DamageReport(DamageFound(Part.STORE, "a record has no entry"))
NOBODY = frozenset()


class FullDisk(OSFileSystem):
    def free_bytes(self, path):
        return 0


class StoreOnAnotherDisk(OSFileSystem):
    def rename(self, old_path, new_path):
        if old_path.endswith("data.mdb"):
            raise OSError(errno.EXDEV, "another file system")
        super().rename(old_path, new_path)


@pytest.fixture
def config(tmp_path: Path) -> Config:
    """Return the configuration of a sole voter that has a store on disk."""
    config = Config(name="a", data_dir=str(tmp_path), wal_dir=str(tmp_path / "wal"))
    Path(config.store_dir()).mkdir()
    for name in ("data.mdb", "lock.mdb"):
        Path(config.store_dir(), name).write_bytes(b"the only copy")
    return config


def settle(repairs: Repairs, seen: ObservedState, now: float = 0.0) -> str:
    """Run all jobs that are due, and return the reason that the member must stop, if any."""

    def is_idle():
        return repairs.advance(seen, NOBODY, now) or not repairs.is_busy

    wait_until(is_idle, "no job is left")
    return repairs.advance(seen, NOBODY, now)


def stores(config: Config) -> list[str]:
    return [
        each.relative_to(config.data_dir).parts[0]
        for each in Path(config.data_dir).rglob("data.mdb")
    ]


def make_checkpoint(config: Config, *, has_pages: bool = False) -> Path:
    files = CheckpointFiles(OSFileSystem(), config.snapshot_dir(), config.cluster_id())
    with closing(store_factory()(f"{config.data_dir}/source", None)) as store:
        initialise(store, Identity(config.cluster_id(), config.member_id()), ())
        info = files.make(LmdbSource(store, map_bytes=config.map_bytes()), has_pages=has_pages)
    return Path(files.path(str(info.name)))


@pytest.mark.parametrize(
    ("disk", "is_certain", "source", "places"),
    [
        (OSFileSystem, True, "", ["damaged"]),
        (OSFileSystem, False, "", ["db"]),
        (OSFileSystem, False, "log", ["damaged"]),
        (FullDisk, True, "", ["damaged"]),
        (FullDisk, True, "log", []),
        (FullDisk, True, "peer", []),
        (StoreOnAnotherDisk, True, "", ["db"]),
        (StoreOnAnotherDisk, True, "log", []),
    ],
)
def test_a_store_is_given_up_only_for_a_verified_source(config, disk, is_certain, source, places):
    if source == "log":
        options = LogOptions(config.cluster_id(), config.member_id(), segment_bytes=4096)
        with closing(open_log(OSFileSystem(), config.wal_dir, options)) as log:
            log.append([StorageAppend((LogEntry(EntryType.NORMAL, 1, 1, b""),), HardState(1))])
    repairs = Repairs(config, SystemCalls(disk()))
    repairs.report(STORE._replace(is_certain=is_certain))
    assert not settle(repairs, ObservedState(has_peer_source=source == "peer"))
    assert stores(config) == places
    must_wait = is_certain and places == ["db"]
    assert bool(Repairs(config).policy.held_actors()) is must_wait, "also after a restart"


def test_a_repair_waits_for_a_descriptor(config, monkeypatch):
    real_open = os.open
    failures = cycle((True, False))

    def open_every_other_time(path, *arguments, **keywords):
        if str(path).startswith(config.data_dir) and next(failures):
            raise OSError(errno.ENFILE, "no descriptor")
        return real_open(path, *arguments, **keywords)

    repairs = Repairs(config)
    repairs.report(STORE)
    with monkeypatch.context() as patch:
        patch.setattr(os, "open", open_every_other_time)
        assert not settle(repairs, ObservedState(has_peer_source=True))
    assert stores(config) == ["damaged"]
    assert Repairs(config).policy.ledger == repairs.policy.ledger


class NoDescriptor(OSFileSystem):
    def __init__(self, ending):
        self._ending = ending

    def _check(self, path):
        if path.endswith(self._ending):
            raise OSError(errno.EMFILE, "no descriptor")
        return path

    def open(self, path, **how):
        return super().open(self._check(path), **how)

    def list_names(self, directory):
        return super().list_names(self._check(directory))


@pytest.mark.parametrize("ending", ["data.mdb", "/db"])
def test_a_lasting_lack_of_descriptors_deletes_no_store(config, ending):
    repairs = Repairs(config, SystemCalls(NoDescriptor(ending)))
    repairs.report(STORE)
    with pytest.raises(OSError, match="no descriptor"):
        settle(repairs, ObservedState(has_peer_source=True))
    assert stores(config) == ["db"]


def test_a_checkpoint_counts_as_missing_while_it_cannot_be_listed(config):
    make_checkpoint(config)
    assert RepairFiles(config, NoDescriptor(config.snapshot_dir())).is_checkpoint_missing()


def test_a_stalled_disk_holds_up_the_move_but_not_the_caller(config):
    has_stalled, answers = threading.Event(), threading.Event()

    class StalledDisk(OSFileSystem):
        def rename(self, old_path, new_path):
            if old_path.endswith("data.mdb"):
                has_stalled.set()
                assert answers.wait(60)
            super().rename(old_path, new_path)

    repairs = Repairs(config, SystemCalls(StalledDisk()))
    repairs.report(STORE)
    wait_until(
        lambda: repairs.advance(ObservedState(), NOBODY, 0.0) or has_stalled.is_set(), "it stalls"
    )
    assert not repairs.advance(ObservedState(), NOBODY, 0.0)
    assert repairs.policy.held_actors()
    answers.set()
    settle(repairs, ObservedState())
    assert (repairs.policy.held_actors(), stores(config)) == (NOBODY, ["damaged"])


@pytest.mark.parametrize(
    "seen",
    [
        ObservedState(),
        WELL._replace(applied=8),
        WELL._replace(log_counts=False),
        WELL._replace(wants_snapshot=True),
    ],
)
def test_files_that_the_ledger_has_forgotten_stay_until_the_member_is_whole(config, seen):
    kept = Path(config.data_dir, "damaged", "store-20200101T000000.000000Z")
    kept.mkdir(parents=True)
    os.utime(kept, (0, 0))
    repairs = Repairs(config)
    assert not settle(repairs, seen)
    assert kept.exists()
    assert not settle(repairs, WELL)
    assert not kept.exists()


@pytest.mark.parametrize(
    ("has_pages", "is_scrubbed", "other_voters", "stays"),
    [
        (True, False, 2, False),
        (False, False, 2, True),
        (True, True, 2, True),
        (True, False, 0, True),
    ],
)
def test_pages_are_set_aside_only_if_they_bring_the_damage_back(
    config, has_pages, is_scrubbed, other_voters, stays
):
    checkpoint, repairs = make_checkpoint(config, has_pages=has_pages), Repairs(config)
    for _ in range(2):
        assert checkpoint.exists()
        settle(repairs, WELL._replace(other_voters=other_voters, is_scrubbed=is_scrubbed))
        repairs.report(STORE)
        assert not settle(repairs, ObservedState())
    assert checkpoint.exists() is stays
    assert len(list(Path(config.data_dir).rglob("*.checkpoint"))) == 1


@pytest.mark.parametrize("applied", [0, 3])
@pytest.mark.parametrize("other_voters", [0, 2])
def test_a_founder_knows_of_later_members_without_its_log_and_its_store(
    config, other_voters, applied
):
    for count in (1, other_voters):
        settle(Repairs(config), WELL._replace(other_voters=count))
    seen = ObservedState(applied, other_voters=0, log_damage=LogDamage(is_usable=False))
    assert bool(settle(Repairs(config), seen)) is (other_voters == 0)


def test_a_checkpoint_is_moved_only_if_it_is_damaged_and_is_repaired_by_another(config):
    checkpoint, repairs = make_checkpoint(config), Repairs(config)
    for now, is_damaged in enumerate((False, True)):
        if is_damaged:
            os.truncate(checkpoint, 10)
        repairs.report(DamageReport(DamageFound(Part.CHECKPOINT, "cut", checkpoint.name)))
        settle(repairs, WELL, now)
        assert checkpoint.exists() is not is_damaged
        assert repairs.policy.is_open(Part.CHECKPOINT) is is_damaged
    make_checkpoint(config)
    settle(repairs, WELL, 5.0)
    assert not repairs.policy.is_open(Part.CHECKPOINT)
