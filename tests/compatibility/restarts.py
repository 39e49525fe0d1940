"""Restarts a member with another version of zetcd."""

from __future__ import annotations

from tests.integration.cluster import Node


def restart(node: Node, environment: dict[str, str]) -> None:
    assert node.stop() == 0
    node.environment = environment
    node.start_serving()
