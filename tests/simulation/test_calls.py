"""Tests that every call in both protocols is either modeled in the simulator or covered by another suite."""

from __future__ import annotations

from pathlib import Path
from typing import get_args

import pytest

from tests.simulation.invariants.answers import MODELS
from zetcd.client.grpc.translation import METHODS, WATCH
from zetcd.gateway.etcd.methods import etcd_methods
from zetcd.messages import auth, browse, client, cluster, limits, watch
from zetcd.messages.top import TopRequest

pytestmark = pytest.mark.simulation

TESTS = Path(__file__).parents[1]
#: Sent by `watchers.py`, and checked by `watch_order.py`.
WATCHING = (
    watch.WatchCreateRequest,
    watch.WatchCancelRequest,
    watch.WatchProgressRequest,
    watch.WatchCloseRequest,
    WATCH,
)
#: Calls that are not simulated, keyed by the file that tests them.
ELSEWHERE = {
    # These calls involve the password actor, which uses threads.
    "differential/test_users.py": (*get_args(auth.AuthChange), *get_args(auth.AuthQuery)),
    "integration/etcd_api/auth_cases.py": (limits.LimitSetRequest, limits.LimitListRequest),
    # The simulator proposes membership changes directly, because its nodes have preassigned ids.
    "integration/test_membership.py": (
        cluster.MemberAddRequest,
        cluster.MemberRemoveRequest,
        cluster.MemberUpdateRequest,
        cluster.MemberPromoteRequest,
    ),
    # Defragmentation requires a real LMDB file.
    "integration/etcd_api/test_etcdctl.py": (cluster.DefragmentRequest,),
    # These calls report on processes and make no guarantees about data.
    "integration/test_health.py": (cluster.HealthRequest, browse.OverviewRequest),
    "integration/test_top.py": (TopRequest,),
    "property/test_sizes.py": (browse.SizesRequest, browse.SearchRequest),
    "integration/etcd_api/test_services.py": (
        "/grpc.health.v1.Health/Check",
        "/grpc.health.v1.Health/Watch",
        "/grpc.health.v1.Health/List",
    ),
    "differential/generator.py": ("/etcdserverpb.Maintenance/Hash",),
    # Testing a downgrade requires a released version.
    "compatibility/test_downgrade.py": (cluster.DowngradeRequest,),
}


def all_calls() -> set[type | str]:
    """Return all native request types, plus the etcd API paths that have no native equivalent."""
    native = {*get_args(client.UnaryRequest), *get_args(client.WatchRequest)}
    return native | (etcd_methods().keys() - {path for path, _ in METHODS.values()})


def test_each_call_is_checked_in_one_place() -> None:
    checked = [*MODELS, *WATCHING, *(kind for kinds in ELSEWHERE.values() for kind in kinds)]
    assert set(checked) == all_calls()
    assert len(checked) == len(set(checked))


@pytest.mark.parametrize("path", ELSEWHERE)
def test_the_other_suite_exists(path: str) -> None:
    assert (TESTS / path).is_file()
