"""Tests how the apply actor restores or adopts a store at startup, and that it trusts only its own store."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest
from msgspec import structs

from zetcd.actors.apply.store_opening import DamagedFiles, open_store, open_tables_of
from zetcd.config import Config
from zetcd.core.apply import Identity, initialise
from zetcd.core.checkpoint.checkpoint_format import encode_description
from zetcd.core.mvcc.state import load_state, save_state
from zetcd.errors import DataDirMismatch
from zetcd.messages.raft import History, HistoryState
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import write_history_state
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend, LmdbWriteTransaction
from zetcd.runtime.lmdb.checkpoint import LmdbSource

MAP_BYTES = 1 << 24
CLUSTER = "a=tcp://10.0.0.1:2380,b=tcp://10.0.0.2:2380"


def config_of(name: str, data_dir: Path) -> Config:
    url = f"tcp://10.0.0.{1 + 'ab'.index(name)}:2380"
    return Config(
        name=name,
        data_dir=str(data_dir),
        initial_cluster=CLUSTER,
        initial_advertise_peer_urls=(url,),
        listen_peer_urls=(url,),
        quota_backend_bytes=MAP_BYTES,
    )


@pytest.fixture
def config(tmp_path: Path) -> Config:
    """A member whose only data is a checkpoint at index 7 that was created by the other member."""
    mine, other = config_of("a", tmp_path / "a"), config_of("b", tmp_path / "b")
    store = Path(other.store_dir())
    store.mkdir(parents=True)
    backend = LmdbBackend(store, map_bytes=MAP_BYTES)
    initialise(backend, Identity(other.cluster_id(), other.member_id()), ())
    with backend.write() as transaction:
        state = load_state(transaction)
        state.consistent_index, state.applied_term = 7, 1
        save_state(transaction, state)
    files = CheckpointFiles(OSFileSystem(), mine.snapshot_dir(), mine.cluster_id())
    files.history_id = lambda: 0xA
    files.prepare()
    draft = files.begin(LmdbSource(backend, map_bytes=MAP_BYTES))
    while draft.step() is None:
        pass
    backend.close()
    return mine


def index_of(backend: LmdbBackend) -> int:
    with backend.read() as transaction:
        return load_state(transaction).consistent_index


def is_own(backend: LmdbBackend, config: Config) -> bool:
    """Check that the store belongs to this member, raising an error if it belongs to another one."""
    return not initialise(backend, Identity(config.cluster_id(), config.member_id()), ())


def test_a_checkpoint_of_another_member_is_adopted(config: Config) -> None:
    backend = open_store(config)
    assert index_of(backend) == 7
    assert is_own(backend, config)
    backend.close()


@pytest.mark.interpreted
def test_a_death_before_it_is_adopted_leaves_nothing_to_believe(config: Config) -> None:
    class Killed(BaseException):
        """Simulates a process crash."""

    class Dying(LmdbBackend):
        def write(self) -> LmdbWriteTransaction:
            raise Killed

    with pytest.raises(Killed):
        open_tables_of(
            config,
            OSFileSystem(),
            "here",
            lambda directory: Dying(directory, map_bytes=MAP_BYTES),
        )
    # Under any other token, the store would be discarded whatever the first process had left.
    backend = open_tables_of(
        config,
        OSFileSystem(),
        "here",
        lambda directory: LmdbBackend(directory, map_bytes=MAP_BYTES),
    )
    assert index_of(backend) == 7
    assert is_own(backend, config)
    backend.close()


def test_a_store_that_is_believed_is_not_restored_again(config: Config) -> None:
    backend = open_store(config)
    with backend.write() as transaction:
        state = load_state(transaction)
        state.consistent_index = 9
        save_state(transaction, state)
    backend.close()
    backend = open_store(config)
    assert index_of(backend) == 9
    backend.close()


def test_a_demanded_checkpoint_that_is_not_there_is_named_for_raft(config: Config) -> None:
    open_store(config).close()
    lmdb_trust.require_checkpoint(Path(config.store_dir()), 8)
    shortfall = DamagedFiles()
    backend = open_store(config, shortfall=shortfall)
    assert (index_of(backend), shortfall.missing_index) == (7, 8)
    backend.close()


def test_a_checkpoint_of_another_cluster_is_not_taken(config: Config) -> None:
    stranger = replace(config, initial_cluster_token="another")
    backend = open_store(stranger)
    assert index_of(backend) == 0
    backend.close()


def test_a_checkpoint_of_another_history_is_refused_unless_it_precedes_the_fork(
    config: Config, tmp_path: Path
) -> None:
    config = replace(config, wal_dir=str(tmp_path))
    write_history_state(OSFileSystem(), config.wal_dir, 1, HistoryState(History(0xB, fork_index=6)))
    with pytest.raises(DataDirMismatch, match=r"history 0+a\b.* 0+b"):
        open_store(config)
    write_history_state(OSFileSystem(), config.wal_dir, 1, HistoryState(History(0xB, fork_index=7)))
    backend = open_store(config)
    assert index_of(backend) == 7
    backend.close()


@pytest.mark.parametrize("field", ["history", "key"])
def test_a_flipped_bit_in_the_description_is_damage_and_no_reason_to_stop(
    config: Config, tmp_path: Path, field: str
) -> None:
    config = replace(config, wal_dir=str(tmp_path))
    write_history_state(OSFileSystem(), config.wal_dir, 1, HistoryState(History(0xA)))
    files = CheckpointFiles(OSFileSystem(), config.snapshot_dir(), config.cluster_id())
    files.history_id = lambda: 0xA
    with closing(open_store(config)) as backend:
        with backend.write() as transaction:
            transaction.convert(has_checksums=True)
            state = load_state(transaction)
            state.consistent_index = 9
            save_state(transaction, state)
        info = files.make(LmdbSource(backend, map_bytes=MAP_BYTES))
    whole = info.description
    if field == "history":
        flipped = structs.replace(whole, history_id=0xB)
    else:
        flipped = structs.replace(whole, content=structs.replace(whole.content, key_id=1))
    path = Path(files.path(str(info.name)))
    path.write_bytes(
        path.read_bytes().replace(encode_description(whole), encode_description(flipped))
    )
    lmdb_trust.distrust(Path(config.store_dir()))
    shortfall = DamagedFiles()
    with closing(open_store(config, shortfall=shortfall)) as backend:
        assert index_of(backend) == 7
    assert [each.file for each in shortfall.damaged] == [path.name]
