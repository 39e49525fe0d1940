"""Tests ``zetcd backup revert --exact`` on a running member, from its archive and from snapshot files."""

from __future__ import annotations

import os
import shlex
import stat
import subprocess
import sys
import time
from contextlib import closing, contextmanager
from itertools import batched

import pytest

from tests.integration.backups import backup
from tests.integration.cluster import PATIENCE_SECONDS, Node, wait_until
from tests.integration.snapshot_files import output_of
from tests.ports import free_ports
from tests.unit.backup.history import History
from tests.unit.commands.backup.command_line import run
from zetcd.client import Client, put
from zetcd.messages.kv import PutRequest
from zetcd.offline.stopped import snapshot_file

pytestmark = pytest.mark.integration
#: Less than the default, which the command assumes at first.
TXN_OPS = 100


class Scene:
    """A member whose archiver runs only when a test says so."""

    def __init__(self, node, client):
        self.node, self.client, self.archive = node, client, node.directory / "archive"
        self.flags = ("--exact", "--endpoints", node.endpoint, "--user", "root:secret")
        self.archive.mkdir()

    def catch_up(self):
        backup("run", self.node.config_path, "--to", self.archive, "--once")

    def revert(self, source, *words, code=0):
        done = run("revert", source, *self.flags, *words)
        assert done.exit_code == code, done.output
        return done.output

    def write(self, keys):
        for batch in batched(keys.items(), TXN_OPS, strict=False):
            done = self.client.txn().then(*(put(*each) for each in batch)).commit()
        return done.header.revision

    def keys(self, prefix):
        return {each.key: each.value for each in self.client.get_prefix(prefix).kvs}

    def revision(self):
        return self.client.get(b"any").header.revision

    def save(self, path):
        with path.open("wb") as file:
            self.client.save_snapshot(file.write)
        return path

    def undo(self, output):
        (line,) = (each for each in output.splitlines() if " backup revert " in each)
        assert "secret" not in line.split("--user=")[1]
        words = shlex.split(line)
        done = run(*words[words.index("revert") :], "--password", "secret")
        assert done.exit_code == 0, done.output


@pytest.fixture(scope="module")
def scene(tmp_path_factory):
    node = Node("one", tmp_path_factory.mktemp("member"), free_ports(3))
    node.write_config(
        extra=f"bcrypt-cost = 4\nmax-txn-ops = {TXN_OPS}\nquota-backend-bytes = {16 << 20}"
    )
    try:
        node.start_serving()
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            wait_until(lambda: client.user_add("root", "secret"), "users can be added")
            client.user_grant_role("root", "root")
            client.auth_enable()
        with Client(
            node.endpoint, timeout=PATIENCE_SECONDS, user="root", password="secret"
        ) as root:
            yield Scene(node, root)
    finally:
        node.kill()


def test_a_bad_migration_is_reverted_and_the_revert_is_undone(scene):
    record = {b"app/%s/%03d" % (kind, n): b"%d" % n for kind in (b"a", b"b") for n in range(300)}
    point = scene.write(record | {b"app0": b"old"})
    scene.client.delete_prefix(b"app/a/1")
    scene.write({b"app/%s/%03d" % (kind, n): b"" for kind in (b"b", b"c") for n in range(150)})
    scene.client.compact(scene.write({b"app0": b"beside"}))
    migrated = scene.keys(b"app")
    scene.catch_up()
    words = (scene.archive, "app/", "--prefix", "--to-revision", point)
    rows = [line.split() for line in scene.revert(*words).splitlines() if line.endswith('/"')]
    assert rows == [
        ["100", "0", "0", '"app/a/"'],
        ["0", "150", "0", '"app/b/"'],
        ["0", "0", "150", '"app/c/"'],
    ]
    assert scene.keys(b"app") == migrated
    output = scene.revert(*words, "--yes")
    assert scene.keys(b"app") == record | {b"app0": b"beside"}
    revision = scene.revision()
    scene.revert(*words, "--yes")
    assert scene.revision() == revision
    scene.catch_up()
    scene.undo(output)
    assert scene.keys(b"app") == migrated


