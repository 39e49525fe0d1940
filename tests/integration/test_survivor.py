"""Checks that the recommended survivor has every acknowledged write after quorum is lost."""

from __future__ import annotations

import base64
import json
import os
import re
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from tests.integration.cluster import Cluster, Node, assert_same_history, client_of, wait_until
from zetcd.commands.recovery.commands import recover_command
from zetcd.commands.recovery.survivor import survivor_command
from zetcd.commands.zetcdutl.main import run
from zetcd.common.keys.encryption import KEY_FILE_VARIABLE
from zetcd.core.wal.batch import END_MARK
from zetcd.errors import ExitCode
from zetcd.health.verdict.survivors import survivors_of

pytestmark = pytest.mark.integration

KEYS = [b"key/%03d" % each for each in range(100)]


def survivor(*arguments: object) -> str:
    return (
        CliRunner()
        .invoke(survivor_command, list(map(str, arguments)), catch_exceptions=False)
        .output
    )


def forcing_command(*arguments: object) -> list[str]:
    """Return the arguments of the zetcdutl command in the plan."""
    plan = CliRunner().invoke(recover_command, list(map(str, arguments)), catch_exceptions=False)
    (command,) = re.findall(r"zetcdutl (.*)", plan.output)
    return shlex.split(command)


def damage_log(node: Node, *texts: bytes) -> None:
    """Corrupt the last occurrence of each string in the log.

    If the final batch is corrupt, the member cannot verify its vote.
    """
    with max(node.data_dir.glob("wal/*.wal")).open("r+b") as file:
        content = file.read(2**20)
        for position in map(content.rindex, texts):
            file.seek(position)
            file.write(b"?")


def ranking_at(node: Node) -> list[str]:
    status = node.status()
    return (
        [e.name for e in survivors_of(status.verdict.members)] if status and status.verdict else []
    )


def test_two_damaged_members_have_what_the_intact_one_lacks(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3) as cluster:
        behind = cluster.followers()[0]
        damaged = [each for each in cluster.nodes if each is not behind]
        behind.stop()
        with client_of(cluster) as client:
            for key in KEYS:
                client.put(key, b"acknowledged")
        assert_same_history(cluster)
        for node in damaged:
            node.stop()
            damage_log(node, KEYS[-1], END_MARK)
        for node in cluster.nodes:
            node.start()
        wait_until(
            lambda: all(len(ranking_at(each)) == 3 for each in cluster.nodes),
            "all members have reported",
        )
        assert wait_until(lambda: ranking_at(behind)[2:], "the ranking is complete") == [
            behind.name
        ]

        def complete_report():
            members = json.loads(survivor(behind.data_dir, "-w", "json"))["members"]
            return all(each["recoverable"] for each in members) and members

        shown = wait_until(complete_report, "the command has heard all members")[0]
        (best,) = (each for each in damaged if each.name == shown["name"])
        for node in cluster.nodes:
            node.stop()
        command = forcing_command(behind.data_dir, best.data_dir, "--keep", best.name)
        assert command[-1] == str(shown["recoverable"]["index"])
        assert run(command) == ExitCode.OK
        best.start_serving()
        with client_of(cluster) as client:
            client.put(b"after", b"the force")
            assert [each for each in KEYS if not client.get(each).kvs] == []


def test_an_encrypted_member_is_rebuilt_from_the_remains_of_its_log(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    key_file = tmp_path / "keys"
    key_file.touch(0o600)
    key_file.write_bytes(base64.b64encode(os.urandom(32)))
    with Cluster(tmp_path / "nodes", 1, f'encryption-key-file = "{key_file}"') as cluster:
        (node,) = cluster.nodes
        with client_of(cluster) as client:
            client.put(b"kept", b"a secret value")
            client.put(b"last", b"may be lost")
        node.stop()
        (node.data_dir / "db" / "data.mdb").unlink()
        damage_log(node, END_MARK)
        monkeypatch.setenv(KEY_FILE_VARIABLE, str(key_file))
        assert run(forcing_command(node.config_path)) == ExitCode.OK
        (checkpoint,) = node.data_dir.glob("member/snap/*.checkpoint")
        assert b"a secret value" not in checkpoint.read_bytes()
        node.start_serving()
        with client_of(cluster) as client:
            assert client.get(b"kept").kvs[0].value == b"a secret value"
            client.put(b"after", b"the force")
        assert "damage found" not in node.log()
