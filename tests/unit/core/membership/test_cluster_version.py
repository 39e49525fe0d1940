"""Tests for raising the cluster's version, and for turning a downgrade request into a proposal."""

from __future__ import annotations

import pytest

from zetcd.core.membership.cluster_version import after_request, due_upgrade, proposal_for
from zetcd.errors import InvalidDowngradeTargetVersion, NotCapable, WrongDowngradeVersionFormat
from zetcd.messages.cluster import (
    ClusterVersion,
    ClusterVersionRequest,
    DowngradeAction,
    DowngradeRequest,
    Member,
)
from zetcd.messages.node import MemberTable, MemberVersion

NONE, RAISED = ClusterVersion(), ClusterVersion(4, False, 7, 2)
LOWERED = ClusterVersion(3, True, 9, 2)
ENABLE = DowngradeRequest(DowngradeAction.ENABLE, "0.3")
CANCEL = DowngradeRequest(DowngradeAction.CANCEL)


@pytest.fixture
def new_formats(monkeypatch):
    """Behave like a release whose predecessor has other formats, as 0.4.0 did."""
    monkeypatch.setattr("zetcd.core.membership.cluster_version.PREVIOUS_FORMATS", ("0.3",))


def table(cluster: ClusterVersion, *versions: int) -> MemberTable:
    """Return a table of three members. A member without a version has never been started."""
    return MemberTable(
        tuple(Member(each, f"node{each}") for each in (1, 2, 3)),
        log_version=min(versions),
        versions=tuple(MemberVersion(id_, each, "") for id_, each in enumerate(versions, 1)),
        cluster_version=cluster,
    )


@pytest.mark.parametrize(
    ("given", "was_rolled_back", "is_due"),
    [
        (table(NONE, 4, 4, 4), False, True),
        (table(NONE, 4, 4, 3), False, False),
        (table(NONE, 4, 4), False, False),
        (table(RAISED, 4, 4, 4), False, False),
        (table(LOWERED, 4, 4, 4), False, False),
        (table(LOWERED, 4, 3, 4), True, False),
        (table(LOWERED, 4, 4, 4), True, True),
    ],
)
def test_the_version_rises_when_all_members_have_it(given, was_rolled_back, is_due) -> None:
    wanted = ClusterVersionRequest(4, after=given.cluster_version.index) if is_due else None
    assert due_upgrade(given, was_rolled_back=was_rolled_back) == wanted


def test_a_late_upgrade_does_not_cancel_a_downgrade_but_must_be_dropped() -> None:
    late = ClusterVersionRequest(4, after=0)
    assert after_request(LOWERED, late, 12, 3) == ClusterVersion(3, True, 12, 3)


@pytest.mark.parametrize(
    ("request_", "given", "proposal"),
    [
        (ENABLE, table(RAISED, 4, 4, 4), ClusterVersionRequest(3, True)),
        (ENABLE, table(NONE, 4, 4, 4), ClusterVersionRequest(3, True)),
        (ENABLE, table(RAISED, 4, 4, 3), ClusterVersionRequest(3, True)),
        (ENABLE, table(NONE, 4, 4, 3), None),
        (ENABLE, table(LOWERED, 4, 4, 4), None),
        (CANCEL, table(LOWERED, 4, 4, 4), ClusterVersionRequest(4)),
        (CANCEL, table(NONE, 4, 4, 3), None),
        (DowngradeRequest(DowngradeAction.VALIDATE, "0.3.1"), table(RAISED, 4, 4, 4), None),
        (DowngradeRequest(DowngradeAction.ENABLE, "0.12"), table(RAISED, 4, 4, 4), None),
    ],
)
@pytest.mark.usefixtures("new_formats")
def test_what_a_request_proposes(request_, given, proposal) -> None:
    assert proposal_for(request_, given) == proposal


def test_cancel_names_the_member_that_has_gone_back() -> None:
    with pytest.raises(NotCapable, match="upgrade node2 first;"):
        proposal_for(CANCEL, table(LOWERED, 4, 3, 4))


@pytest.mark.parametrize(
    ("version", "error"),
    [
        ("", WrongDowngradeVersionFormat),
        ("v0.3", WrongDowngradeVersionFormat),
        ("0.3", InvalidDowngradeTargetVersion),
        ("0.30", InvalidDowngradeTargetVersion),
        ("3.5", InvalidDowngradeTargetVersion),
    ],
)
def test_other_versions_are_no_target(version, error) -> None:
    with pytest.raises(error, match=r"the previous release"):
        proposal_for(DowngradeRequest(DowngradeAction.ENABLE, version), table(RAISED, 4, 4, 4))
