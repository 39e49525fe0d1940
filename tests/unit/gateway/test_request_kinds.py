"""Every request has its row, and every row what it needs elsewhere."""

from __future__ import annotations

from typing import get_args

import pytest

from zetcd.auth import checks
from zetcd.auth.rules import RULES
from zetcd.gateway.request_kinds import KINDS, Audited, Counted, Route, kinds_with
from zetcd.messages.client import UnaryRequest
from zetcd.messages.cluster import ClusterVersionRequest, DowngradeRequest
from zetcd.messages.limits import LimitSetRequest
from zetcd.messages.node import Proposal


def test_the_rows_are_the_requests_of_clients_and_what_gateways_propose_for_them():
    assert set(KINDS) == {
        *get_args(UnaryRequest),
        *LimitSetRequest.__subclasses__(),
        ClusterVersionRequest,
    }


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.__name__)
def test_a_request_has_a_permission_and_only_administrators_requests_are_free_for_them(kind):
    assert (RULES[kind] is checks.admin) == (KINDS[kind].counted is Counted.UNLESS_ADMIN)


def test_apply_can_decode_whatever_takes_the_log():
    # The gateway proposes a `ClusterVersionRequest` in its place.
    assert kinds_with(Route.LOG) - {DowngradeRequest} <= set(get_args(Proposal))


def test_no_change_is_audited_by_chance():
    assert not kinds_with(Route.LOG, Route.MEMBER_CHANGE) & kinds_with(Audited.READ)
