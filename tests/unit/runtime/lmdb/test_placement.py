"""Tests for the store's location after starts, stops, kills and copies.

A stale store must never be used.
"""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from zetcd.actors.apply.store_failures import distrust_store, retries_on_disk
from zetcd.actors.apply.store_opening import open_store
from zetcd.config import Config
from zetcd.config.sections import ApplyConfig
from zetcd.core.mvcc.backend import Table
from zetcd.errors import ConfigError, ExitCode
from zetcd.messages.raft import History, HistoryState
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import write_history_state
from zetcd.runtime.files.synced_end import SYNCED_NAME
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore
from zetcd.runtime.lmdb.memory_directory import (
    default_bases,
    remove_orphans,
    save_store,
    with_memory_directory,
)
from zetcd.runtime.lmdb.placement import placement_of
from zetcd.runtime.lmdb.places import active_dir_of


@pytest.fixture
def base() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(dir=default_bases()[0]) as name:
        yield Path(name)


def located(config: Config, location: object) -> Config:
    return replace(config, apply=ApplyConfig(store_location=str(location)))


@pytest.fixture
def killed(tmp_path: Path, base: Path) -> Config:
    """Return the configuration of a member that wrote one row and was then killed."""
    data = tmp_path / "data"
    (data / "wal").mkdir(parents=True)
    (data / "wal" / SYNCED_NAME).write_bytes(bytes(16))
    config = Config(
        name="a", data_dir=str(data), wal_dir=f"{data}/wal", initial_cluster="a=tcp://a:1"
    )
    config = located(config, base)
    with (
        with_memory_directory(config) as running,
        opened(running) as store,
        store.write() as transaction,
    ):
        transaction.table(Table.META).put(b"row", b"value")
    return config


@contextmanager
def opened(running: Config) -> Iterator[DefragmentableStore]:
    backend, directory = open_store(running), Path(running.store_dir())
    with closing(
        DefragmentableStore(backend, directory, 1 << 24, placement=placement_of(running))
    ) as store:
        yield store


def has_row(config: Config) -> bool:
    with (
        with_memory_directory(config) as running,
        opened(running) as store,
        store.read() as transaction,
    ):
        return transaction.table(Table.META).get(b"row") == b"value"


def is_on_disk(running: Config) -> bool:
    disk = Path(running.disk_store_dir())
    assert (active_dir_of(running) == disk) is (disk / "data.mdb").exists()
    return active_dir_of(running) == disk


def test_a_store_outlives_a_kill_a_stop_and_a_change_of_the_setting(
    killed: Config, base: Path
) -> None:
    assert has_row(killed)
    with with_memory_directory(killed) as running:
        assert not is_on_disk(running)
        save_store(running)
    assert not list(base.iterdir())
    assert lmdb_trust.is_trusted(Path(killed.store_dir()), "another boot")
    assert has_row(killed)
    assert has_row(located(killed, "disk"))
    assert not list(base.iterdir())


def wipe(disk: Path) -> None:
    shutil.rmtree(disk)


def replace_by_copy(disk: Path) -> None:
    shutil.copytree(disk.rename(disk.with_name("aside")), disk)


def copy_over(disk: Path) -> None:
    copy, before = shutil.copytree(disk, disk.with_name("aside")), lmdb_trust.identity(disk)
    # File timestamps advance only once per kernel tick.
    while lmdb_trust.identity(disk) == before:
        shutil.copytree(copy, disk, dirs_exist_ok=True)


def restore_changed_files(disk: Path) -> None:
    """Simulate `rsync -a`, which restores the log files with their old timestamps and skips ``disk``.

    It skips that directory because it finds no differences there.
    """
    os.utime(disk.with_name("wal") / SYNCED_NAME, (1, 1))


def open_on_disk(disk: Path) -> None:
    assert not lmdb_trust.open_directory(disk, lmdb_trust.trust_token(disk))


