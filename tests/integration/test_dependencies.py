"""Exercises every dependency in one scenario."""

from __future__ import annotations

import asyncio
import base64
import os
import subprocess
import sys
from contextlib import closing

import pytest

from tests.environment import build_variables
from tests.integration.cluster import PATIENCE_SECONDS, Cluster
from tests.integration.etcd_api.http_client import HttpClient
from zetcd.client import AsyncClient, Client

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


def run(*arguments):
    done = subprocess.run(
        [sys.executable, "-m", *map(str, arguments)], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


async def value_of(url, key):
    async with AsyncClient(url, user="root", password="pw", timeout=PATIENCE_SECONDS) as client:
        return (await client.get(key)).kvs[0].value


def test_members_with_tls_and_web_tokens_serve_every_protocol_and_are_archived(tmp_path):
    (tmp_path / "secret").write_bytes(os.urandom(32))
    extra = f"""bcrypt-cost = 4
auth-token = "jwt,sign-method=HS256,priv-key={tmp_path}/secret"
[peer-transport-security]
auto-tls = true
"""
    with Cluster(tmp_path, 2, extra, peer_scheme="https") as cluster:
        first, second = cluster.nodes
        url = f"http://127.0.0.1:{second.client_port}"
        with Client(first.endpoint, timeout=PATIENCE_SECONDS) as client:
            client.put(b"key", b"value")
            client.user_add("root", "pw")
            client.user_grant_role("root", "root")
            client.auth_enable()
        assert asyncio.run(value_of(url, b"key")) == b"value"
        with closing(HttpClient(second.client_port)) as http:
            deep = base64.urlsafe_b64encode(b"[" * 3000).decode() + ".e30.AAAA"
            assert http.post("/v3/kv/range", {"key": "a2V5"}, deep)[0] == 401
            token = http.good("/v3/auth/authenticate", {"name": "root", "password": "pw"})["token"]
            assert http.post("/v3/kv/range", {"key": "a2V5"}, token)[1]["count"] == "1"
        assert "raft-0" in run("zetcd", "status", "--config", first.config_path)

        archive, identity = tmp_path / "archive", tmp_path / "identity"
        archive.mkdir()
        recipient = run("zetcd", "backup", "key", identity).split()[-1]
        run(
            "zetcd",
            "backup",
            "run",
            first.config_path,
            "--to",
            archive,
            "--once",
            "--recipient",
            recipient,
        )
        run("zetcd", "backup", "verify", archive, "--identity", identity)
        assert "actor died" not in first.log() + second.log()


def test_a_member_warns_of_slow_checksums_and_only_of_those(tmp_path):
    """On musl systems, google-crc32c is installed without its C extension."""
    (tmp_path / "sitecustomize.py").write_text(
        'import sys\nsys.modules["google_crc32c._crc32c"] = None\n'
    )
    warning = "checksums are computed in Python"
    with Cluster(tmp_path, 1) as cluster:
        (node,) = cluster.nodes
        node.stop()
        assert warning not in node.log()
        node.environment = build_variables(tmp_path)
        node.start_serving()
        assert warning in node.log()
