"""Each call of both protocols has a model in the simulator, or a suite that checks it instead."""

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
#: What is not simulated, by the file that checks it.
ELSEWHERE = {
    # The password actor computes in threads.
    "differential/test_users.py": (*get_args(auth.AuthChange), *get_args(auth.AuthQuestion)),
    "integration/etcd_api/auth_cases.py": (limits.LimitSetRequest, limits.LimitListRequest),
    # The simulator proposes these changes itself: its machines have their ids from the start.
    "integration/test_membership.py": (
        cluster.MemberAddRequest,
        cluster.MemberRemoveRequest,
        cluster.MemberUpdateRequest,
        cluster.MemberPromoteRequest,
    ),
    # It needs LMDB's file.
    "integration/etcd_api/test_etcdctl.py": (cluster.DefragmentRequest,),
    # These tell of processes, and promise nothing about data.
    "integration/test_health.py": (cluster.HealthRequest, browse.OverviewRequest),
    "integration/test_top.py": (TopRequest,),
    "property/test_sizes.py": (browse.SizesRequest, browse.SearchRequest),
    "integration/etcd_api/test_services.py": (
        "/grpc.health.v1.Health/Check",
        "/grpc.health.v1.Health/Watch",
        "/grpc.health.v1.Health/List",
    ),
    "differential/generator.py": ("/etcdserverpb.Maintenance/Hash",),
    # It needs a released version.
    "compatibility/test_downgrade.py": (cluster.DowngradeRequest,),
}


def all_calls() -> set[type | str]:
    """Return the native requests, and the paths of the etcd API that stand for none of them."""
    native = {*get_args(client.UnaryRequest), *get_args(client.WatchRequest)}
    return native | (etcd_methods().keys() - {path for path, _ in METHODS.values()})


def test_each_call_is_checked_in_one_place() -> None:
    checked = [*MODELS, *WATCHING, *(kind for kinds in ELSEWHERE.values() for kind in kinds)]
    assert set(checked) == all_calls()
    assert len(checked) == len(set(checked))


@pytest.mark.parametrize("path", ELSEWHERE)
def test_the_other_suite_exists(path: str) -> None:
    assert (TESTS / path).is_file()