def test_leased_keys_are_left_alone_and_a_small_revert_is_one_revision(scene):
    client, lease = scene.client, scene.client.lease_grant(3600).id
    client.put(b"l/released", b"old", lease=lease)
    client.put(b"l/held", b"old", lease=lease)
    point = scene.write({b"l/taken": b"old", b"l/plain": b"old"})
    client.delete(b"l/released")
    for key in (b"l/held", b"l/taken", b"l/new"):
        client.put(key, b"new", lease=lease)
    leased = [each for each in client.get_prefix(b"l/").kvs if each.lease]
    revision = scene.write({b"l/plain": b"new", b"l/added": b"new"})
    scene.catch_up()
    output = scene.revert(scene.archive, "l/", "--prefix", "--to-revision", point, "--yes", code=1)
    assert '"l/taken" is not reverted' in output
    assert '"l/released" skipped' in output
    after = client.get_prefix(b"l/").kvs
    assert [each for each in after if each.lease] == leased
    assert [(each.key, each.value) for each in after if not each.lease] == [(b"l/plain", b"old")]
    assert scene.revision() == revision + 1


def test_nothing_is_written_before_the_way_back_and_later_writes_stay(scene):
    names = (b"w/changed", b"w/deleted", b"w/dropped", b"w/fixed", b"w/rest")
    point = scene.write(dict.fromkeys(names, b"old"))
    scene.catch_up()
    scene.write(dict.fromkeys((*names, b"w/added"), b"bad"))
    revision = scene.client.delete(b"w/deleted").header.revision
    command = [sys.executable, "-u", "-m", "zetcd", "backup", "revert", scene.archive, "w/"]
    command += ["--prefix", f"--to-revision={point}", "--yes", *scene.flags]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as reverting:
        assert any("PREFIX" in line for line in reverting.stdout)
        assert any("waiting for the archive" in line for line in reverting.stdout)
        assert scene.revision() == revision
        later = dict.fromkeys((b"w/added", b"w/changed", b"w/deleted"), b"later")
        scene.write(later | {b"w/fixed": b"old"})
        scene.client.compact(scene.client.delete(b"w/dropped").header.revision)
        scene.catch_up()
        output = reverting.stdout.read()
    assert reverting.returncode == 1, output
    named = [line.split('"')[1].encode() for line in output.splitlines() if "not reverted" in line]
    assert named == [*later, b"w/dropped"]
    assert scene.keys(b"w/") == later | {b"w/fixed": b"old", b"w/rest": b"old"}


def test_a_time_that_the_archive_does_not_cover_needs_an_unchanged_cluster(scene):
    point = scene.write({b"t": b"archived"})
    scene.catch_up()
    scene.revert(scene.archive, "t", "--to-time", f"@{time.time():.3f}", "--yes")
    # The archiver is down from here on, so it cannot tell whether the next write came before that time.
    unseen = int(time.time()) + 5
    scene.write({b"t": b"unseen"})
    wait_until(lambda: time.time() > unseen, "the time has passed")
    scene.catch_up()
    refusal = scene.revert(scene.archive, "t", "--to-time", f"@{unseen}", "--yes", code=1)
    assert f"--to-revision {point}" in refusal
    assert scene.client.get_value(b"t") == b"unseen"


def test_the_whole_store_goes_back_to_a_snapshot_and_forth_again(scene, tmp_path):
    scene.write({b"s/changed": b"old", b"s/deleted": b"old"})
    record, saved = scene.keys(b""), scene.save(tmp_path / "it's saved.db")
    scene.client.delete(b"s/deleted")
    scene.write({b"s/changed": b"new", b"\xff": b"new", b"/registry/pods/a": b"new"})
    scene.client.user_add("later", "password")
    migrated = scene.keys(b"")
    assert "Kubernetes" in scene.revert(saved, "--all")
    assert list(tmp_path.iterdir()) == [saved]
    output = scene.revert(saved, "--all", "--yes")
    assert scene.keys(b"") == record
    assert "later" in scene.client.user_list().users
    (way_back,) = set(tmp_path.iterdir()) - {saved}
    assert stat.S_IMODE(way_back.stat().st_mode) == 0o600
    scene.write({b"s/changed": b"again"})
    scene.revert(saved, "s/changed", "--yes")
    scene.undo(output)
    assert scene.keys(b"") == migrated
    scene.client.delete(b"s/changed")
    assert run("revert", saved, "s/changed", *scene.flags[1:], "--yes").exit_code == 0
    assert scene.client.get_value(b"s/changed") == b"old"


