"""Tests that a client turns to an advertised URL, over both protocols and with etcd, but only in its own cluster."""

import contextlib

import pytest

from bench.peers.build import BuildUnavailable
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from tests.rig.relay import Relay
from tests.rig.systems import TREE, etcd
from zetcd.client import Client, ClientOptions, LeaseSession, Lock
from zetcd.errors import NotConnected

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]
PASSWORD, KEY = "recognisable-password", "recognisable-key"


@pytest.mark.parametrize("kind", ["tcp", "http", "etcd"])
def test_only_the_same_cluster_gets_the_login_at_a_learned_url(kind, shared, tmp_path):
    try:
        system = etcd("--bcrypt-cost=4") if kind == "etcd" else TREE
    except BuildUnavailable as error:
        pytest.skip(str(error))
    with contextlib.ExitStack() as stack:
        scheme, name = ("tcp", "native-client") if kind == "tcp" else ("http", "client")
        own, learned = (stack.enter_context(contextlib.closing(Relay(scheme))) for _ in range(2))
        extra = f'advertise-{name}-urls = ["{learned.url}"]\n'
        (node,) = stack.enter_context(Cluster(tmp_path, 1, extra, system=system)).nodes
        member = node.endpoint if kind == "tcp" else node.client_url
        own.route(member)
        options = ClientOptions(follows_members=True)
        client = stack.enter_context(Client(own.url, options=options, timeout=PATIENCE_SECONDS))
        client.user_add("root", PASSWORD)
        client.role_add("root")
        client.user_grant_role("root", "root")
        client.auth_enable()
        token = client.authenticate("root", PASSWORD).token
        session = LeaseSession(client, ttl=600)
        stack.callback(session.orphan)
        Lock(session, "lock").acquire()
        wait_until(lambda: client.wait(0.1) or client._members.endpoints.spares, "a list")

        own.route(None)
        learned.route(shared.endpoints if kind == "tcp" else shared.http_endpoints)

        def has_met_stranger():
            with pytest.raises(NotConnected):
                client.get(KEY, timeout=0.5)
            return learned.heard.count(b"zetcd-python") > 1

        wait_until(has_met_stranger, "the client has greeted the other cluster twice")
        assert not [each for each in (PASSWORD, token, KEY) if each.encode() in learned.heard]

        learned.route(member)
        client.put(KEY, "1")
        assert token.encode() in learned.heard
        # The connection that revokes the lease is new, and knows the list from the first.
        client.close()
        session.close()
        with Client(member, user="root", password=PASSWORD, timeout=PATIENCE_SECONDS) as direct:
            assert [each.key for each in direct.get_prefix("").kvs] == [KEY.encode()]
