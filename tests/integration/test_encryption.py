"""Tests enabling encryption at rest in a running cluster, one member at a time."""

from __future__ import annotations

import base64
import os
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
            assert files_with("old-secret", node.data_dir / "db") == ""
        # The check command can still compare the log, the checkpoints and the store.
        command = [sys.executable, "-m", "zetcd", "check", str(first.config_path)]
        checked = subprocess.run(command, capture_output=True, text=True, check=False)
        assert checked.returncode == 0, checked.stdout + checked.stderr
        first.config_path.write_text(clear)
        code, said = first.run_refused()
        assert code == ExitCode.CONFIG
        assert f"key {name} is needed: set encryption-key-file" in said


def test_a_member_does_not_start_without_an_old_key_that_its_log_needs(tmp_path: Path) -> None:
    file = tmp_path / "disk.keys"
    old, new = (base64.b64encode(each * 32) + b"\n" for each in (b"o", b"n"))
    file.write_bytes(old)
    with Cluster(tmp_path / "nodes", size=1, extra=f'encryption-key-file = "{file}"') as cluster:
        [node] = cluster.nodes
        wait_until(partial(is_encrypted, node, name_of(b"o" * 32)), "the old key is used")
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            client.put(b"a", b"secret")
        assert node.stop() == 0
        file.write_bytes(new + old)
        node.start_serving()
        wait_until(partial(is_encrypted, node, name_of(b"n" * 32)), "the new key is used")
        assert node.stop() == 0
        file.write_bytes(new)
        code, said = node.run_refused()
        assert code == ExitCode.CONFIG
        assert "power loss" in said
        file.write_bytes(new + old)
        command = [
            sys.executable,
            "-m",
            "zetcd.commands.zetcdutl.program",
            "export",
            str(tmp_path / "out.db"),
            f"--data-dir={node.data_dir}",
        ]
        environment = {**os.environ, KEY_FILE_VARIABLE: str(file)}
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=True)
        assert "the snapshot is not encrypted" in done.stderr
