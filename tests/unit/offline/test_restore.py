"""Tests that a restore agrees with earlier releases, fails cleanly, and reports the quota that it needs."""

import hashlib
import re
import resource
from collections import Counter
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from tests.unit.core.etcd_snapshot.stores import MEMBERS, History, exported, sample
from tests.unit.offline.machines import LIMITED, machine
from zetcd.commands.zetcdutl.files import open_snapshot
from zetcd.commands.zetcdutl.main import run
from zetcd.common.go_text import size_text
from zetcd.common.revisions import MOVE
from zetcd.config.loading import bootstrap_config_from_table
from zetcd.config.sections import GIB, MIB
from zetcd.core.apply import Identity, initialise
from zetcd.core.etcd_snapshot import Import
from zetcd.core.mvcc.state import save_state
from zetcd.errors import ExitCode
from zetcd.health.quota.disarm import DISARM_PERCENT
from zetcd.messages.cluster import AlarmAction, AlarmRequest, AlarmType
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest, TxnRequest
from zetcd.offline.new_history import content_digest
from zetcd.offline.restore import make_member, restore, size_note
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history_file
from zetcd.runtime.lmdb.backend import LmdbBackend

#: For each set of options, the start of the digests of the history and of the checkpoint's content that 0.10.0 wrote.
RELEASED = {
    "--bump-revision=0": ("73bdbad024bbbb4349ea6c2e", "5023962e079746e3a8c3ee3b"),
    "--standby": ("47c492efc9d649334d392477", "9fadbe9aac12638328f1f63b"),
}


def saved(history: History, path: Path) -> Path:
    content = exported(history)
    path.write_bytes(content + hashlib.sha256(content).digest())
    return path


def varied() -> History:
    """Return a store of several batches, with live and dead records of every encoding."""
    history, rng = sample(), Random(1)
    history.do(AlarmRequest(AlarmAction.DEACTIVATE, MEMBERS[0].id, AlarmType.NOSPACE))
    for number in range(600):
        noise = rng.randbytes(rng.randrange(6_000))
        value = (noise.hex().encode(), noise, bytes(len(noise)), b"")[number % 4]
        history.do(PutRequest(b"big%03d" % (number % 401), value, lease=number % 3 and 5))
    history.do(DeleteRangeRequest(b"big1", b"big15"), PutRequest(b"key" * 900, b""))
    history.do(CompactionRequest(300))
    return history


@pytest.fixture(scope="module")
def file(tmp_path_factory):
    return saved(varied(), tmp_path_factory.mktemp("snapshot") / "saved.db")


def config_of(data: Path):
    urls = {"initial-advertise-peer-urls": "http://localhost:2380"}
    own = {"name": "default", "data-dir": str(data), "initial-cluster-token": "etcd-cluster"}
    return bootstrap_config_from_table(own | urls)


def checkpoints_of(data: Path) -> CheckpointFiles:
    directory = str(data / "member" / "snap")
    return CheckpointFiles(OSFileSystem(), directory, config_of(data).cluster_id())


def digests_of(data: Path) -> tuple[str, str]:
    files = checkpoints_of(data)
    content = files.verify(files.names()[0]).description.content
    history = read_history_file(OSFileSystem(), str(data / "wal"))[1].history
    return history.digest.hex()[:24], content.digest.hex()[:24]


def store_of(data: Path):
    """Load the checkpoint as the member does."""
    files = checkpoints_of(data)
    (data / "db").mkdir()
    files.restore(files.names()[0], str(data / "db"))
    return closing(LmdbBackend(data / "db", map_bytes=GIB))


@pytest.mark.parametrize(
    ("options", "kind"),
    [
        *((each, "unlimited") for each in RELEASED),
        *(("--bump-revision=0", each) for each in LIMITED),
    ],
)
def test_the_digests_are_those_of_earlier_releases(file, tmp_path, options, kind):
    data = tmp_path / "data"
    with machine(kind):
        assert run(["snapshot", "restore", str(file), f"--data-dir={data}", *options.split()]) == 0
    assert digests_of(data) == RELEASED[options]
    with store_of(data) as store, store.read() as transaction:
        assert content_digest(transaction).hex().startswith(RELEASED[options][0])


