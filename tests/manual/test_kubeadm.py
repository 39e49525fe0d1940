"""Runs the runbooks in docs/kubeadm.md repeatedly on one node, skipping "Finish" between runs.

The member and the tools are real, but the test stands in for the kubelet and there is no apiserver. The tests in
tests/kubernetes use a real kubelet and apiserver.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml

from tests.certificates import Authority
from tests.integration.etcd_api.stubs import EtcdClient
from tests.integration.launcher.kubeadm import ControlPlaneNode
from tests.integration.launcher.members import READY, Member
from tests.manual.blocks import DOCS, Block, chapters
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

PAGE = chapters((DOCS / "kubeadm.md").read_text())
#: Shell stubs. `ctr` runs the command that follows the container name. The other stubs report no open ports, kill no
#: processes and never wait.
_STAND_INS = """
ctr() { while [ "$1" != etcd-move ]; do shift; done; shift; "$@"; }
etcd() { zetcd etcd "$@"; }; etcdctl() { zetcdctl "$@"; }; etcdutl() { zetcdutl "$@"; }
ss() { :; }; kill() { false; }; curl() { :; }; export -f ss kill curl
OLD=zetcd NEW=zetcd OTHERS=
"""


class Node(ControlPlaneNode):
    """A control plane node that can run shell commands."""

    def __init__(self, directory: Path, running: ExitStack) -> None:
        super().__init__(directory, Authority(directory / "ca"), "cp1", "127.0.0.1")
        self._running, self._starts, self._member = running, 0, None
        self.work, self.archive = directory / "move", directory / "archive"
        self.manifests = directory / "manifests"
        for each in (self.manifests, self.archive):
            each.mkdir()
        (self.manifests / "kube-apiserver.yaml").touch()
        pod = {"command": self.arguments(), "image": "zetcd"}
        (self.manifests / "etcd.yaml").write_text(yaml.safe_dump(pod, width=1000))
        self._follow_the_manifest()

    def _follow_the_manifest(self) -> None:
        if not (self.manifests / "etcd.yaml").exists():
            if self._member is not None:
                self._member.end(signal.SIGTERM)
            self._member = None
        elif self._member is None:
            self._starts += 1
            member = Member(self.directory / f"member-{self._starts}", self.arguments())
            self._member = self._running.enter_context(member)
            self._member.wait_for(READY)

    def type(self, *blocks: Block) -> None:
        """Run each block in a shell that has the definitions from the "Prepare" section."""
        (prepare,) = PAGE["Prepare"]
        for block in blocks:
            script = "\n".join((prepare.script.partition("\ngrep")[0], block.script))
            for old, new in {
                "/var/lib/etcd-move": self.work,
                "/var/lib/etcd": self.directory / "data",
                "/var/backups/zetcd": self.archive,
                "/etc/kubernetes": self.directory,
                " /pki": f" {self.pki}",
                ":2379": f":{self.client_port}",
            }.items():
                script = script.replace(old, str(new))
            variables = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
            variables |= {"MEMBERS": f"cp1={self.peer_url}", "ETCDCTL_DIAL_TIMEOUT": "60s"}
            done = subprocess.run(
                ["bash", "-c", _STAND_INS + script],
                env=os.environ | variables,
                capture_output=True,
                text=True,
                check=False,
            )
            assert done.returncode == 0, f"{block.script}\n{done.stderr}"
            self._follow_the_manifest()


def put(client: EtcdClient, key: bytes) -> int:
    return client.call("KV.Put", pb.PutRequest(key=key), pb.PutResponse).header.revision


def test_a_second_restore_and_a_move_use_nothing_of_the_run_before(tmp_path: Path) -> None:
    stop, save, *start = PAGE["Move"]
    archive = Block("", "zetcd backup run --data-dir=/var/lib/etcd --to=/var/backups/zetcd --once")
    restore = [archive, stop, *PAGE["Restore"], *start]
    each_step_twice = [block for block in (stop, save, *start) for _ in range(2)]
    with ExitStack() as running:
        node, written = Node(tmp_path, running), []
        for runbook in (restore, restore, each_step_twice):
            written.append(b"key-%d" % len(written))
            with node.client() as client:
                revision = put(client, written[-1])
            node.type(*runbook)
            with node.client() as client:
                everything = pb.RangeRequest(key=b"\0", range_end=b"\0")
                found = client.call("KV.Range", everything, pb.RangeResponse)
            assert [each.key for each in found.kvs] == written
            assert (found.header.revision > revision) == (runbook is restore)
            assert (node.manifests / "kube-apiserver.yaml").exists()
        assert len(list(node.work.glob("old*/wal"))) == len(written)
        node.type(*PAGE["Finish"], *PAGE["Finish"])
        assert not node.work.exists()