def foreign_snapshot(directory, keys):
    with closing(History(directory / "member")) as history:
        history.execute(*(PutRequest(*each) for each in keys.items()))
        with snapshot_file(directory / "staging.db") as write:
            write(history.backend)
    return directory / "staging.db"


def test_a_foreign_snapshot_needs_the_id_of_the_target(scene, tmp_path):
    revision = scene.write({b"f/production": b"1"})
    words = (foreign_snapshot(tmp_path, {b"f/staging": b"1"}), "f/", "--prefix", "--yes")
    cluster_id = f"{scene.client.cluster_id:x}"
    assert f"--target-cluster-id {cluster_id}" in scene.revert(*words, code=7)
    scene.revert(*words, "--target-cluster-id", "c1", code=7)
    assert scene.revision() == revision
    output = scene.revert(*words, "--target-cluster-id", cluster_id)
    assert scene.keys(b"f/") == {b"f/staging": b"1"}
    scene.undo(output)
    assert scene.keys(b"f/") == {b"f/production": b"1"}


def test_a_cluster_with_the_same_ids_is_foreign_too(tmp_path):
    ports, archive = free_ports(3), tmp_path / "archive"
    archive.mkdir()

    @contextmanager
    def cluster(name):
        (tmp_path / name).mkdir()
        node = Node("one", tmp_path / name, ports)
        node.write_config()
        try:
            node.start_serving()
            with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
                wait_until(lambda: client.put(name, "1"), "keys can be written")
                scene = Scene(node, client)
                scene.archive, scene.flags = archive, scene.flags[:3]
                scene.catch_up()
                yield scene
        finally:
            node.kill()

    with cluster("staging") as staging:
        saved, cluster_id = staging.save(tmp_path / "staging.db"), staging.client.cluster_id
        point, folder = staging.revision(), f"--cluster={cluster_id:x}-{0:016}"
    with cluster("production") as production:
        assert production.client.cluster_id == cluster_id
        target = f"--target-cluster-id={cluster_id:x}"
        production.revert(saved, "--all", "--yes", code=7)
        production.revert(archive, folder, "staging", "--to-revision", point, "--yes", code=7)
        assert production.keys(b"") == {b"production": b"1"}
        output = production.revert(
            archive, folder, "--all", "--to-revision", point, "--yes", target
        )
        assert production.keys(b"") == {b"staging": b"1"}
        production.catch_up()
        words = shlex.split(output[output.index(" revert /") :].splitlines()[0])
        assert run(*words).exit_code == 0
        assert production.keys(b"") == {b"production": b"1"}


def test_a_revert_beyond_the_quota_writes_nothing(scene, tmp_path):
    large = foreign_snapshot(tmp_path, {b"q/%d" % n: os.urandom(1 << 20) for n in range(16)})
    revision, target = scene.revision(), f"--target-cluster-id={scene.client.cluster_id:x}"
    assert str(16 << 20) in scene.revert(large, "q/", "--prefix", target, "--yes", code=1)
    assert (scene.revision(), scene.client.alarm_list().alarms) == (revision, ())


def test_a_revert_that_is_refused_halfway_can_be_repeated(scene, tmp_path):
    record = {b"r/%03d" % n: b"old" for n in range(300)}
    scene.write(record)
    words = (scene.save(tmp_path / "saved.db"), "r/", "--prefix", "--yes")
    scene.client.delete_prefix(b"r/")
    connection = [f"--endpoints={scene.node.endpoint}", "--user=root:secret"]
    limit = [sys.executable, "-m", "zetcd.commands.zetcdctl.main", *connection, "limit"]
    output_of(*limit, "set", "prefix", "r/", "--keys", "200")
    first = scene.revert(*words, code=1)
    assert 0 < len(scene.keys(b"r/")) < len(record)
    assert f"at least {len(scene.keys(b'r/'))} of 300" in first
    output_of(*limit, "remove", "prefix", "r/")
    scene.client.compact(scene.revision())
    scene.revert(*words)
    assert scene.keys(b"r/") == record
    scene.undo(first)
    assert scene.keys(b"r/") == {}
