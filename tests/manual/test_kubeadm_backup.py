"""Backs up and rolls back a running member as `kubeadm upgrade` does, with the volumes from docs/kubeadm.md.

Each container is a mount namespace. The node's paths are moved into one directory, which must be as short as a real
one, because a member with a long path keeps its sockets elsewhere.
"""

from __future__ import annotations

import errno
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from contextlib import contextmanager, suppress
from hashlib import sha256
from pathlib import Path

import pytest
import yaml

from tests.certificates import Authority
from tests.integration.launcher.kubeadm import ControlPlaneNode
from tests.integration.launcher.members import READY, Member
from tests.manual.blocks import DOCS, page_chapters
from tests.waiting import wait_until
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(300),
    pytest.mark.skipif(os.geteuid() != 0, reason="mounts need root"),
]

PAGE = page_chapters("kubeadm.md")
DATA_DIR = "/var/lib/etcd"
BACKUP_POD = yaml.safe_load((DOCS.parent / "deploy/kubeadm-backup.yaml").read_text())


def copy_as_kubeadm(source, target):
    """Open and copy every entry that is not a directory, in lexical order, and overwrite files in place."""
    target.mkdir(mode=source.stat().st_mode, exist_ok=True)
    for each in sorted(source.iterdir()):
        if each.is_dir() and not each.is_symlink():
            copy_as_kubeadm(each, target / each.name)
        else:
            with each.open("rb") as old, (target / each.name).open("wb") as new:
                shutil.copyfileobj(old, new)


def back_up_as_kubeadm(source, target):
    """Copy a running member's directory. Like kubeadm, try again if a file vanishes meanwhile."""

    def has_copied():
        shutil.rmtree(target, ignore_errors=True)
        with suppress(FileNotFoundError):
            copy_as_kubeadm(source, target)
            return True
        return False

    wait_until(has_copied, "the backup is complete")


def digest(path):
    return sha256(os.fsencode(path)).hexdigest()[:16]


class Node(ControlPlaneNode):
    """A control plane node that starts containers in place of the kubelet."""

    def __init__(self, directory):
        super().__init__(directory, Authority(directory / "ca"), "cp1", "127.0.0.1")
        self.data, self.backup = directory / "data", directory / "backup"
        self.data.mkdir(mode=0o700)
        self._starts = 0

    def moved(self, text):
        """Replace the paths of a real node and its containers with this node's."""
        for old, new in {
            "/tmp/zetcd-0-": self.directory / "zetcd-0-",
            digest(DATA_DIR): digest(self.data),
            DATA_DIR: self.data,
            "/run/etcd-sockets": self.directory / "sockets",
            "/etc/kubernetes": self.directory,
            "/var/backups/zetcd": self.directory / "archive",
            "/backups": self.directory / "backups",
        }.items():
            text = text.replace(old, str(new))
        return text

    def container(self, *pods):
        """Return a command prefix that mounts the volumes of a pod or of its patches."""
        lines = ["mount -t tmpfs tmpfs /dev/shm"]
        mounts = [
            (self.moved(volume["hostPath"]["path"]), self.moved(mount["mountPath"]))
            for pod in pods
            for mount in pod["spec"]["containers"][0]["volumeMounts"]
            for volume in pod["spec"]["volumes"]
            if volume["name"] == mount["name"] and "hostPath" in volume
        ]
        # A runtime finds every source on the node, so no mount may hide the source of a later one.
        for source, target in sorted(mounts, key=lambda each: each[1].endswith("/run")):
            lines += [f"mkdir -p {source} {target}; mount --bind {source} {target}"]
        script = "\n".join((*lines, 'exec "$@"'))
        return ["unshare", "--mount", "env", f"TMPDIR={self.directory}", "sh", "-ec", script, "-"]

    @contextmanager
    def member(self, ending):
        """Run the member with the patches that are saved on the node, and end it with a signal."""
        patches = [yaml.safe_load(each.read_text()) for each in self.directory.glob("patches/*")]
        self._starts += 1
        directory = self.directory / f"member-{self._starts}"
        with Member(directory, self.arguments(), prefix=self.container(*patches)) as member:
            member.wait_for(READY)
            yield member
            member.end(ending)

    def type(self, script):
        """Run commands on the node, where there is no apiserver and kubeadm only fails if it sees a socket."""
        stub = self.directory / "kubeadm"
        stub.write_text(f"#!/bin/sh\n! find {shlex.quote(str(self.data))} -type s | grep . >&2\n")
        stub.chmod(0o700)
        subprocess.run(
            ["bash", "-ec", f"curl() {{ :; }}; export -f curl\n{self.moved(script)}"],
            env={"PATH": f"{self.directory}:{os.environ['PATH']}"},
            stdout=subprocess.DEVNULL,
            check=True,
        )

    def is_reached_from(self, container):
        status = [sys.executable, "-m", "zetcd", "status", f"--data-dir={self.data}"]
        return (
            subprocess.run([*container, *status], stdout=subprocess.DEVNULL, check=False).returncode
            == 0
        )

    def put(self, key):
        with self.client() as client:
            client.call("KV.Put", pb.PutRequest(key=key), pb.PutResponse)

    def keys(self):
        with self.client() as client:
            everything = pb.RangeRequest(key=b"\0", range_end=b"\0")
            return [each.key for each in client.call("KV.Range", everything, pb.RangeResponse).kvs]


@pytest.fixture
def node():
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        yield Node(Path(directory))


def test_kubeadm_backs_up_and_rolls_back_a_member_that_was_killed_before_the_patch(node):
    with node.member(signal.SIGKILL):
        node.put(b"unpatched")
        with pytest.raises(OSError, match="run/") as failure:
            back_up_as_kubeadm(node.data, node.backup)
        assert failure.value.errno == errno.ENXIO
        node.type(PAGE["Keep sockets out of the data directory"][0].script)
        node.type(PAGE["Upgrade"][0].script)
        assert node.is_reached_from(node.container(BACKUP_POD))
    assert (node.data / "run/control").is_socket()

    with node.member(signal.SIGTERM) as member:
        node.put(b"with the patch")
        back_up_as_kubeadm(node.data, node.backup)
        node.put(b"after the backup")
        assert node.is_reached_from(node.container(BACKUP_POD))
        assert node.is_reached_from(["nsenter", "--mount", f"--target={member.processes()[0].pid}"])

    shutil.rmtree(node.data / "member")
    copy_as_kubeadm(node.backup, node.data)
    with node.member(signal.SIGKILL):
        assert node.keys() == [b"unpatched", b"with the patch"]
