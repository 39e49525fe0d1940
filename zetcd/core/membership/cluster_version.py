"""Decides which release's data formats a cluster writes. This module performs no I/O.

    no version ── all members run this release ──► this release's ── downgrade enable ──► the previous release's
                                                        ▲                                          │
                                                        └── cancel, or all are upgraded again ─────┘

Each version change is a log entry that older releases cannot execute. A cluster is therefore not ready for a downgrade
until every member has discarded its log up to and including that entry (`zetcd.actors.downgrade`). If two releases have
identical formats, this module treats them as the same version.
"""

from __future__ import annotations

import re
from typing import Final

from zetcd.common.scalars import Index, Term
from zetcd.common.version import (
    LOG_VERSION,
    LOG_VERSION_PREVIOUS,
    PREVIOUS_FORMATS,
    SAME_FORMATS,
)
from zetcd.core.membership.versions import older_than
from zetcd.errors import (
    InvalidDowngradeTargetVersion,
    NotCapable,
    Unhealthy,
    WrongDowngradeVersionFormat,
)
from zetcd.messages.cluster import (
    ClusterVersion,
    ClusterVersionRequest,
    DowngradeAction,
    DowngradeRequest,
)
from zetcd.messages.node import MemberTable

#: Matches a version in the format that etcd accepts, with an optional patch number.
_VERSION: Final = re.compile(r"(\d+\.\d+)(\.\d+)?", re.ASCII)


def after_request(
    current: ClusterVersion, request: ClusterVersionRequest, index: Index, term: Term
) -> ClusterVersion:
    """Return the cluster version that results from applying a version request.

    If the request is outdated, only the index and term are updated. They determine how much of the log must be
    discarded before a downgrade.
    """
    wanted = request if request.after is None or request.after == current.index else current
    return ClusterVersion(wanted.log_version, wanted.is_downgrade, index, term)


def due_upgrade(table: MemberTable, *, was_rolled_back: bool) -> ClusterVersionRequest | None:
    """Return a request to upgrade the cluster version to this release, or None if no upgrade is due.

    A downgrade remains in effect until a member has run the previous release (``was_rolled_back``).
    """
    current = table.cluster_version
    is_known = len(table.versions) == len(table.members)
    if current.log_version >= LOG_VERSION or table.log_version < LOG_VERSION or not is_known:
        return None
    if current.is_downgrade and not was_rolled_back:
        return None
    return ClusterVersionRequest(LOG_VERSION, after=current.index)


def proposal_for(request: DowngradeRequest, table: MemberTable) -> ClusterVersionRequest | None:
    """Return the proposal for a client's downgrade request, or None if no change is needed.

    Raises:
        ZetcdError: the version is not a valid downgrade target, or the request cannot currently be fulfilled.
    """
    if request.action is not DowngradeAction.CANCEL and not _needs_preparation(request.version):
        return None
    if request.action is DowngradeAction.VALIDATE:
        return None
    if not table.versions:
        raise Unhealthy(
            "this member does not yet know which versions the other members are running; try another member"
        )
    current, earlier = table.cluster_version, older_than(LOG_VERSION, table.versions)
    if request.action is DowngradeAction.ENABLE:
        is_upgrading = bool(earlier) and current.log_version < LOG_VERSION
        if current.is_downgrade or is_upgrading:
            return None
        return ClusterVersionRequest(LOG_VERSION_PREVIOUS, is_downgrade=True)
    if earlier and current.is_downgrade:
        names = ", ".join(each.name for each in table.members if each.id in earlier)
        raise NotCapable(f"upgrade {names} first; doing so will cancel the downgrade")
    return None if earlier or not current.log_version else ClusterVersionRequest(LOG_VERSION)


def _needs_preparation(version: str) -> bool:
    """Return whether release ``version`` uses older data formats than the current release.

    Raises:
        ZetcdError: the version is not a valid downgrade target.
    """
    targets = (*PREVIOUS_FORMATS, *SAME_FORMATS)
    allowed = f"{targets[-1]}, the previous release"
    found = _VERSION.fullmatch(version)
    if found is None:
        raise WrongDowngradeVersionFormat(f"version must be {allowed}, got {version[:32]!r}")
    if found[1] not in targets:
        raise InvalidDowngradeTargetVersion(
            f"version must be {allowed}, got {version[:32]}; to roll back to an older release, restore a snapshot"
        )
    return found[1] in PREVIOUS_FORMATS
