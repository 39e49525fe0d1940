"""Computes member and cluster ids exactly as etcd does. Performs no I/O.

In a statically configured cluster, the ids depend only on the peer URLs and the cluster token, so every member
independently computes the same ids.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable

from zetcd.common.scalars import NodeID


def member_id_of(
    peer_urls: Iterable[str], cluster_token: str, added_at: int | None = None
) -> NodeID:
    """Compute a member's id.

    Args:
        peer_urls: the member's advertised peer URLs, in any order.
        cluster_token: the value of ``initial-cluster-token``.
        added_at: the Unix time, in seconds, when the member was added to a running cluster, or None for an initial
            member.
    """
    text = "".join(sorted(peer_urls)) + cluster_token
    if added_at is not None:
        text += str(added_at)
    return _first_8_bytes(text.encode())


def cluster_id_of(member_ids: Iterable[NodeID]) -> int:
    """Compute the cluster id from the ids of the initial members."""
    return _first_8_bytes(b"".join(each.to_bytes(8, "big") for each in sorted(member_ids)))


def _first_8_bytes(content: bytes) -> int:
    # Use SHA-1 to match etcd. The hash is only used to derive ids, not for security.
    return int.from_bytes(hashlib.sha1(content, usedforsecurity=False).digest()[:8], "big")
