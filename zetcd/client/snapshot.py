"""Reassembles a snapshot from its parts. Shared by the synchronous and asyncio clients."""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Final
lazy import hashlib

from zetcd.errors import CorruptSnapshot, SnapshotUnavailable
from zetcd.messages.cluster import SnapshotReadRequest, SnapshotReadResponse

_DIGEST_BYTES: Final = 32


class UnconfirmedSnapshot(SnapshotUnavailable):
    """Raised before anything is written if no quorum confirms that the member has every acknowledged write."""

    def __init__(self, reason: str) -> None:
        super().__init__(
            f"the member could not confirm that it is up to date: {reason}; save from another member, or, if the "
            "cluster has lost its quorum, pass allow_unconfirmed=True"
        )
        self.number = SnapshotUnavailable.number
        self.reason = reason


def download_steps(
    write: Callable[[bytes], object],
) -> Generator[SnapshotReadRequest, SnapshotReadResponse, str]:
    """Download a snapshot by yielding requests and processing their responses. Return the snapshot's version.

    Raises:
        CorruptSnapshot: the snapshot was corrupted in transit.
    """
    digest = hashlib.sha256()
    offset = 0
    snapshot_id = 0
    tail = b""
    while True:
        part = yield SnapshotReadRequest(snapshot_id, offset)
        write(part.blob)
        tail += part.blob
        digest.update(tail[:-_DIGEST_BYTES])
        tail = tail[-_DIGEST_BYTES:]
        offset += len(part.blob)
        snapshot_id = part.id
        if offset >= part.total_bytes:
            break
    if digest.digest() != tail:
        raise CorruptSnapshot("the snapshot was corrupted in transit: its digest does not match")
    return part.version
