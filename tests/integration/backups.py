"""Runs ``zetcd backup`` next to a member, and starts members on what it restores."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.integration.cluster import PATIENCE_SECONDS, Node
from tests.ports import free_ports
from zetcd.client import Client

Keys = dict[bytes, bytes]


def backup(*arguments: str | Path, code: int = 0) -> str:
    """Run ``zetcd backup`` and return its combined stdout and stderr."""
    command = [sys.executable, "-m", "zetcd", "backup", *map(str, arguments)]
    done = subprocess.run(
        command, capture_output=True, text=True, check=False, timeout=PATIENCE_SECONDS
    )
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


@contextmanager
def archiving(
    node: Node, archive: Path, *options: str, environment: Mapping[str, str] | None = None
) -> Iterator[None]:
    """Run ``zetcd backup run`` alongside a node. On exit, the command archives any remaining entries."""
    command = [sys.executable, "-m", "zetcd", "backup", "run", str(node.config_path)]
    with (node.directory / "archive.log").open("ab") as log:
        process = subprocess.Popen(
            [*command, "--to", archive.as_uri(), "--every", "1", *options],
            stdout=log,
            stderr=log,
            env={**os.environ, **(environment or {})},
        )
        try:
            yield
            assert process.poll() is None, (node.directory / "archive.log").read_text()
            process.send_signal(signal.SIGTERM)
            assert process.wait(PATIENCE_SECONDS) == 0
        finally:
            process.kill()
            process.wait()


def keys_of(client: Client) -> Keys:
    return {each.key: each.value for each in client.get(b"\0", range_end=b"\0").kvs}


@contextmanager
def restored(archive: Path, directory: Path, *target: str | int) -> Iterator[Client]:
    """Restore the archive to the given point, start a member on the result, and yield a client."""
    node = Node("restored", directory, free_ports(3))
    node.write_config()
    data = ("--data-dir", node.data_dir, "--name", node.name)
    backup("restore", "--from", archive, *data, *map(str, target))
    try:
        node.start_serving()
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            yield client
    finally:
        if node.is_running:
            node.kill()