def force_new_cluster(disk: Path) -> None:
    state = HistoryState(history=History(id=2, fork_index=7))
    write_history_state(OSFileSystem(), str(disk.with_name("wal")), 1, state)


@pytest.mark.parametrize(
    "change",
    [wipe, replace_by_copy, copy_over, restore_changed_files, open_on_disk, force_new_cluster],
)
def test_a_changed_data_directory_discards_the_store_in_memory(
    killed: Config, base: Path, change
) -> None:
    (stale,) = base.iterdir()
    change(Path(killed.store_dir()))
    assert not has_row(killed)
    assert not stale.exists()


def test_a_copy_neither_uses_nor_removes_the_store_of_its_original(
    killed: Config, tmp_path: Path
) -> None:
    copy = shutil.copytree(killed.data_dir, tmp_path / "copy")
    assert not has_row(replace(killed, data_dir=str(copy), wal_dir=f"{copy}/wal"))
    assert has_row(killed)


def test_a_stop_saves_nothing_into_a_directory_that_was_replaced(killed: Config) -> None:
    with with_memory_directory(killed) as running:
        replace_by_copy(Path(killed.store_dir()))
        save_store(running)
    assert not Path(killed.store_dir(), "data.mdb").exists()


def test_a_damaged_store_is_saved_and_stays_distrusted(killed: Config) -> None:
    with with_memory_directory(killed) as running:
        lmdb_trust.require_checkpoint(active_dir_of(running), 9)
        distrust_store(running)
        save_store(running)
        assert is_on_disk(running)
    assert lmdb_trust.required_index(Path(killed.store_dir())) == 9
    assert not has_row(killed)


def test_a_store_that_cannot_be_saved_stays_in_memory(killed: Config) -> None:
    Path(killed.store_dir(), "checksum").mkdir()
    with with_memory_directory(killed) as running:
        save_store(running)
        assert not is_on_disk(running)
    assert has_row(killed)


def test_only_directories_without_process_and_data_are_orphans(killed: Config, base: Path) -> None:
    remove_orphans([base])
    assert has_row(killed)
    with with_memory_directory(killed):
        shutil.rmtree(killed.data_dir)
        remove_orphans([base])
    assert list(base.iterdir())
    remove_orphans([base])
    assert not list(base.iterdir())


def test_after_a_refused_write_only_the_lock_file_stays_in_memory(killed: Config) -> None:
    with with_memory_directory(killed) as running:
        assert retries_on_disk(running, ExitCode.DISK)
        with opened(running):
            assert is_on_disk(running)
            assert not Path(killed.store_dir(), "lock.mdb").exists()
        assert not retries_on_disk(running, ExitCode.DISK)
    assert has_row(killed)


def test_defragmentations_move_a_store_between_all_places(killed: Config, base: Path) -> None:
    with with_memory_directory(killed) as running, opened(running) as store:
        for location in (base, "disk", "disk", base):
            store.placement = placement_of(located(running, location))
            store.begin_defragmentation()
            while (failure := store.defragment_step()) is None:
                pass
            assert not failure
            assert is_on_disk(running) is (location == "disk")
    assert not list(Path(killed.data_dir).glob("db.*"))
    assert has_row(killed)


def test_a_failed_exchange_on_the_disk_keeps_the_store_and_its_lock_file(killed: Config) -> None:
    config = located(killed, "disk")
    with with_memory_directory(config) as running, opened(running) as store:
        lock = Path(running.store_dir(), "lock.mdb")
        before = lock.stat().st_ino
        with pytest.raises(FileNotFoundError):
            store.placement.exchange(store.placement.copy_directory(0))
        assert lock.stat().st_ino == before
    assert has_row(config)


def test_a_path_must_be_on_a_tmpfs(killed: Config) -> None:
    with pytest.raises(ConfigError, match=r"apply\.store-location.*tmpfs"):
        has_row(located(killed, "/usr"))
