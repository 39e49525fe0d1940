"""The operator takes an answer only from the member that it has asked for."""

import asyncio

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from zetcd.errors import NotConnected
from zetcd.operator.effects import members
from zetcd.operator.names import Names
from zetcd.operator.world import Pod

POD = Pod(name="main-0", claim="main-0-volume-1", incarnation="z1", address="127.0.0.1")


def test_another_member_at_the_address_of_a_pod_is_neither_believed_nor_called(
    tmp_path, monkeypatch
):
    async def ask(member_id):
        with members.connected(Names("main", "prod", has_tls=False), {}) as connections:
            answer = await connections.ask(POD, member_id)
            if answer.verdict is None:
                with pytest.raises(NotConnected):
                    connections.client(POD.name)
            return answer

    with Cluster(tmp_path, size=1) as cluster:
        (node,) = cluster.nodes
        monkeypatch.setattr(members, "CLIENT_PORT", node.client_port)
        monkeypatch.setattr(members, "ASK_SECONDS", PATIENCE_SECONDS)
        own = f"{node.config.member_id():x}"
        wait_until(lambda: asyncio.run(ask(own)).verdict, "its verdict")
        assert asyncio.run(ask("1f")).error == f"another member, {own}, answers at 127.0.0.1"
