"""Adds members to a running test cluster."""

from __future__ import annotations

from tests.integration.cluster import Cluster, Node, wait_until
from tests.ports import free_ports
from zetcd.client import Client
from zetcd.errors import LearnerNotReady, RequestTooManyRequests
from zetcd.messages.cluster import Member


def new_node(cluster: Cluster, name: str) -> Node:
    """Return a new node that has not been started or added to any cluster."""
    directory = cluster.nodes[0].directory.parent / name
    return Node(name, directory, free_ports(3))


def write_joining_config(
    node: Node, members: tuple[Member, ...], own: Node | None = None, extra: str = ""
) -> None:
    """Configure ``node`` to join the running cluster that consists of ``members``."""
    initial_cluster = ",".join(
        f"{node.name if url == (own or node).peer_url else member.name}={url}"
        for member in members
        for url in member.peer_urls
    )
    node.write_config(initial_cluster, 'initial-cluster-state = "existing"\n' + extra)


def members_of(client: Client) -> dict[str, Member]:
    return {each.name: each for each in client.member_list().members}


def wait_started(client: Client, node: Node) -> Member:
    """Wait until a member has published its name, and return the member."""
    wait_until(lambda: node.name in members_of(client), f"{node.name} has published its name")
    return members_of(client)[node.name]


def promote(client: Client, member: Member) -> None:
    """Promote a learner as soon as it has caught up."""

    def is_promoted() -> bool:
        try:
            client.member_promote(member.id)
        except LearnerNotReady, RequestTooManyRequests:
            return False
        return True

    wait_until(is_promoted, "the learner catches up")


def join(cluster: Cluster, client: Client, node: Node, extra: str = "") -> Member:
    """Add ``node`` as a learner, start it and promote it."""
    added = client.member_add((node.peer_url,), is_learner=True)
    write_joining_config(node, added.members, extra=extra)
    cluster.nodes.append(node)
    node.start()
    member = wait_started(client, node)
    assert (member.id, member.is_learner) == (added.member.id, True)
    promote(client, member)
    wait_until(node.is_serving, f"{node.name} serves")
    return member
