"""Tests that every call in both protocols has a model.

The varied clients must also generate every call with each of its options.
"""

from __future__ import annotations

import random
from pathlib import Path
from typing import get_args

from tests.robustness.callers import methods_of
from tests.robustness.calls import Claim
from tests.robustness.checkers.cluster_facts import CLUSTER_REQUESTS
from tests.robustness.checkers.lease_guarantees import LEASE_REQUESTS
from tests.robustness.checkers.linearizability import ANSWERS
from tests.robustness.draws import Draws
from tests.robustness.history import Operation, parts_of
from tests.robustness.varied_clients import DIALOGUE_REQUESTS
from zetcd.api.calls import CALLS
from zetcd.client.grpc.translation import WATCH
from zetcd.gateway.admission import checks
from zetcd.gateway.etcd.methods import etcd_methods
from zetcd.messages import auth, browse, cluster, kv, lease, limits
from zetcd.messages.fence import FenceRequest
from zetcd.messages.standby import (
    ClusterRoleRequest,
    GrantedTTLsRequest,
    SwitchRequest,
    UsersRequest,
)
from zetcd.messages.top import TopRequest
from zetcd.messages.watch import WatchCreateRequest

#: Fence and defragment responses contain only a revision. Other checks detect any incorrect effects of these calls.
MODELLED = {
    *ANSWERS,
    *LEASE_REQUESTS,
    *CLUSTER_REQUESTS,
    Claim,
    FenceRequest,
    cluster.DefragmentRequest,
}
#: Requests and methods that are modeled in other test suites.
ELSEWHERE = {
    "tests/integration/etcd_api/test_auth.py": (
        *get_args(auth.AuthChange),
        *get_args(auth.AuthQuery),
    ),
    "tests/property/test_store.py": (
        *(limits.LimitSetRequest, limits.ExtendedLimitSetRequest, limits.BudgetLimitSetRequest),
        limits.LimitListRequest,
    ),
    "tests/lifecycle/steps.py": (
        *(cluster.MemberAddRequest, cluster.MemberRemoveRequest, cluster.MemberPromoteRequest),
        cluster.HealthRequest,
    ),
    "tests/integration/test_membership.py": (cluster.MemberUpdateRequest,),
    "tests/differential": (
        cluster.MoveLeaderRequest,
        "/etcdserverpb.Maintenance/Hash",
    ),
    "tests/integration/etcd_api/test_services.py": tuple(
        f"/grpc.health.v1.Health/{each}" for each in ("Check", "Watch", "List")
    ),
    "tests/compatibility/test_downgrade.py": (
        cluster.DowngradeRequest,
        cluster.ClusterVersionRequest,
    ),
    "tests/property/test_sizes.py": (browse.SizesRequest, browse.SearchRequest),
    "tests/integration/test_top.py": (TopRequest,),
    "tests/integration/standby/test_member.py": (SwitchRequest,),
    "tests/integration/standby/test_regions.py": (
        ClusterRoleRequest,
        GrantedTTLsRequest,
        UsersRequest,
    ),
    "tests/console": (browse.OverviewRequest,),
}
_LISTED = {each for found in ELSEWHERE.values() for each in found}


def drawn(count=5000):
    draws = Draws(random.Random(1), 1)
    draws.revision, draws.leases = 500, [7, 8]
    return [draws.request() for _ in range(count)] + [draws.watch() for _ in range(200)]


def test_every_request_of_the_native_protocol_has_a_model():
    assert set(CALLS) - MODELLED - _LISTED == set()


def test_every_method_of_the_etcd_api_has_a_model():
    kinds = [each for each in MODELLED | _LISTED if not isinstance(each, str)]
    covered = {WATCH, *_LISTED, *(path for kind in kinds for path in methods_of(kind))}
    assert set(etcd_methods()) - covered == set()


def test_the_other_suites_exist_and_have_no_request_twice():
    root = Path(__file__).parents[2]
    assert [path for path in ELSEWHERE if not (root / path).exists()] == []
    assert not MODELLED & _LISTED


def test_every_request_that_has_a_model_is_sent():
    sent = {type(each) for each in drawn()} | set(DIALOGUE_REQUESTS)
    assert sent == MODELLED | {WatchCreateRequest}


def test_every_option_of_keys_leases_and_watches_is_drawn():
    requests = drawn()
    requests += [each for txn in requests for each in getattr(txn, "compare", ())]
    modules = {kv.__name__, lease.__name__, WatchCreateRequest.__module__}
    values = {}
    for request in (each for each in requests if each.__module__ in modules):
        for name in request.__struct_fields__:
            values.setdefault((type(request).__name__, name), set()).add(getattr(request, name))
    constant = {field for field, found in values.items() if len(found) == 1}
    assert constant == {("PutTTLRequest", "ttl"), ("WatchCreateRequest", "stream_id")}


def test_transactions_are_valid_and_have_every_shape():
    shapes = set()
    for txn in (each for each in drawn() if isinstance(each, kv.TxnRequest)):
        checks.check_txn(txn, 128, 8)
        operation, parts = Operation(1, txn, 0.0), parts_of(txn)
        if any(isinstance(each, kv.TxnRequest) for each in txn.success):
            shapes.add("nested")
        elif not operation.is_read:
            shapes.add("writes")
        else:
            shapes.add(frozenset(each.serializable for each in parts))
    compares_only, mixed = frozenset(), frozenset({False, True})
    assert shapes == {
        "nested",
        "writes",
        compares_only,
        mixed,
        frozenset({False}),
        frozenset({True}),
    }
