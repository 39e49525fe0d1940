"""Tests that every request type is listed in the call table and supported by the code that uses it."""

from __future__ import annotations

from typing import get_args

import pytest

from zetcd.api.calls import CALLS, COMPOSED, AuditPolicy, RateLimitScope, Route, kinds_with
from zetcd.core.auth import checks
from zetcd.core.auth.rules import RULES
from zetcd.gateway.etcd.local_answers import LOCAL_HANDLERS
from zetcd.gateway.etcd.methods import etcd_methods
from zetcd.messages.base import SECRET_FIELDS
from zetcd.messages.client import UnaryRequest, UnaryResponse
from zetcd.messages.cluster import ClusterVersionRequest, DowngradeRequest
from zetcd.messages.limits import LimitSetRequest
from zetcd.messages.node import Proposal
from zetcd.messages.standby import (
    ClusterRoleRequest,
    GrantedTTLsRequest,
    SwitchRequest,
    UsersRequest,
)


def test_the_rows_are_the_requests_of_clients_and_what_gateways_propose_for_them():
    assert set(CALLS) == {
        *get_args(UnaryRequest),
        *LimitSetRequest.__subclasses__(),
        ClusterVersionRequest,
        SwitchRequest,
        ClusterRoleRequest,
        UsersRequest,
        GrantedTTLsRequest,
    }


@pytest.mark.parametrize("kind", CALLS, ids=lambda kind: kind.__name__)
def test_a_request_has_a_permission_and_only_administrators_requests_are_free_for_them(kind):
    assert (RULES[kind] is checks.admin) == (CALLS[kind].counted is RateLimitScope.UNLESS_ADMIN)


def test_the_response_of_a_row_is_the_one_that_the_protocol_pairs_with_its_request():
    assert [CALLS[kind].response for kind in get_args(UnaryRequest)] == list(
        get_args(UnaryResponse)
    )


def test_every_method_of_grpc_is_a_row_or_composed_or_answered_at_once():
    of_rows = [row.grpc_path for row in CALLS.values() if row.grpc_path]
    assert sorted([*of_rows, *COMPOSED, *LOCAL_HANDLERS]) == sorted(etcd_methods())


@pytest.mark.parametrize("kind", CALLS, ids=lambda kind: kind.__name__)
def test_an_audit_line_shows_fields_of_the_request_and_no_secret(kind):
    shown = {each.partition(":")[0] for each in CALLS[kind].shown}
    assert shown <= set(kind.__struct_fields__) - SECRET_FIELDS - {"value"}


def test_apply_can_decode_whatever_takes_the_log():
    # The gateway proposes a `ClusterVersionRequest` in place of a downgrade request.
    assert kinds_with(Route.LOG) - {DowngradeRequest} <= set(get_args(Proposal))


def test_no_change_is_audited_by_chance():
    assert not kinds_with(Route.LOG, Route.MEMBER_CHANGE) & kinds_with(AuditPolicy.READ)
