"""Stores the cluster version."""

from __future__ import annotations

from zetcd.common.scalars import Index, Term
from zetcd.core.apply import tables
from zetcd.core.membership.cluster_version import after_request
from zetcd.core.mvcc.backend import ReadTransaction, WriteTransaction
from zetcd.messages.cluster import ClusterVersion, ClusterVersionRequest


class StoredVersion:
    """The cluster version as recorded in a member's store."""

    def __init__(self, transaction: ReadTransaction) -> None:
        """Load the cluster version from a store."""
        self.current: ClusterVersion = tables.load_cluster_version(transaction)

    def execute(
        self,
        transaction: WriteTransaction,
        request: ClusterVersionRequest,
        index: Index,
        term: Term,
    ) -> None:
        """Apply the cluster version request from the log entry at ``index``."""
        self.current = after_request(self.current, request, index, term)
        self.save(transaction, index)
        tables.mark_schema(transaction)

    def record_entry(self, log_version: int, index: Index, term: Term) -> bool:
        """Move a downgrade's index to an entry that its target could not read, and return whether it moved.

        Later requests in a stored log name that index, so a replay must arrive at the same one.
        """
        current = self.current
        if not current.is_downgrade or log_version <= current.log_version:
            return False
        self.current = ClusterVersion(current.log_version, current.is_downgrade, index, term)
        return True

    def save(self, transaction: WriteTransaction, applied: Index) -> None:
        """Save the cluster version to the store."""
        tables.save_cluster_version(transaction, self.current, applied)
