"""Writes and lists keys for the tests in which a member's disk is lost or outdated."""

from __future__ import annotations

from tests.integration.cluster import Node
from zetcd.client import Client


def put(node: Node, key: bytes) -> None:
    with Client(node.endpoint, timeout=20.0) as client:
        client.put(key, b"acknowledged")


def keys(node: Node) -> set[bytes]:
    with Client(node.endpoint, timeout=20.0) as client:
        return {each.key for each in client.get(b"a", range_end=b"z").kvs}


def is_recovering(node: Node) -> bool:
    return dict(node.actor("raft-0").facts).get("log") == "new"
