"""Tests etcd's Go client, its recipes and kube-apiserver's usage patterns against three members."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster
from tests.integration.etcd_api.auth_cases import NOT_LOGGED_IN, ROOT
from tests.integration.etcd_api.auth_scene import Scene
from tests.integration.etcd_api.auth_ways import Grpc, Who
from tests.integration.etcd_api.go_programs import program
from zetcd.gateway.etcd.proto import auth_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = [pytest.mark.integration, pytest.mark.clients, pytest.mark.timeout(2400)]

CHECKS = 19


def assert_all_checks_pass(*command: str | Path) -> None:
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=600)
    lines = done.stdout.splitlines()
    assert done.returncode == 0, done.stdout + done.stderr
    assert [line for line in lines if not line.startswith("ok ")] == []
    assert len(lines) == CHECKS


def test_the_go_client_finds_nothing_wrong(etcd_cluster: Cluster) -> None:
    endpoints = ",".join(f"127.0.0.1:{node.client_port}" for node in etcd_cluster.nodes)
    assert_all_checks_pass(program("goclient"), endpoints)


def test_the_go_client_finds_nothing_wrong_as_the_user_of_kube_apiserver(tmp_path: Path) -> None:
    goclient = program("goclient")
    with Scene(tmp_path, size=3).running() as scene:
        options = auth_pb2.UserAddOptions(no_password=True)
        scene.admin("Auth.UserAdd", pb.AuthUserAddRequest(name="kube", options=options))
        scene.admin("Auth.UserGrantRole", pb.AuthUserGrantRoleRequest(user="kube", role=ROOT))
        assert scene.way(Grpc).get(Who(), b"foo") == NOT_LOGGED_IN
        kube = scene.authority.issue("kube")
        ports = [scene.ports(node).tls for node in scene.cluster.nodes]
        endpoints = ",".join(f"https://127.0.0.1:{port}" for port in ports)
        assert_all_checks_pass(
            goclient, endpoints, scene.authority.file, kube.certificate, kube.key
        )
