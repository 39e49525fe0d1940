"""Runs a member in a memory cgroup."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import pytest

from tests.integration.cluster import Cluster, Node, wait_until
from tests.rig.cgroups import Cgroup, cgroup_missing


def place(node: Node) -> str:
    return node.actor("apply-0").facts.get("store", "")


@contextlib.contextmanager
def under_limit(cluster: Cluster, limit_bytes: int) -> Iterator[tuple[Node, Cgroup]]:
    """Run a cluster whose first member is under a memory limit."""
    if reason := cgroup_missing():
        pytest.skip(reason)
    node = cluster.nodes[0]
    group = node.limit_memory(limit_bytes)
    with cluster:
        wait_until(lambda: node.is_serving() and place(node) == "memory", "it serves from memory")
        node.wait_settled()
        yield node, group
