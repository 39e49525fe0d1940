"""Checks the way back after events that hit all members at once: a power cut, old copies and new addresses."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from tests.integration.cluster import Cluster, Node, assert_same_history, client_of, wait_until
from tests.ports import free_ports
from zetcd.client import Client
from zetcd.commands.main import main
from zetcd.common.revisions import DEFAULT_BUMP
from zetcd.errors import ZetcdError
from zetcd.health.verdict import Finding, Status
from zetcd.runtime.files.stamps import MemberDirectories, stamp_start

pytestmark = pytest.mark.integration


def zetcd(*arguments: object, answer: str = "y\n"):
    return CliRunner().invoke(main, list(map(str, arguments)), answer, catch_exceptions=False)


def zetcdctl(node: Node, *arguments: object) -> subprocess.CompletedProcess[str]:
    program = Path(sys.executable).with_name("zetcdctl")
    command = [program, "--endpoints", node.endpoint, *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def findings(node: Node, code: str) -> list[Finding]:
    status = node.status()
    found = status.verdict.findings if status and status.verdict else ()
    return [each for each in found if each.code == code]


def has_three_healthy_voters(node: Node) -> bool:
    status = node.status()
    verdict = status.verdict if status else None
    return verdict is not None and (verdict.status, verdict.voters) == (Status.HEALTHY, 3)


def test_a_snapshot_without_a_quorum_warns_if_the_log_holds_more(tmp_path: Path) -> None:
    with Cluster(tmp_path, 2) as cluster:
        leader, (follower,) = cluster.leader(), cluster.followers()
        assert zetcdctl(leader, "snapshot", "save", tmp_path / "whole.db").stderr == ""
        with Client(leader.endpoint) as client:
            client.get(b"connected")
            follower.kill()
            with pytest.raises(ZetcdError):
                client.put(b"only in the log", b"", timeout=1.0)
        wait_until(
            lambda: findings(leader, "no-quorum") and (seen := leader.leadership()) and not seen[1],
            "no leader",
        )
        done = zetcdctl(leader, "snapshot", "save", "--allow-unconfirmed", tmp_path / "short.db")
        assert (done.returncode, "zetcdutl export" in done.stderr) == (0, True), done.stderr
        assert "may lack acknowledged writes" in leader.log()


def test_one_command_for_each_member_recovers_from_old_copies(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3) as cluster:
        with client_of(cluster) as client:
            revision = client.put(b"kept", b"v").header.revision
        assert_same_history(cluster)
        for node in cluster.nodes:
            node.stop()
            shutil.copytree(node.data_dir, node.directory / "copy")
            # The copy is unpacked after one more start and stop.
            stamp_start(MemberDirectories(node.data_dir, node.data_dir / "wal"))
            shutil.copytree(node.directory / "copy", node.data_dir, dirs_exist_ok=True)
        for node in cluster.nodes:
            node.start()

        def printed_command(node: Node) -> list[str]:
            plan = zetcd("recover", node.config_path).output
            found = re.search(r"zetcd (recover --history .*)", plan)
            return shlex.split(found[1])[:-1] if found else []

        (finding,) = wait_until(lambda: findings(cluster.nodes[0], "logs-outdated"), "the cause")
        assert finding.steps[0].command == "zetcd recover"
        command, *others = (
            wait_until(lambda n=e: printed_command(n), "advice") for e in cluster.nodes
        )
        assert [each[:5] + each[-2:] for each in others] == [command[:5] + command[-2:]] * 2
        for node in cluster.nodes:
            node.stop()
        for node in cluster.nodes:
            assert zetcd(*command, node.config_path).exit_code == 0
        (survivor,) = (each for each in cluster.nodes if (each.data_dir / "wal").exists())
        survivor.start_serving()
        for node in cluster.nodes:
            if node is not survivor:
                node.start()
        wait_until(lambda: all(map(has_three_healthy_voters, cluster.nodes)), "all have rejoined")
        assert_same_history(cluster)
        with client_of(cluster) as client:
            found = client.get(b"kept")
            assert found.kvs
            assert found.header.revision >= revision + DEFAULT_BUMP
        assert len(list(tmp_path.glob("*/data/before-recovery-*/wal"))) == 2
        for node in cluster.nodes:
            assert "already been run" in zetcd(*command, node.config_path).output


@pytest.mark.parametrize("change", ["two exchange", "all move"])
def test_members_with_new_addresses_keep_every_write(tmp_path: Path, change: str) -> None:
    with Cluster(tmp_path, 3) as cluster:
        with client_of(cluster) as client:
            revision = client.put(b"kept", b"v").header.revision
        cluster.kill_all()
        first, second, third = (node.peer_port for node in cluster.nodes)
        ports = free_ports(3) if change == "all move" else (second, first, third)
        for node, port in zip(cluster.nodes, ports, strict=True):
            node.peer_port = port
        for node in cluster.nodes:
            node.write_config(",".join(f"{each.name}={each.peer_url}" for each in cluster.nodes))
            node.start()
        cluster.wait_serving()
        leader, wanted = cluster.leader(), sorted((each.peer_url,) for each in cluster.nodes)

        def is_recorded() -> bool:
            for finding in findings(leader, "address-unrecorded"):
                zetcdctl(leader, *shlex.split(finding.steps[0].command)[1:])
            return sorted(each.peer_urls for each in client.member_list().members) == wanted

        with client_of(cluster) as client:
            wait_until(is_recorded, "the member list has the new addresses")
            assert client.get(b"kept").header.revision == revision
