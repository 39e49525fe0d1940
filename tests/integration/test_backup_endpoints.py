"""Tests every ``zetcd backup`` command with authentication enabled, over each type of endpoint.

Also tests an archiver that runs unattended.
"""

from __future__ import annotations

import base64
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from subprocess import PIPE
from typing import NamedTuple

import pytest

from tests.certificates import Authority
from tests.integration.backups import archiving, backup, keys_of
from tests.integration.cluster import PATIENCE_SECONDS, Node, wait_until
from tests.ports import free_ports
from tests.unit.commands.backup.command_line import run
from zetcd.client import Client
from zetcd.commands.backup.commands import backup_group
from zetcd.runtime.files.archive_hold import read_summary

pytestmark = pytest.mark.integration


class Member(NamedTuple):
    node: Node
    client: Client
    #: The flags for connecting to the member, by URL scheme.
    flags: dict[str, tuple[str, ...]]


@pytest.fixture(scope="module")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    directory = tmp_path_factory.mktemp("member")
    node, (port,), authority = (
        Node("one", directory, free_ports(3)),
        free_ports(1),
        Authority(directory),
    )
    own, user = authority.issue("one", addresses=("127.0.0.1",)), authority.issue("nobody")
    node.write_config(
        extra=f'bcrypt-cost = 4\n[client-transport-security]\ncert-file = "{own.certificate}"\n'
        f'key-file = "{own.key}"\ntrusted-ca-file = "{authority.file}"\nclient-cert-auth = true'
    )
    http, https = f"http://127.0.0.1:{node.client_port}", f"https://127.0.0.1:{port}"
    node.config_path.write_text(node.config_path.read_text().replace(http, f'{http}", "{https}'))
    tls = ("--cacert", str(authority.file), "--cert", str(user.certificate), "--key", str(user.key))
    flags = {"tcp": (node.endpoint,), "http": (http,), "https": (https, *tls)}
    try:
        node.start_serving()
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            wait_until(lambda: add_root(client), "users can be added")
        with Client(
            node.endpoint, timeout=PATIENCE_SECONDS, user="root", password="secret"
        ) as root:
            yield Member(node, root, {k: ("--endpoints", *v) for k, v in flags.items()})
    finally:
        node.kill()


def add_root(client: Client) -> bool:
    client.user_add("root", "secret")
    client.user_grant_role("root", "root")
    client.auth_enable()
    return True


@pytest.mark.parametrize("scheme", ["tcp", "http", "https"])
def test_every_command_works(member: Member, tmp_path: Path, scheme: str) -> None:
    client, key, used = member.client, scheme.encode(), set()
    place, identity = tmp_path / "archive", ("--identity", tmp_path / "key")
    cluster = (*member.flags[scheme], "--user", "root:secret")
    place.mkdir()

    def typed(command: str, *arguments: str | Path | int, code: int = 0) -> str:
        used.add(command)
        done = run(command, *arguments)
        assert done.exit_code == code, done.output
        return done.output

    public = typed("key", tmp_path / "key").strip()
    once = ("--data-dir", member.node.data_dir, "--to", place, "--once", "--recipient", public)
    client.put(key, b"hello")
    used.add("run")
    backup("run", *once)
    typed("mark", place, "before", "--wait", "0", *cluster)
    client.user_add(scheme, "added later")
    revision = client.delete(key).header.revision
    stale = typed("prove", place, *identity, *cluster, "--wait", "0", code=1)
    assert f"ends at revision {revision - 1}, but the cluster is at revision {revision}" in stale
    assert "proof FAILED" in typed("list", place)
    backup("run", *once)
    assert f"Restored revision {revision}:" in typed("prove", place, *identity, *cluster)
    point = ("--to-mark", "before", *identity)
    assert typed("get", place, scheme, *point) == f"{scheme}\nhello\n"
    assert "delete" in typed("log", place, scheme, *identity)
    assert "Keys restored: 1" in typed("revert", place, scheme, *point, *cluster, "--yes")
    assert client.get(key).kvs[0].value == b"hello"
    typed("revert", place, scheme, *point, *member.flags[scheme], "--user", "root:wrong", code=1)
    typed("export", place, tmp_path / "out.db", *point)
    assert f"{scheme}".encode() in (tmp_path / "out.db").read_bytes()
    client.put(key, b"wrong")
    exact = typed("revert", tmp_path / "out.db", scheme, "--exact", *cluster, "--yes")
    assert client.get_value(key) == b"hello"
    assert all(each in exact for each in member.flags[scheme])
    assert f"revision {revision}," in typed("now", place, *identity)
    assert "Removed 0 files" in typed("prune", place, "--keep", "7d", "--yes")
    assert f"revision {revision};" in typed("verify", place, *identity)
    typed("choose", place, next(place.iterdir()).name)
    restored = typed("restore", "--from", place, "--data-dir", tmp_path / "new", *point)
    assert f"Restored revision {revision - 1} " in restored
    assert json.loads(typed("folders", place, "--json"))["reason"] == "only"
    typed("take-over", "--data-dir", tmp_path / "new")
    assert "Archiving is now disabled" in typed("end", member.node.config_path)
    assert used == set(backup_group.commands)


def test_the_archive_of_an_earlier_history_is_not_marked_or_proved(
    member: Member, tmp_path: Path
) -> None:
    backup("run", member.node.config_path, "--to", tmp_path, "--once")
    (record,) = tmp_path.glob("*/history.json")
    record.write_text(json.dumps(json.loads(record.read_text()) | {"history_id": f"{7:016x}"}))
    for command in (("mark", tmp_path, "here"), ("prove", tmp_path)):
        done = run(*command, *member.flags["http"], "--user", "root:secret")
        assert (done.exit_code, "--cluster" in done.output) == (1, True), done.output


