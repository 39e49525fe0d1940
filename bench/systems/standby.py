"""Sets up a standby in front of an etcd cluster, as it would be just before a cutover.

The standby is seeded from a snapshot, forwards client requests to etcd, and runs its replicators.
"""

from __future__ import annotations

import contextlib
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from bench.guard import Directory
from bench.peers.build import build_program
from bench.systems.cluster import Cluster, ClusterFailed
from bench.systems.member import Member, MemberPlan
from bench.systems.zetcd import ZetcdCluster, zetcd_cluster
from zetcd.config import load_config

_PATIENCE_SECONDS: Final = 300.0


def _run(*command: object) -> None:
    done = subprocess.run(
        [str(each) for each in command],
        capture_output=True,
        text=True,
        timeout=_PATIENCE_SECONDS,
        check=False,
    )
    if done.returncode:
        raise ClusterFailed(done.stderr[-2000:])


class Standby:
    """A zetcd standby (`cluster`) that listens on the client endpoints advertised by its etcd source."""

    def __init__(self, etcd: Cluster, directory: Directory, base_port: int) -> None:
        """Write the configuration files without starting any processes."""
        self.etcd = etcd
        self.cluster: ZetcdCluster = zetcd_cluster(directory, base_port)
        self._files = [
            directory.path / each.plan.name / "config.toml" for each in self.cluster.members
        ]
        for file, endpoint in zip(self._files, etcd.endpoints, strict=True):
            text = file.read_text()
            file.write_text(f'{text}\n[standby]\npass-to = "{endpoint}"\n')

    def seed(self) -> None:
        """Take a snapshot of the etcd cluster and restore it on every standby member."""
        snapshot = self.cluster.directory.path / "etcd.db"
        save = ("--endpoints", self.etcd.endpoints[0], "snapshot", "save", snapshot)
        _run(build_program("etcdctl"), *save)
        for config in (load_config(each) for each in self._files):
            _run(
                *(
                    sys.executable,
                    "-m",
                    "zetcd.commands.zetcdutl.main",
                    "snapshot",
                    "restore",
                    snapshot,
                    "--standby",
                ),
                *("--name", config.name, "--data-dir", config.data_dir),
                *("--initial-cluster", config.initial_cluster),
                *("--initial-advertise-peer-urls", config.listen_peer_urls[0]),
            )

    def _command(self, name: str, file: Path) -> tuple[str, ...]:
        urls = ",".join(f"http://{each}" for each in self.cluster.endpoints)
        return (sys.executable, "-m", "zetcd", "standby", name, str(file), "--from", urls)

    @contextlib.contextmanager
    def replicators(self) -> Iterator[None]:
        """Run a replicator alongside each member."""
        with contextlib.ExitStack() as stack:
            for file in self._files:
                plan = MemberPlan(f"{file.parent.name}-replicator", self._command("run", file), "")
                replicator = Member(plan, self.cluster.directory)
                stack.callback(replicator.stop)
                replicator.start()
            yield

    def wait_ready(self) -> None:
        """Wait until the standby is ready for a cutover."""
        try:
            self.cluster.wait(
                lambda: not self.cut_over("--check").returncode,
                "ready for a cutover",
                _PATIENCE_SECONDS,
            )
        except ClusterFailed as error:
            error.add_note(self.cut_over("--check").stdout)
            raise

    def cut_over(self, *flags: str) -> subprocess.CompletedProcess[str]:
        """Run ``zetcd standby cutover`` once."""
        return subprocess.run(
            [*self._command("cutover", self._files[0]), *flags],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=_PATIENCE_SECONDS,
            check=False,
        )
