"""Tests enabling encryption at rest in a running cluster, one member at a time."""

from __future__ import annotations

import base64
import os
import shutil
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, Node, wait_until
from zetcd.client import Client, put, value
from zetcd.common.keys.encryption import KEY_FILE_VARIABLE, EncryptionKeys, key_name, read_keys
from zetcd.errors import ExitCode

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

ZETCDUTL = "zetcd.commands.zetcdutl.program"


def encryption_of(node: Node) -> tuple[str, str]:
    """Return the key that a member uses, and how much of its store is encrypted with it."""
    facts = dict(node.actor("apply-0").facts)
    return facts.get("encryption_key", ""), facts.get("encryption_percent", "")


def is_encrypted(node: Node, name: str) -> bool:
    """Return whether a member has fully encrypted its store and removed the old store file."""
    return encryption_of(node) == (name, "100") and not list(node.data_dir.glob("db.*"))


def is_ready(node: Node) -> bool:
    return node.actor("apply-0").state == "ready"


def name_of(key: bytes) -> str:
    return key_name(EncryptionKeys([key]).ids[0])


def files_with(text: str, directory: Path) -> str:
    command = ["grep", "-rlaF", "--", text, str(directory)]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def test_a_running_cluster_is_encrypted_once_all_members_have_the_key(tmp_path: Path) -> None:
    file = tmp_path / "disk.keys"
    file.write_bytes(base64.b64encode(b"k" * 32))
    keys = read_keys(str(file))
    assert keys is not None
    name = key_name(keys.ids[0])
    with Cluster(tmp_path / "nodes") as cluster:
        with Client(cluster.endpoints) as client:
            client.put(b"a", b"old-secret")
        first, *_, last = cluster.nodes
        clear = first.config_path.read_text()
        for node in cluster.nodes:
            assert node.stop() == 0
            setting = f'encryption-key-file = "{file}"\n'
            node.config_path.write_text(setting + node.config_path.read_text())
            node.start_serving()
            if node is not last:
                assert encryption_of(node)[0] == "none"
            wait_until(partial(is_ready, node), f"{node.name} is ready")
            is_told = "new writes are unencrypted until all members have" in node.log()
            assert is_told == (node is not last)
        for node in cluster.nodes:
            wait_until(partial(is_encrypted, node, name), f"{node.name} is encrypted")
        with Client(cluster.endpoints) as client:
            client.put(b"b", b"new-secret")
            # The value in the transaction's comparison is also written to the log.
            changed = (
                client.txn().when(value(b"a") == b"old-secret").then(put(b"a", b"newer-secret"))
            )
            assert changed.commit().succeeded
        hashes = set()
        for node in cluster.nodes:
            with Client(node.endpoint) as client:
                assert [kv.value for kv in client.get(b"b").kvs] == [b"new-secret"]
                hashes.add(client.hash_kv().hash)
        assert len(hashes) == 1
        for node in cluster.nodes:
            assert node.stop() == 0
            assert files_with("new-secret", node.data_dir) == ""
            assert files_with("newer-secret", node.data_dir) == ""
            assert files_with("old-secret", node.data_dir) == ""
        # The check command can still compare the log, the checkpoints and the store.
        command = [sys.executable, "-m", "zetcd", "check", str(first.config_path)]
        checked = subprocess.run(command, capture_output=True, text=True, check=False)
        assert checked.returncode == 0, checked.stdout + checked.stderr
        first.config_path.write_text(clear)
        code, said = first.run_refused()
        assert code == ExitCode.CONFIG
        assert f"key {name} is needed: set encryption-key-file" in said


