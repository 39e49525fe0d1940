"""Restores and inspects snapshot files in etcd's format."""

from __future__ import annotations

import subprocess
import sys
from functools import partial
from pathlib import Path

from tests.integration.cluster import PATIENCE_SECONDS, Node
from zetcd.core.etcd_snapshot.bolt import BoltReader


def output_of(*command: str | Path) -> str:
    done = subprocess.run(
        [str(each) for each in command],
        capture_output=True,
        text=True,
        check=False,
        timeout=PATIENCE_SECONDS,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def zetcdutl(*arguments: str | Path) -> str:
    return output_of(sys.executable, "-m", "zetcd.commands.zetcdutl.main", *arguments)


def make_member(node: Node, *source: str | Path, program: Path | None = None) -> None:
    """Create the data directory for a new single-member cluster from ``source``, by default with zetcdutl."""
    (partial(output_of, program) if program else zetcdutl)(
        *source, "--data-dir", node.data_dir, "--name", node.name,
        "--initial-cluster", f"{node.name}={node.peer_url}",
        "--initial-advertise-peer-urls", node.peer_url,
    )  # fmt: skip


def auth_buckets(file: Path) -> dict[bytes, list[tuple[bytes, bytes]]]:
    """Return the snapshot's buckets for users, roles and authentication status."""
    content = file.read_bytes()
    reader = BoltReader(lambda size, offset: content[offset : offset + size], len(content))
    return {name: list(reader.bucket(name)) for name in (b"auth", b"authRoles", b"authUsers")}
