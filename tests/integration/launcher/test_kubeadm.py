"""Starts a member with kubeadm's static pod command line, and then adds a second control plane node."""

from __future__ import annotations

from pathlib import Path
from typing import cast

import grpc
import pytest

from tests.certificates import Authority
from tests.integration.cluster import wait_until
from tests.integration.launcher.kubeadm import ControlPlaneNode
from tests.integration.launcher.members import READY, Member
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

#: The node addresses. Both refer to this machine.
FIRST, SECOND = "127.0.0.2", "127.0.0.3"


def is_healthy(node: ControlPlaneNode) -> bool:
    """Run the same check as ``etcdctl endpoint health``."""
    with node.client() as client:
        try:
            client.call("KV.Range", pb.RangeRequest(key=b"health"), pb.RangeResponse, timeout=5)
        except grpc.RpcError:
            return False
    return True


def test_the_static_pod_starts_and_a_second_control_plane_node_joins(tmp_path: Path) -> None:
    authority = Authority(tmp_path / "ca")
    first = ControlPlaneNode(tmp_path / "1", authority, "control-plane-1", FIRST)
    second = ControlPlaneNode(tmp_path / "2", authority, "control-plane-2", SECOND)
    with Member(first.directory / "member", first.arguments()) as member:
        member.wait_for(READY)
        assert is_healthy(first)
        for path in ("/livez", "/readyz", "/health?exclude=NOSPACE&serializable=true"):
            assert first.probe(path) == 200
        with first.client() as client:
            client.call("KV.Put", pb.PutRequest(key=b"/registry/a"), pb.PutResponse)
            added = client.call(
                "Cluster.MemberAdd",
                pb.MemberAddRequest(peerURLs=[second.peer_url], isLearner=True),
                pb.MemberAddResponse,
            )
        founders = f"{first.name}={first.peer_url},{second.name}={second.peer_url}"
        joining = second.arguments(
            f"--initial-cluster={founders}", "--initial-cluster-state=existing"
        )
        with Member(second.directory / "member", joining) as joiner:
            joiner.wait_for(READY)
            promote(first, added.member.ID)
            wait_until(lambda: is_healthy(second), "the second node is healthy")
            with second.client() as client:
                kept = client.call(
                    "KV.Range", pb.RangeRequest(key=b"/registry/a"), pb.RangeResponse
                )
            assert kept.count == 1
            assert second.probe("/readyz") == 200


def promote(node: ControlPlaneNode, member: int) -> None:
    """Promote a learner as soon as it has caught up, as kubeadm does."""

    def is_promoted() -> bool:
        with node.client() as client:
            try:
                client.call(
                    "Cluster.MemberPromote",
                    pb.MemberPromoteRequest(ID=member),
                    pb.MemberPromoteResponse,
                    timeout=5,
                )
            except grpc.RpcError as error:
                # This exact message means that an earlier attempt succeeded but its response was lost. If the learner
                # is not in sync yet, the message is longer.
                return (
                    cast(grpc.Call, error).details()
                    == "etcdserver: can only promote a learner member"
                )
        return True

    wait_until(is_promoted, "the learner is promoted")
