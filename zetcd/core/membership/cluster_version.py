"""Decides which release's data formats a cluster writes. This module performs no I/O.

The version rises by a log entry once all members run a release with newer formats. Releases up to 0.12.0 could also
lower it for a rollback, so a stored log can contain such a *downgrade*. The version then rises again in the same way.
"""

from __future__ import annotations

import re
from typing import Final

from zetcd.common.scalars import Index, Term
from zetcd.common.version import LOG_VERSION, PREVIOUS_RELEASE
from zetcd.errors import InvalidDowngradeTargetVersion, WrongDowngradeVersionFormat
from zetcd.messages.cluster import ClusterVersion, ClusterVersionRequest
from zetcd.messages.node import MemberTable

#: Matches a version in the format that etcd accepts, with an optional patch number.
_VERSION: Final = re.compile(r"(\d+\.\d+)(\.\d+)?", re.ASCII)


def after_request(
    current: ClusterVersion, request: ClusterVersionRequest, index: Index, term: Term
) -> ClusterVersion:
    """Return the cluster version that results from applying a version request.

    If the request is outdated, only the index and term are updated.
    """
    wanted = request if request.after is None or request.after == current.index else current
    return ClusterVersion(wanted.log_version, wanted.is_downgrade, index, term)


def due_upgrade(table: MemberTable) -> ClusterVersionRequest | None:
    """Return a request to upgrade the cluster version to this release, or None if no upgrade is due."""
    current = table.cluster_version
    is_known = len(table.versions) == len(table.members)
    if current.log_version >= LOG_VERSION or table.log_version < LOG_VERSION or not is_known:
        return None
    return ClusterVersionRequest(LOG_VERSION, after=current.index)


def check_rollback_target(version: str) -> None:
    """Check that ``version`` is the previous release. A rollback to it needs no preparation.

    Raises:
        ZetcdError: the version is malformed, or names another release.
    """
    allowed = f"{PREVIOUS_RELEASE}, the previous release"
    found = _VERSION.fullmatch(version)
    if found is None:
        raise WrongDowngradeVersionFormat(f"version must be {allowed}, got {version[:32]!r}")
    if found[1] != PREVIOUS_RELEASE:
        raise InvalidDowngradeTargetVersion(
            f"version must be {allowed}, got {version[:32]}; to roll back to an older release, restore a snapshot"
        )
