"""Tests that a downgrade is ready only when every member reports readiness for the same log entry."""

from __future__ import annotations

import pytest

from zetcd.health.verdict.downgrade import downgrade_findings
from zetcd.health.verdict.roster import roster_of
from zetcd.messages.cluster import Member
from zetcd.messages.health import ClusterView, DowngradeProgress, MemberReport

READY = DowngradeProgress(9, "")


@pytest.mark.parametrize(
    ("other", "text"),
    [
        (MemberReport(2, "b", "0.4.0", downgrade=READY), "are ready"),
        (MemberReport(2, "b", "0.3.1"), "are ready"),
        (None, "b is not responding"),
        (MemberReport(2, "b", "0.4.0"), "b has not started preparing"),
        (
            MemberReport(2, "b", "0.4.0", downgrade=DowngradeProgress(5, "")),
            "b has not started preparing",
        ),
        (
            MemberReport(2, "b", "0.4.0", downgrade=DowngradeProgress(9, "it")),
            "b is waiting for it",
        ),
    ],
)
def test_the_finding_says_what_is_missing(other: MemberReport | None, text: str) -> None:
    own = MemberReport(1, "a", "0.4.0", downgrade=READY)
    view = ClusterView(7, own, (Member(1, "a"), Member(2, "b")), (other,) if other else ())
    (finding,) = downgrade_findings(roster_of(view))
    assert text in finding.text
    assert (finding.code == "downgrade-ready") == (text == "are ready")
    has_gone_back = other is not None and other.version == "0.3.1"
    (step,) = finding.steps
    assert step.command == ("" if has_gone_back else "zetcdctl downgrade cancel")
    assert ("upgrade b again" in step.text) == has_gone_back
