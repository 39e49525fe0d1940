"""Tests for raising the cluster's version, and for the target of a rollback."""

from __future__ import annotations

import pytest

from tests.compatibility.record import PREVIOUS_RELEASE
from zetcd.core.membership.cluster_version import after_request, check_rollback_target, due_upgrade
from zetcd.errors import InvalidDowngradeTargetVersion, WrongDowngradeVersionFormat
from zetcd.messages.cluster import (
    ClusterVersion,
    ClusterVersionRequest,
    Member,
)
from zetcd.messages.node import MemberTable, MemberVersion

NONE, RAISED = ClusterVersion(), ClusterVersion(4, False, 7, 2)
LOWERED = ClusterVersion(3, True, 9, 2)


def table(cluster: ClusterVersion, *versions: int) -> MemberTable:
    """Return a table of three members. A member without a version has never been started."""
    return MemberTable(
        tuple(Member(each, f"node{each}") for each in (1, 2, 3)),
        log_version=min(versions),
        versions=tuple(MemberVersion(id_, each, "") for id_, each in enumerate(versions, 1)),
        cluster_version=cluster,
    )


@pytest.mark.parametrize(
    ("given", "is_due"),
    [
        (table(NONE, 4, 4, 4), True),
        (table(NONE, 4, 4, 3), False),
        (table(NONE, 4, 4), False),
        (table(RAISED, 4, 4, 4), False),
        (table(LOWERED, 4, 3, 4), False),
        (table(LOWERED, 4, 4, 4), True),
    ],
)
def test_the_version_rises_when_all_members_have_it(given, is_due) -> None:
    wanted = ClusterVersionRequest(4, after=given.cluster_version.index) if is_due else None
    assert due_upgrade(given) == wanted


def test_a_late_upgrade_in_a_stored_log_only_moves_the_index() -> None:
    late = ClusterVersionRequest(4, after=0)
    assert after_request(LOWERED, late, 12, 3) == ClusterVersion(3, True, 12, 3)


@pytest.mark.parametrize(
    ("version", "error"),
    [
        ("", WrongDowngradeVersionFormat),
        ("v0.3", WrongDowngradeVersionFormat),
        ("0.3", InvalidDowngradeTargetVersion),
        ("0.12", InvalidDowngradeTargetVersion),
        ("0.13.0", InvalidDowngradeTargetVersion),
        ("0.30", InvalidDowngradeTargetVersion),
        ("3.5", InvalidDowngradeTargetVersion),
    ],
)
def test_only_the_previous_release_is_a_target(version, error) -> None:
    check_rollback_target(PREVIOUS_RELEASE)
    with pytest.raises(error, match=r"the previous release"):
        check_rollback_target(version)
