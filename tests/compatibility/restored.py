"""Records a member that was restored from a snapshot and then served writes and created checkpoints as leader.

When run as a script, this module creates the member and writes its data directory to standard output. `record.py` runs
it against a released version, so it must only use APIs that exist in that version.
"""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from tests.compatibility.directories import FixedCluster, pack, stop_all
from tests.integration.cluster import Cluster, Node, client_of, wait_until

#: The name of the member's directory in the tar archive.
NAME: Final = "restored"
SAVED: Final = {f"saved/{number}": f"{number}" for number in range(20)}
#: Enough data to trigger a checkpoint.
LATER: Final = {f"later/{number}": f"{number} " * 1_000 for number in range(250)}


def write(cluster: Cluster, keys: dict[str, str]) -> None:
    """Write the given keys and values to the cluster."""
    with client_of(cluster) as client:
        for key, value in keys.items():
            client.put(key.encode(), value.encode())


def save(directory: Path) -> Path:
    """Write the `SAVED` keys to a separate cluster, save a snapshot, and return its path."""
    file = directory / "saved.db"
    with Cluster(directory, 1) as cluster:
        write(cluster, SAVED)
        with client_of(cluster) as client, file.open("wb") as written:
            client.save_snapshot(written.write)
    return file


def restore(file: Path, node: Node) -> None:
    """Restore the snapshot ``file`` into the data directory of ``node`` as a single-member cluster."""
    program = Path(sys.executable).with_name("zetcdutl")
    command = [
        program,
        "snapshot",
        "restore",
        file,
        "--data-dir",
        node.data_dir,
        "--name",
        node.name,
    ]
    command += ["--initial-cluster", f"{node.name}={node.peer_url}"]
    command += ["--initial-advertise-peer-urls", node.peer_url]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def marked_index(node: Node) -> int:
    """Return the index of the latest checkpoint that is marked in the log of ``node``."""
    return int(node.actor("wal-0").facts["marked_index"])


def packed() -> bytes:
    """Restore a member, run it until it has created a checkpoint, stop it, and return its packed directory."""
    with tempfile.TemporaryDirectory() as scratch, tempfile.TemporaryDirectory() as kept:
        file = save(Path(scratch))
        directory = Path(kept) / NAME
        cluster = FixedCluster(directory, 1)
        restore(file, cluster.nodes[0])
        with cluster:
            write(cluster, LATER)
            wait_until(lambda: marked_index(cluster.nodes[0]) > 1, "a checkpoint of its own")
            stop_all(cluster)
        (directory / "contents.json").write_text(json.dumps({**SAVED, **LATER}))
        return pack(Path(kept))


if __name__ == "__main__":
    sys.stdout.buffer.write(packed())
