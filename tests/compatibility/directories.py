"""Creates the recorded data directories for the compatibility tests, and reads their contents back.

When run as a script, this module creates the directories and writes them to standard output as a tar archive.
`record.py` runs it against a released version, so it must only use APIs that exist in that version.
"""

from __future__ import annotations

import hashlib
import io
import json
import lzma
import sys
import tarfile
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from tests.integration.cluster import Cluster, Node, client_of, wait_until
from zetcd.client import Client, delete, put, version
from zetcd.messages.kv import KeyValue

#: Use small segments and frequent checkpoints, so that a small amount of data produces several of each.
SETTINGS: Final = """
max-request-bytes = 131072
snapshot-count = 100
snapshot-catchup-entries = 20
[wal]
segment-bytes = 262144
batch-bytes-max = 262144
[gateway]
batch-bytes-max = 65536
[raft]
append-bytes-max = 65536
[apply]
lease-checkpoint-interval = "200ms"
[snapshot]
checkpoints-kept = 1
log-bytes-min = 0
"""
#: The key sizes to test, in bytes. LMDB's maximum key size is 511.
KEY_SIZES: Final = (1, 2, 100, 500, 510, 511, 512, 600, 5_000, 60_000)
VALUE_SIZES: Final = (0, 1, 1_000, 4_000, 4_096, 20_000, 100_000)
LEASE_SECONDS: Final = 1_000_000
#: Values longer than this are compared by their digest.
_SHOWN_BYTES_MAX: Final = 40
_HISTORY_SECONDS: Final = 20.0


class FixedNode(Node):
    """A member with a fixed peer URL, which is required because the member id is derived from it."""

    @property
    def peer_url(self) -> str:
        return f"tcp://127.44.17.{int(self.name.removeprefix('node')) + 1}:2380"


class FixedCluster(Cluster):
    """A cluster whose members have fixed peer URLs, so that their data directories can be reused.

    The addresses cannot conflict, because no other test uses them and the tests in this directory run sequentially.
    """

    node_type = FixedNode

    def __init__(self, directory: Path, size: int, settings: str = SETTINGS) -> None:
        super().__init__(directory, size, settings)


# --- writing the test data --------------------------------------------------------------------------


def write_sizes(client: Client) -> None:
    """Write keys and values in a range of sizes."""
    for size in KEY_SIZES:
        client.put(_repeated("key", size), b"%d" % size)
    for size in VALUE_SIZES:
        client.put(b"value/%d" % size, _repeated("value", size))


def write_changes(client: Client, first_lease: int) -> None:
    """Write every type of log entry, as well as key history that is then partially compacted."""
    _write_history(client)
    client.compact(client.get(b"history/0").header.revision - 20)
    for lease in range(first_lease, first_lease + 3):
        client.lease_grant(LEASE_SECONDS, lease_id=lease)
        client.put(b"leased/%d" % lease, b"x", lease=lease)
    client.lease_revoke(first_lease)
    client.lease_grant(LEASE_SECONDS, lease_id=first_lease + 3)
    _write_history(client)
    learner = client.member_add(["tcp://127.44.17.9:2380"], is_learner=True).member.id
    client.member_remove(learner)
    client.delete_prefix(b"history/1")
    client.txn().when(version(b"last") == 0).then(put(b"last", b"1"), delete(b"history/2")).commit()


def _write_history(client: Client) -> None:
    for number in range(24):
        client.put(b"history/%d" % (number % 12), b"%d" % number)


