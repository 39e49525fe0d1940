"""Serves snapshots on an ephemeral port for members running 0.1.0, which cannot use the peer port.

The port stays open only until the cluster version is set, because 0.1.0 members are rejected after that. Remove this
module when rolling upgrades from 0.1.0 are no longer supported.
"""

from __future__ import annotations

from zetcd.messages.node import MemberTable
from zetcd.runtime.peers.snapshot_socket import ZmqSnapshotListener


def follow_version(listener: ZmqSnapshotListener, url: str, table: MemberTable) -> bool:
    """Open or close the port based on the cluster version in ``table``, and return whether anything changed."""
    is_needed = not table.cluster_version.log_version
    if is_needed == bool(listener.urls):
        return False
    listener.listen((url,) if is_needed else ())
    return True
