"""Stores the cluster version and detects rollbacks to the previous release after a downgrade."""

from __future__ import annotations

from zetcd.common.scalars import Index, Term
from zetcd.core.apply import tables
from zetcd.core.membership.cluster_version import after_request
from zetcd.core.mvcc.backend import ReadTransaction, WriteTransaction
from zetcd.messages.cluster import ClusterVersion, ClusterVersionRequest


class StoredVersion:
    """The cluster version as recorded in a member's store."""

    def __init__(self, transaction: ReadTransaction, applied: Index) -> None:
        """Load the cluster version from a store whose last applied index is ``applied``."""
        version, followed = tables.load_cluster_version(transaction)
        self.current: ClusterVersion = version
        #: Whether any member has run the previous release since the downgrade. This value can differ between members.
        self.was_rolled_back: bool = version.is_downgrade and followed != applied

    def execute(
        self,
        transaction: WriteTransaction,
        request: ClusterVersionRequest,
        index: Index,
        term: Term,
    ) -> None:
        """Apply the cluster version request from the log entry at ``index``."""
        if request.after is None or request.after == self.current.index:
            self.was_rolled_back = False
        self.current = after_request(self.current, request, index, term)
        self.save(transaction, index)
        tables.mark_schema(transaction)

    def record_entry(self, log_version: int, index: Index, term: Term) -> bool:
        """During a downgrade, record an entry if the target release cannot read it.

        Return whether the entry was recorded. If so, it must be dropped from the log before the downgrade can finish.
        """
        current = self.current
        if not current.is_downgrade or log_version <= current.log_version:
            return False
        self.current = ClusterVersion(current.log_version, current.is_downgrade, index, term)
        return True

    def record_published(self, log_version: int) -> None:
        """Detect and record a rollback, based on the log version that a member published at startup."""
        if self.current.is_downgrade and log_version <= self.current.log_version:
            self.was_rolled_back = True

    def save(self, transaction: WriteTransaction, applied: Index) -> None:
        """Save the cluster version to the store.

        During a downgrade, this release saves the applied index along with the version in every transaction. The
        previous release does not, so a stale index indicates that the previous release has run.
        """
        tables.save_cluster_version(
            transaction, self.current, 0 if self.was_rolled_back else applied
        )
