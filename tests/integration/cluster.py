"""The launcher of ``tests/rig``, and assertions about the clusters that it runs."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from tests.rig.cluster import Cluster
from tests.rig.node import Node, has_ended
from tests.waiting import PATIENCE_SECONDS, wait_until
from zetcd.client import Client
from zetcd.errors import Unhealthy, ZetcdError

__all__ = ["PATIENCE_SECONDS", "Cluster", "Node", "has_ended", "wait_until"]


def hashes_at(cluster: Cluster, revision: int) -> list[int | None]:
    """Return each running member's history hash at ``revision``, or None for a member that is still behind."""
    return list(cluster.hashes(revision).values())


def assert_same_history(cluster: Cluster) -> None:
    """Assert that all running members converge on the same history hash."""
    with Client(cluster.endpoints, timeout=10.0) as client:
        revision = client.get(b"health").header.revision
    wait_until(
        lambda: None not in hashes_at(cluster, revision), f"every member has revision {revision}"
    )
    assert len(set(hashes_at(cluster, revision))) == 1


def assert_refuses_reads(client: Client, reason: str, *, serializable: bool = False) -> None:
    """Assert that reads keep failing until one is rejected with ``reason``. Earlier reads may time out."""

    def is_refused() -> bool:
        try:
            client.get(b"k", serializable=serializable, timeout=2.0)
        except ZetcdError as error:
            return isinstance(error, Unhealthy) and reason in str(error)
        raise AssertionError("the member has answered a read")

    wait_until(is_refused, f"a refusal that says {reason!r}")


@contextlib.contextmanager
def client_of(cluster: Cluster, timeout: float = 10.0) -> Iterator[Client]:
    """Yield a client that uses all of the cluster's endpoints."""
    with Client(cluster.endpoints, timeout=timeout) as client:
        yield client
