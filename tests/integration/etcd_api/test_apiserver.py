"""Runs the kube-apiserver storage layer, built from upstream source, against a three-member cluster."""

from __future__ import annotations

import subprocess

import pytest

from tests.integration.cluster import Cluster
from tests.integration.etcd_api.go_programs import program

pytestmark = [pytest.mark.integration, pytest.mark.clients, pytest.mark.timeout(2400)]

CHECKS = 10


@pytest.mark.parametrize("pods", [1_500, pytest.param(20_000, marks=pytest.mark.built)])
def test_lists_in_pages_and_the_watch_cache_under_churn(tmp_path, pods):
    apiserver = program("apiserver")
    with Cluster(tmp_path) as cluster:
        endpoints = ",".join(f"127.0.0.1:{node.client_port}" for node in cluster.nodes)
        command = [apiserver, endpoints, str(pods), "7000"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert [line.split()[0] for line in done.stdout.splitlines()] == ["ok"] * CHECKS, done.stdout
