"""Checks that a standby rejects every client that its source rejects.

Also verifies that the cutover check reports any problems on a zetcd source that block a cutover.
"""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from tests.integration.cluster import Cluster, wait_until
from tests.integration.standby.commands import cut_over
from tests.integration.standby.queries import logs_in, wait_finding
from tests.integration.standby.scene import PASSWORD, Etcd, Standby, Zetcd
from zetcd.client import Client
from zetcd.config import Config
from zetcd.errors import UserEmpty
from zetcd.standby import probes
from zetcd.standby.promotion import promote
from zetcd.standby.source import SourceClient

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


def refuses_anonymous(node):
    with Client(node.endpoint, timeout=20.0) as client:
        try:
            client.get(b"/a", serializable=True)
        except UserEmpty:
            return True
    return False


def higher_limits(options, **limits):
    return [(each.code, each.blocks) for each in probes.higher_limits(Config(**limits), options)]


def assert_limits_are_probed(options):
    assert higher_limits(options) == []
    assert higher_limits(options, max_txn_ops=127) == [("max-txn-ops", True)]
    assert higher_limits(options, max_request_bytes=500_000) == [("max-request-bytes", True)]


def test_authentication_is_enabled_even_by_a_replicator_without_credentials(tmp_path):
    with Etcd(tmp_path / "etcd") as etcd:
        assert_limits_are_probed(etcd.options)
        etcd.client.put(b"/a", b"secret")
        etcd.client.user_add("root", PASSWORD)
        etcd.client.role_add("root")
        etcd.client.user_grant_role("root", "root")
        with Standby(tmp_path / "zetcd", etcd) as standby:
            (node,) = standby.nodes
            standby.wait_following()
            assert not refuses_anonymous(node)
            etcd.client.auth_enable()
            wait_until(lambda: refuses_anonymous(node), "the standby demands a user")
            wait_until(lambda: logs_in(node, "root", PASSWORD), "root logs in")

            standby.replicators[0].kill()
            with etcd.client_at(user="root") as root:
                root.auth_disable()
            standby.start_replicator(0, "--user", f"root:{PASSWORD}")
            wait_until(lambda: not refuses_anonymous(node), "authentication is off again")
            etcd.client.auth_enable()
            with etcd.client_at(user="root") as root:
                root.user_add("late", PASSWORD)
                root.user_grant_role("late", "root")
            wait_until(lambda: refuses_anonymous(node), "the standby demands a user")
            wait_until(lambda: logs_in(node, "late", PASSWORD), "the new user is copied")


def test_a_standby_that_could_copy_no_user_has_an_administrator_after_its_promotion(tmp_path):
    with Cluster(tmp_path / "east", 1) as east, Standby(tmp_path / "west", Zetcd(east)) as west:
        (node,) = west.nodes
        west.wait_following()
        west.replicators[0].kill()
        with Zetcd(east).client_at() as client:
            client.user_add("root", PASSWORD)
            client.user_grant_role("root", "root")
            client.auth_enable()
        west.start_replicator()
        wait_until(lambda: refuses_anonymous(node), "the standby demands a user")

        lines = []
        promote(node.config, lines.append, loses_writes=True, is_rehearsal=True)
        password = re.search(r"root:(\w+)", "".join(lines))[1]
        with west.client_of(node, user="root", password=password) as root:
            root.user_add("another", PASSWORD)
        assert refuses_anonymous(node)

        wait_until(lambda: (own := node.status()) and not own.verdict.standby, "it is a primary")
        wait_finding(west, "standby-denied")


def test_a_dead_member_of_the_source_is_named_before_any_client_is_held(tmp_path):
    with Cluster(tmp_path / "east", 3) as east, Standby(tmp_path / "west", Zetcd(east)) as west:
        dead = east.followers()[0]
        options = replace(Zetcd(east).options, endpoints=(west.url_of(east.leader()),))
        assert_limits_are_probed(options)
        west.wait_following()
        dead.kill()
        with SourceClient(options) as source:

            def absent():
                return [e.text for e in probes.absent_members(source) if dead.name in e.text]

            wait_until(lambda: any("missing" in each for each in absent()), "the source misses it")
            said = cut_over(west.nodes[0].config, options)
            assert absent()[0] in said
        assert "1/7" not in said