def test_a_store_whose_pages_are_copied_is_hashed_too(tmp_path):
    expected = []

    def fill(tables):
        backend = LmdbBackend(tables, map_bytes=GIB)
        initialise(backend, Identity(1, 1), MEMBERS)
        with open_snapshot(saved(sample(), tmp_path / "saved.db"), verifies=False) as reader:
            state = next(filter(None, iter(Import(reader, backend).step, 0)))
        state.consistent_index, state.applied_term = 2, 1
        with backend.write() as transaction:
            save_state(transaction, state)
            expected.append(content_digest(transaction))
        return backend

    assert make_member(config_of(tmp_path / "data"), fill).checkpoint.description.content is None
    history = read_history_file(OSFileSystem(), str(tmp_path / "data" / "wal"))[1].history
    assert [history.digest] == expected


def test_the_store_is_read_only_once(file, tmp_path):
    steps = Counter()
    with open_snapshot(file, verifies=False) as reader:
        config = config_of(tmp_path / "data")
        restore(config, reader, MOVE, progress=lambda what, *_: steps.update([what]))
    assert list(steps) == ["importing the records", "writing a checkpoint"]


@pytest.mark.parametrize("kind", ["unlimited", "one core"])
@pytest.mark.parametrize("damage", ["value", "meta pages", "tree"])
def test_a_wrong_digest_is_reported_whatever_else_fails(file, tmp_path, capsys, damage, kind):
    content = bytearray(file.read_bytes())
    at = {"value": content.index(b"again"), "meta pages": 0, "tree": 8192}[damage]
    size = 1 if damage == "value" else 8192
    content[at : at + size] = bytes(size)
    (damaged := tmp_path / "damaged.db").write_bytes(content)
    with machine(kind):
        code = run(["snapshot", "restore", str(damaged), f"--data-dir={tmp_path}/data"])
    assert code == ExitCode.CORRUPTION
    assert hashlib.sha256(content[:-32]).hexdigest() in capsys.readouterr().err
    assert list(tmp_path.iterdir()) == [damaged]


@pytest.mark.parametrize("step", ["importing the records", "writing a checkpoint"])
def test_ctrl_c_leaves_nothing(file, tmp_path, step):
    def interrupt(what, *_):
        if what == step:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt), open_snapshot(file, verifies=True) as reader:
        restore(config_of(tmp_path / "data"), reader, MOVE, progress=interrupt)
    assert not list(tmp_path.iterdir())


def test_a_disk_that_takes_no_more_leaves_nothing(file, tmp_path, capsys):
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (MIB // 2, before[1]))
    try:
        code = run(["snapshot", "restore", str(file), f"--data-dir={tmp_path}/data"])
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)
    assert code == ExitCode.DISK
    said = capsys.readouterr().err
    assert f"{tmp_path}/data" in said
    assert "restart the member" not in said
    assert "then run the command again" in said
    assert not list(tmp_path.iterdir())


@pytest.fixture(scope="module")
def small_values(tmp_path_factory):
    history = History()
    for low in range(0, 10_000, 100):
        puts = (PutRequest(b"key/%08d" % each, bytes(30)) for each in range(low, low + 100))
        history.do(TxnRequest((), tuple(puts)))
    return saved(history, tmp_path_factory.mktemp("snapshot") / "small.db")


@pytest.mark.parametrize("command", ["snapshot restore", "snapshot restore --standby", "import"])
def test_a_store_that_grows_is_told_a_quota_that_suffices(small_values, tmp_path, capsys, command):
    assert run([*command.split(), str(small_values), f"--data-dir={tmp_path}/data"]) == 0
    out, err = capsys.readouterr()
    with store_of(tmp_path / "data") as store:
        size = store.size()
    assert size.refusal(1, small_values.stat().st_size)
    needed = int(re.search(r"below (\d+)", err)[1])
    assert 100 * size.used_bytes < DISARM_PERCENT * needed < 200 * size.used_bytes
    assert size_text(size.used_bytes) in err
    assert "quota" not in out.replace(str(tmp_path), "")


@pytest.mark.parametrize(
    ("store", "file", "quota", "needed"),
    [
        (30 * MIB, 19 * MIB, None, 41 * MIB),
        (30 * MIB, 90 * MIB, None, None),
        (50_000, 20_000, None, None),
        (3 * GIB, 7 * GIB, None, 4 * GIB + MIB),
        (30 * MIB, 90 * MIB, 32 * MIB, 41 * MIB),
        (30 * MIB, 19 * MIB, 41 * MIB, None),
        (3 * GIB, 2 * GIB, 0, None),
    ],
)
def test_a_quota_is_named_only_if_it_is_in_doubt(store, file, quota, needed):
    note = size_note(store, file, quota)
    assert size_text(store) in note
    assert re.findall(r"below (\d+)", note) == ([str(needed)] if needed else [])
