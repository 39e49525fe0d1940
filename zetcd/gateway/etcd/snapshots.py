"""Implements Maintenance.Snapshot. As in etcd, the snapshot file is streamed as a series of blobs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, cast

from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.recipes import Emit, RecipeContext, Steps
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.messages.cluster import SnapshotReadRequest, SnapshotReadResponse

#: The size of one blob, as in etcd.
BLOB_BYTES: Final = 32 * 1024
#: The size of the trailing SHA-256 digest, which is sent as a separate blob.
_DIGEST_BYTES: Final = 32


def snapshot(
    _request: pb.SnapshotRequest, _responses: ResponseEncoder, _context: RecipeContext
) -> Steps:
    """Stream the database as a series of blobs, followed by its SHA-256 digest."""
    offset, snapshot_id = 0, 0
    while True:
        part = cast(SnapshotReadResponse, (yield SnapshotReadRequest(snapshot_id, offset)))
        for blob, remaining in _blobs(part, offset):
            message = pb.SnapshotResponse(
                remaining_bytes=remaining,
                blob=blob,
                version=part.version,
            )
            yield Emit(message.SerializeToString())
        offset += len(part.blob)
        snapshot_id = part.id
        if offset >= part.total_bytes:
            return None


def _blobs(part: SnapshotReadResponse, offset: int) -> Iterator[tuple[bytes, int]]:
    """Split the snapshot part at ``offset`` into blobs, and yield each with the number of bytes remaining."""
    data_bytes = part.total_bytes - _DIGEST_BYTES
    data_end = min(len(part.blob), data_bytes - offset)
    for start in range(0, data_end, BLOB_BYTES):
        blob = part.blob[start : min(start + BLOB_BYTES, data_end)]
        yield blob, data_bytes - offset - start - len(blob)
    digest = part.blob[max(data_end, 0) :]
    if digest:
        yield digest, 0
