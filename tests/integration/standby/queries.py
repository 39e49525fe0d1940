"""Asks a standby for its state, leases and findings."""

from __future__ import annotations

from tests.integration.cluster import wait_until
from zetcd.client import Client
from zetcd.errors import ZetcdError
from zetcd.messages.standby import StandbyQuery
from zetcd.runtime.standby_socket import MemberSocket


def state_of(node):
    member = MemberSocket(node.config)
    try:
        return member.request(StandbyQuery(wants_leases=True), 20)
    finally:
        member.close()


def leases_of(node):
    return {each.id: each.granted_ttl for each in state_of(node).leases}


def wait_finding(standby, code):
    def is_found():
        status = standby.nodes[0].status()
        return status is not None and code in [each.code for each in status.verdict.findings]

    wait_until(is_found, f"the verdict has {code}")


def logs_in(node, user, password):
    try:
        with Client(node.endpoint, user=user, password=password) as client:
            return bool(client.get(b"/a", serializable=True).kvs)
    except ZetcdError:
        return False
