"""Tests for the evidence that a member of a new cluster waits to join a running one."""

from __future__ import annotations

import pytest

from zetcd.health.verdict.first_start import first_start_findings
from zetcd.messages.cluster import Member
from zetcd.messages.health import ClusterView, MemberReport


@pytest.mark.parametrize(("is_empty", "codes"), [(False, []), (True, ["member-not-founding"])])
def test_a_member_that_has_applied_nothing_is_blamed_only_if_its_log_is_empty(is_empty, codes):
    own = MemberReport(1, "m1", "0.13.0", applied=2, is_recovering=True)
    other = MemberReport(2, "m2", "0.13.0", is_recovering=True, has_empty_log=is_empty)
    view = ClusterView(7, own, (Member(1, "m1"), Member(2, "m2")), reports=(other,))
    assert [each.code for each in first_start_findings(view)] == codes