def run(module, *arguments, keys=""):
    command = [sys.executable, "-m", module, *map(str, arguments)]
    environment = {**os.environ, KEY_FILE_VARIABLE: str(keys)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done


def is_waiting_for_the_archiver(node: Node) -> bool:
    """Return whether the member has written its new checkpoint, but still has its whole log."""
    facts = dict(node.actor("wal-0").facts)
    return facts.get("marked_index", "0") != "0" and encryption_of(node)[1] == "99"


def test_a_retired_key_is_needed_by_no_file_once_the_archiver_has_the_log(tmp_path: Path) -> None:
    file, archive = tmp_path / "disk.keys", tmp_path / "archive"
    old, new = (base64.b64encode(each * 32) + b"\n" for each in (b"o", b"n"))
    file.write_bytes(old)
    archive.mkdir()
    with Cluster(tmp_path / "nodes", size=1, extra=f'encryption-key-file = "{file}"') as cluster:
        [node] = cluster.nodes
        wait_until(partial(is_encrypted, node, name_of(b"o" * 32)), "the old key is used")
        assert "all files are encrypted" not in node.log(), "a new member has nothing to replace"
        archiver = ("zetcd", "backup", "run", node.config_path, "--to", archive, "--once")
        run(*archiver)
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            client.put(b"a", b"secret")
        assert node.stop() == 0
        file.write_bytes(new + old)
        node.start_serving()
        wait_until(partial(is_waiting_for_the_archiver, node), "only the log is left")
        assert dict(node.actor("wal-0").facts)["first_index"] == "1"
        node.kill()
        node.start_serving()

        def is_archived_and_encrypted():
            run(*archiver)
            return is_encrypted(node, name_of(b"n" * 32))

        wait_until(is_archived_and_encrypted, "the new key is used")
        assert node.stop() == 0
        assert "secret" in run("zetcd", "backup", "get", archive, "a", keys=file).stdout
        file.write_bytes(new)
        run("zetcd", "check", "--from=oldest", f"--data-dir={node.data_dir}", keys=file)
        # As after a power failure, the store is rebuilt.
        shutil.rmtree(node.config.store_dir())
        node.start_serving()
        wait_until(partial(is_ready, node), "the apply actor has reported")
        assert encryption_of(node) == (name_of(b"n" * 32), "100")
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            assert client.get(b"a").kvs[0].value == b"secret"
        assert node.stop() == 0
        done = run(
            ZETCDUTL, "export", tmp_path / "out.db", f"--data-dir={node.data_dir}", keys=file
        )
        assert "the snapshot is not encrypted" in done.stderr


@pytest.mark.parametrize("command", ["snapshot restore", "import"])
def test_a_directory_that_was_filled_without_the_key_keeps_no_readable_file(tmp_path, command):
    file, snapshot = tmp_path / "disk.keys", tmp_path / "snapshot.db"
    file.write_bytes(base64.b64encode(b"k" * 32))
    with Cluster(tmp_path / "nodes", size=1) as cluster:
        [node] = cluster.nodes
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            client.put(b"a", b"old-secret")
        assert node.stop() == 0
        run(ZETCDUTL, "export", snapshot, f"--data-dir={node.data_dir}")
        shutil.rmtree(node.data_dir)
        run(
            ZETCDUTL,
            *command.split(),
            snapshot,
            f"--name={node.name}",
            f"--data-dir={node.data_dir}",
            f"--initial-cluster={node.name}={node.peer_url}",
            f"--initial-advertise-peer-urls={node.peer_url}",
        )
        assert files_with("old-secret", node.data_dir / "member")
        set_aside = node.data_dir / "before-recovery-20270101T000000Z"
        shutil.copytree(node.data_dir / "member" / "snap", set_aside)
        settings = f'encryption-key-file = "{file}"\nencryption-required = true\n'
        node.config_path.write_text(settings + node.config_path.read_text())
        node.start_serving()
        wait_until(
            lambda: node.actor("apply-0").facts.get("encryption_files_to_delete") == str(set_aside),
            "the member names what it may not delete",
        )
        assert encryption_of(node)[1] == "99"
        shutil.rmtree(set_aside)
        wait_until(partial(is_encrypted, node, name_of(b"k" * 32)), "all is encrypted")
        assert files_with("old-secret", node.data_dir) == ""
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            assert client.get(b"a").kvs[0].value == b"old-secret"
