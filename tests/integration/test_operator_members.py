"""Tests the operator's requests and login against a real member."""

import asyncio

import httpx2
import pytest
from msgspec.structs import replace

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from zetcd.errors import NotConnected
from zetcd.operator.cluster import leader_of
from zetcd.operator.effects import members, observe
from zetcd.operator.effects.observe import with_reports
from zetcd.operator.names import Names
from zetcd.operator.spec import Auth, SecretKey, Spec, Storage, Tls, template_of
from zetcd.operator.world import Claim, ObservedState, Pod, Record

POD = Pod(name="main-0", claim="main-0-volume-1", incarnation="z1", address="127.0.0.1")


def test_another_member_at_the_address_of_a_pod_is_neither_believed_nor_called(
    tmp_path, monkeypatch
):
    async def ask(member_id):
        with members.connect_members(Names("main", "prod", has_tls=False), {}) as connections:
            answer = await connections.fetch_report(POD, member_id)
            if answer.verdict is None:
                with pytest.raises(NotConnected):
                    connections.client(POD.name)
            return answer

    with Cluster(tmp_path, size=1) as cluster:
        (node,) = cluster.nodes
        monkeypatch.setattr(members, "CLIENT_PORT", node.client_port)
        monkeypatch.setattr(members, "QUERY_SECONDS", PATIENCE_SECONDS)
        own = f"{node.config.member_id():x}"
        wait_until(lambda: asyncio.run(ask(own)).verdict, "its verdict")
        assert (
            asyncio.run(ask("1f")).error == f"a different member ({own}) is responding at 127.0.0.1"
        )


def test_a_closed_member_names_its_leader_without_a_client_connection(tmp_path, monkeypatch):
    spec = Spec("0.14.0", Storage("8Gi"), tls=Tls("Disabled"))
    record = Record("uid", POD.incarnation, spec, template_of(spec))
    pods = (replace(POD, is_running=True, is_closed=True),)
    world = ObservedState(
        now=0, name="main", namespace="prod", uid="uid", spec=spec, record=record, pods=pods
    )

    async def ask(member_id):
        claim = Claim(name=POD.claim, member=POD.name, incarnation="z1", member_id=member_id)
        with members.connect_members(Names("main", "prod", has_tls=False), {}) as connections:
            async with httpx2.AsyncClient(trust_env=False, verify=False) as http:
                seen = await with_reports(replace(world, claims=(claim,)), connections, http)
            with pytest.raises(NotConnected):
                connections.client(POD.name)
            return seen.answers[POD.name]

    with Cluster(tmp_path, size=1) as cluster:
        (node,) = cluster.nodes
        for port in ("CLIENT_PORT", "METRICS_PORT"):
            monkeypatch.setattr(members, port, node.client_port)
        monkeypatch.setattr(members, "QUERY_SECONDS", PATIENCE_SECONDS)
        own = f"{node.config.member_id():x}"
        wait_until(lambda: leader_of(asyncio.run(ask(own)).verdict) == node.config.name, "a leader")
        assert "a different member" in asyncio.run(ask("1f")).error


def test_the_operator_manages_a_member_with_only_a_password(tmp_path, monkeypatch):
    spec = Spec("0.5.0", Storage("8Gi"), tls=Tls("Disabled"), auth=Auth(SecretKey("root")))
    record = Record("uid", POD.incarnation, spec, template_of(replace(spec, version="0.4.0")))
    pods = (replace(POD, is_running=True),)
    world = ObservedState(
        now=0, name="main", namespace="prod", uid="uid", spec=spec, record=record, pods=pods
    )

    async def one_pass(password, *, enables=False):
        with members.connect_members(
            Names("main", "prod", has_tls=False), {}, password
        ) as connections:
            async with httpx2.AsyncClient(trust_env=False, verify=False) as http:
                seen = await with_reports(world, connections, http)
            if enables:
                await connections.enable_authentication(POD.name)
                await connections.client(POD.name).user_list()
            return seen

    def lists_members():
        seen = asyncio.run(one_pass("secret"))
        return seen.members

    with Cluster(tmp_path, size=1) as cluster:
        for port in ("CLIENT_PORT", "METRICS_PORT"):
            monkeypatch.setattr(members, port, cluster.nodes[0].client_port)
        for module in (members, observe):
            monkeypatch.setattr(module, "QUERY_SECONDS", PATIENCE_SECONDS)
        wait_until(lists_members, "the member list")
        assert asyncio.run(one_pass("secret", enables=True)).lacks_authentication
        for wrong in ("", "other"):
            wait_until(
                lambda p=wrong: asyncio.run(one_pass(p)).answers[POD.name].is_denied, "a refusal"
            )
        wait_until(lists_members, "the member list, with the password")
        seen = asyncio.run(one_pass("secret"))
        assert not seen.lacks_authentication
        assert seen.answers[POD.name].verdict.members[0].peer_urls