def _repeated(word: str, size: int) -> bytes:
    return (f"{word} of {size} bytes " * (size // 10 + 1)).encode()[:size]


# --- reading the contents ---------------------------------------------------------------------------


def contents_of(client: Client) -> dict[str, object]:
    """Return all persistent, client-visible state in a JSON-compatible form."""
    revision = client.get(b"last").header.revision
    compacted = _compact_revision(client)
    at_compaction = client.get_prefix(b"", revision=compacted)
    changes: list[list[object]] = []
    with client.watch_prefix(b"", start_revision=compacted + 1) as watch:
        while not changes or changes[-1][2] != revision:
            response = watch.next(timeout=_HISTORY_SECONDS)
            assert response is not None, "the history ends too early"
            changes += [[int(event.type), *_shown(event.kv)] for event in response.events]
    leases = {each: client.time_to_live(each, keys=True) for each in client.leases().leases}
    return {
        "revision": revision,
        "compacted": compacted,
        "hashes": {str(each): client.hash_kv(each).hash for each in (compacted + 7, revision)},
        "at compaction": [_shown(each) for each in at_compaction.kvs],
        "changes": changes,
        "now": [_shown(each) for each in client.get_prefix(b"").kvs],
        "leases": {
            str(each): [found.granted_ttl, [key.decode() for key in found.keys]]
            for each, found in leases.items()
        },
        "members": [
            [each.id, each.name, list(each.peer_urls), each.is_learner]
            for each in client.member_list().members
        ],
    }


def _compact_revision(client: Client) -> int:
    return client.hash_kv().compact_revision


def _shown(kv: KeyValue) -> list[object]:
    numbers = [kv.mod_revision, kv.create_revision, kv.version, kv.lease]
    return [_text(kv.key), *numbers, _text(kv.value)]


def _text(content: bytes) -> str:
    if len(content) <= _SHOWN_BYTES_MAX:
        return content.decode()
    return f"{len(content)} bytes, SHA-256 {hashlib.sha256(content).hexdigest()}"


# --- recording --------------------------------------------------------------------------------------


def make(directory: Path, size: int, end: Callable[[Cluster], None]) -> None:
    """Run a cluster in ``directory``, write the test data, record its contents, and stop it with ``end``."""
    with FixedCluster(directory, size) as cluster:
        with client_of(cluster) as client:
            write_sizes(client)
            write_changes(client, 7_000)
            wait_until(lambda: has_grown(client, cluster), "logs that begin behind a checkpoint")
            write_changes(client, 8_000)
            found = contents_of(client)
        end(cluster)
    (directory / "contents.json").write_text(json.dumps(found))


def has_grown(client: Client, cluster: Cluster) -> bool:
    """Write more data, and return whether every member has released its first log segment after a checkpoint."""
    client.put(b"filler", _repeated("filler", 30_000))
    return not any(any(node.data_dir.glob("wal/00000000-*.wal")) for node in cluster.nodes)


def stop_all(cluster: Cluster) -> None:
    """Stop every member cleanly, including the last one, which no longer has a quorum."""
    for node in cluster.nodes:
        assert node.stop() == 0


def pack(directory: Path) -> bytes:
    """Return a compressed tar archive of the data directories in ``directory`` and their expected contents."""
    packed = io.BytesIO()
    filters = [{"id": lzma.FILTER_LZMA2, "preset": 9 | lzma.PRESET_EXTREME}]
    with (
        lzma.open(packed, "wb", filters=filters) as compressed,
        tarfile.open(fileobj=compressed, mode="w") as archive,
    ):
        for path in sorted(directory.rglob("*")):
            if _is_kept(path.relative_to(directory)) and not path.is_socket():
                archive.add(path, path.relative_to(directory), recursive=False, filter=_plain)
    return packed.getvalue()


def unpack(archive: Path, name: str, directory: Path) -> dict[str, Any]:
    """Extract the recorded cluster ``name`` into ``directory``, and return its contents at shutdown."""
    with tarfile.open(archive) as packed:
        # Preserve file modes, because a data directory must be accessible only to its owner.
        packed.extraction_filter = getattr(tarfile, "fully_trusted_filter", None)
        wanted = [each for each in packed.getmembers() if each.name.startswith(f"{name}/")]
        packed.extractall(directory, wanted)
    found: dict[str, Any] = json.loads((directory / name / "contents.json").read_text())
    return found


def _is_kept(path: Path) -> bool:
    """Return whether to archive a path. Killed members' stores are skipped, as they are invalid after a reboot."""
    is_useless = path.match("*-killed/*/data/db/*.mdb")
    return path.name == "contents.json" or ("data" in path.parts and not is_useless)


def _plain(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    entry.mtime = 0
    return entry


def packed() -> bytes:
    """Run single-member and three-member clusters, and return their data directories as archived by `pack`."""
    with tempfile.TemporaryDirectory() as scratch:
        directory = Path(scratch)
        for size, name in ((1, "one"), (3, "three")):
            make(directory / f"{name}-stopped", size, stop_all)
            make(directory / f"{name}-killed", size, Cluster.kill_all)
        return pack(directory)


if __name__ == "__main__":
    sys.stdout.buffer.write(packed())