def test_a_mark_waits_for_an_archiver_that_has_not_begun(member: Member, tmp_path: Path) -> None:
    command = [sys.executable, "-m", "zetcd", "backup", "mark", tmp_path, "early"]
    command += [f"--wait={PATIENCE_SECONDS}s", *member.flags["http"], "--user", "root:secret"]
    with subprocess.Popen(command, stdout=PIPE, stderr=PIPE, text=True) as marking:
        assert "waiting for the archiver, because no archive found" in marking.stderr.readline()
        backup("run", member.node.config_path, "--to", tmp_path, "--once")
        assert "early marks revision" in marking.stdout.readline()
        assert marking.wait() == 0


def test_revert_leaves_locks_and_other_keys_alone(member: Member, tmp_path: Path) -> None:
    client = member.client
    alive, gone, other = (client.lease_grant(3600).id for _ in range(3))
    for key, lease in ((b"l/alive", alive), (b"l/gone", gone), (b"l/taken", gone), (b"l/plain", 0)):
        revision = client.put(key, b"old", lease=lease).header.revision
    backup("run", member.node.config_path, "--to", tmp_path, "--once")
    client.delete_prefix(b"l/")
    client.lease_revoke(gone)
    client.put(b"l/taken", b"new", lease=other)
    flags = (
        *member.flags["tcp"],
        "--user",
        "root:secret",
        "--to-revision",
        revision,
        "--yes",
        "--overwrite",
    )

    def leases() -> dict[bytes, int]:
        return {each.key: each.lease for each in client.get_prefix(b"l/").kvs}

    for everything in (("",), ("", "--prefix"), ()):
        done = run("revert", tmp_path, *everything, *flags)
        assert (done.exit_code, "KEY is empty" in done.output) == (2, True)
    assert leases() == {b"l/taken": other}
    listed = run("revert", tmp_path, "l/", "--prefix", *flags).output
    assert all(f'"l/{each}" skipped' in listed for each in ("alive", "gone", "taken"))
    assert leases() == {b"l/plain": 0, b"l/taken": other}
    listed = run("revert", tmp_path, "--all", *flags, "--leased-keys", "reattach").output
    assert f"its lease {gone:x} no longer exists" in listed
    assert leases() == {b"l/alive": alive, b"l/plain": 0, b"l/taken": other}
    run("revert", tmp_path, "l/gone", *flags, "--leased-keys", "detach")
    assert leases()[b"l/gone"] == 0


@pytest.mark.timeout(400)
def test_an_archiver_is_left_alone_through_a_key_rotation_and_a_restore(tmp_path: Path) -> None:
    place, keys = tmp_path / "archive", tmp_path / "disk.keys"
    old, new = (base64.b64encode(os.urandom(32)).decode() for _ in range(2))
    (tmp_path / "new.keys").write_text(new)
    only_new = ("--encryption-key-file", tmp_path / "new.keys")
    place.mkdir()
    node = Node("one", tmp_path / "one", free_ports(3))
    node.write_config(extra=f'encryption-key-file = "{keys}"')

    def start(*lines: str) -> None:
        keys.write_text("\n".join(lines))
        node.start_serving()

    def put(key: bytes) -> int:
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            return client.put(key, b"1").header.revision

    def is_proved(revision: int) -> bool:
        summary = read_summary(Path(node.config.wal_dir))
        return summary is not None and summary.proved_revision >= revision

    def needs_only_the_new_key() -> bool:
        return "rotated" in run("get", place, *only_new).stdout

    try:
        start(old)
        with archiving(node, place, "--keep", "1h", "--prove-every", "2s"):
            first = put(b"first")
            wait_until(lambda: is_proved(first), "a proof passes")
            node.stop()
            start(new, old)
            put(b"rotated")
            wait_until(needs_only_the_new_key, "the change of keys has written a base backup")
            put(b"last")
            node.stop()
            wait_until(
                lambda: "last" in run("get", place, *only_new).stdout, "the last write is archived"
            )
            (before,) = json.loads(run("list", place, "--json").stdout)
            assert len({key for each in before["keys"] for key in each["disk_keys"]}) == 2
            shutil.rmtree(node.data_dir)
            # Restore with the lost cluster's settings, so that the new cluster gets the same id.
            member = ("--name", "one", "--initial-advertise-peer-urls", node.peer_url)
            token = ("--initial-cluster-token", node.config.initial_cluster_token)
            backup(
                "restore",
                "--from",
                place,
                "--data-dir",
                node.data_dir,
                "--take-over",
                *member,
                *token,
                *only_new,
            )
            start(new)
            after = put(b"after")
            wait_until(lambda: is_proved(after), "the restored cluster is proved")
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            assert set(keys_of(client)) == {b"first", b"rotated", b"last", b"after"}
    finally:
        if node.is_running:
            node.kill()
    lost, restored = json.loads(run("list", place, "--json").stdout)
    assert lost["cluster_id"] == restored["cluster_id"]
    assert "after" in run("get", place, *only_new).stdout
    assert "after" not in run("get", place, "--cluster", lost["name"], *only_new).stdout
    early = run("get", place, "--cluster", lost["name"], "--to-revision", first, *only_new)
    assert (early.exit_code, lost["keys"][0]["disk_keys"][0] in early.output) == (3, True)
