"""Tests that every on-disk format is versioned, and that members reject and report unknown versions."""

from __future__ import annotations

import struct
from collections.abc import Callable
from pathlib import Path

import google_crc32c
import lmdb
import msgspec
import pytest

from tests.compatibility.directories import FixedCluster, unpack
from tests.compatibility.record import recorded
from tests.integration.cluster import Node
from zetcd.core.apply.tables import SCHEMA_VERSION, Identity
from zetcd.core.checkpoint import checkpoint_format
from zetcd.core.wal import segment
from zetcd.errors import ExitCode

pytestmark = pytest.mark.integration


def with_version(header: bytes, offset: int, version: int) -> bytes:
    """Return a copy of a header with ``version`` written at ``offset`` and the trailing checksum updated."""
    changed = header[:offset] + struct.pack(">I", version) + header[offset + 4 : -4]
    return changed + struct.pack(">I", google_crc32c.value(changed))


def change_log(node: Node) -> str:
    """Give the first log segment an unknown version. The version is at offset 8 of the 88-byte header."""
    path = min((node.data_dir / "wal").glob("*.wal"))
    content = path.read_bytes()
    path.write_bytes(with_version(content[:88], 8, segment.FORMAT_VERSIONS[-1] + 1) + content[88:])
    return f"log format version {segment.FORMAT_VERSIONS[-1] + 1} is not supported"


def change_checkpoint(node: Node) -> str:
    """Give the only checkpoint an unknown version, and invalidate the store so that the checkpoint is needed.

    The version is at offset 8 of the checkpoint's trailer.
    """
    (path,) = (node.data_dir / "member/snap").glob("*.checkpoint")
    content = path.read_bytes()
    later = with_version(content[-64:], 8, checkpoint_format.FORMAT_VERSION + 1)
    path.write_bytes(content[:-64] + later)
    (node.data_dir / "db/trust").unlink()
    return f"checkpoint format version {checkpoint_format.FORMAT_VERSION + 1} is not supported"


def change_store(node: Node) -> str:
    """Write an unknown schema version to the identity record in the store's metadata table."""
    store = str(node.data_dir / "db")
    with lmdb.open(store, max_dbs=8, map_size=1 << 30) as environment:
        with environment.begin(write=True) as transaction:
            table = environment.open_db(b"meta", transaction, create=False)
            identity = msgspec.msgpack.decode(
                transaction.get(b"identity", b"", db=table), type=Identity
            )
            changed = msgspec.structs.replace(identity, schema_version=SCHEMA_VERSION + 1)
            transaction.put(b"identity", msgspec.msgpack.encode(changed), db=table)
        environment.sync(True)
    return f"store has schema version {SCHEMA_VERSION + 1}"


@pytest.mark.parametrize("change", [change_log, change_checkpoint, change_store])
def test_a_later_version_is_refused_by_name(change: Callable[[Node], str], tmp_path: Path) -> None:
    unpack(recorded("0.1.0", "directories"), "one-stopped", tmp_path)
    (node,) = FixedCluster(tmp_path / "one-stopped", 1).nodes
    expected = change(node)
    code, told = node.run_refused()
    assert code not in (ExitCode.OK, ExitCode.GIVE_UP), told
    assert expected in told
