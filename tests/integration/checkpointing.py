"""Makes a member write checkpoints, and inspects or damages the files from which it restarts."""

from __future__ import annotations

import json
from pathlib import Path

from tests.integration.cluster import Node, wait_until
from tests.integration.stores import store_home
from tests.rig.damage import flip_bit
from zetcd.client import Client
from zetcd.core.checkpoint.checkpoint_format import CheckpointName
from zetcd.messages.kv import KeyValue
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_storage import LogOptions, LogStorage, open_log

FREQUENT = """
snapshot-count = 50
snapshot-catchup-entries = 10
max-request-bytes = 16384
[gateway]
batch-bytes-max = 4096
[wal]
segment-bytes = 90112
{wal}
[snapshot]
log-bytes-min = 0
"""
#: Two of these values fit in one store page. The size matters because a checkpoint is only created once the log is
#: large enough relative to the store.
VALUE = bytes(1900)


def frequent(wal: str = "") -> str:
    """Return the settings for frequent checkpoints, with optional extra lines for the ``[wal]`` section."""
    return FREQUENT.format(wal=wal)


def put_many(endpoint: str, count: int, prefix: bytes = b"k/") -> None:
    with Client(endpoint) as client:
        for number in range(count):
            client.put(prefix + b"%03d" % (number % 100), VALUE + b"%d" % number)


def content(node: Node) -> tuple[int, list[KeyValue]]:
    """Return the revision and the full contents of the node's local store."""
    with Client(node.endpoint) as client:
        response = client.get_prefix(b"", serializable=True)
        return response.header.revision, list(response.kvs)


def settled_content(node: Node) -> tuple[int, list[KeyValue]]:
    """Return `content` after a linearizable read, so that it includes every acknowledged write."""
    with Client(node.endpoint) as client:
        client.get(b"k")
    return content(node)


def fact(node: Node, actor: str, name: str) -> int:
    return int(node.actor(actor).facts.get(name, "0"))


def wait_checkpoints(node: Node, count: int = 1) -> None:
    """Wait until the snapshot actor has created ``count`` checkpoints and the latest is marked in the log."""

    def is_marked() -> bool:
        node.assert_running()
        made = fact(node, "snapshot-0", "checkpoints_made")
        newest = fact(node, "snapshot-0", "checkpoint_index")
        return made >= count and fact(node, "wal-0", "marked_index") == newest

    wait_until(is_marked, f"{node.name} has made {count} checkpoints")


def write_until_checkpoints(node: Node, count: int, endpoint: str = "") -> None:
    """Write until the log has grown enough for the snapshot actor to create ``count`` checkpoints."""

    def is_made() -> bool:
        put_many(endpoint or node.endpoint, 60)
        return fact(node, "snapshot-0", "checkpoints_made") >= count

    wait_until(is_made, f"{node.name} makes {count} checkpoints")
    wait_checkpoints(node, count)


def grow_until_released(node: Node, endpoint: str = "") -> None:
    """Write until log compaction discards the first entry, which can only happen after a checkpoint."""

    def is_released() -> bool:
        put_many(endpoint or node.endpoint, 150)
        return fact(node, "wal-0", "first_index") > 1

    wait_until(is_released, f"{node.name} releases a segment")
    wait_checkpoints(node)


def pretend_reboot(node: Node) -> None:
    """Corrupt the store and make it look as if it had been written before a reboot."""
    store = store_home(node.config)
    (store / "trust").write_text("00000000-0000-0000-0000-000000000000", encoding="ascii")
    tables = bytearray((store / "data.mdb").read_bytes())
    tables[8192:12288] = bytes(4096)
    (store / "data.mdb").write_bytes(tables)


def events(node: Node, name: str) -> list[dict[str, object]]:
    """Return the log lines for the given event."""
    lines = (json.loads(line) for line in node.log().splitlines() if line.startswith("{"))
    return [line for line in lines if line["event"] == name]


def last_opened(node: Node) -> dict[str, object]:
    """Return the "store opened" log line from the node's most recent start."""
    return events(node, "store opened")[-1]


def checkpoints(node: Node) -> tuple[CheckpointName, ...]:
    config = node.config
    return CheckpointFiles(OSFileSystem(), config.snapshot_dir(), config.cluster_id()).names()


def newest_checkpoint(node: Node) -> int:
    return max([0, *(name.index for name in checkpoints(node))])


def open_wal(node: Node) -> LogStorage:
    """Open a stopped node's write-ahead log with the same options that the node uses."""
    config = node.config
    options = LogOptions(
        cluster_id=config.cluster_id(),
        member_id=config.member_id(),
        segment_bytes=config.wal.segment_bytes,
    )
    return open_log(OSFileSystem(), config.wal_dir, options)


def damage_checkpoint(node: Node, name: CheckpointName) -> None:
    path = Path(node.config.snapshot_dir()) / str(name)
    flip_bit(path, path.stat().st_size // 2)
