"""Checks that the audit log records user, action and key over both protocols, and tests disk failures."""

from __future__ import annotations

import base64
import os
import signal
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.integration.audit_log import line_with, lines_of
from tests.integration.cluster import Cluster, Node, wait_until
from tests.integration.etcd_api.http_client import HttpClient, b64
from zetcd.client import Client, put
from zetcd.errors import AuthFailed, PermissionDenied
from zetcd.messages.auth import PermissionType
from zetcd.messages.limits import Limit, LimitSetRequest

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

PASSWORD = "correct-horse-battery"
VALUE = b"value-that-nobody-may-see"
TIMEOUT_SECONDS = 30


def lost_lines(node: Node) -> int:
    """Return the number of lost audit log lines, as reported by /metrics."""
    with closing(HttpClient(node.client_port)) as http:
        _, _, body = http.get("/metrics")
    (line,) = [
        line
        for line in body.decode().splitlines()
        if line.startswith('zetcd_audit_lines_total{result="lost"}')
    ]
    return int(line.split()[1])


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """Yield a member that audits every request and has a user with access to the prefix /al/."""
    directory = tmp_path_factory.mktemp("audit")
    extra = f'bcrypt-cost = 4\n[audit]\nfile = "{directory}/audit.jsonl"\nread-share = 1\n'
    with Cluster(directory, 1, extra) as cluster:
        (node,) = cluster.nodes
        with Client(node.endpoint, user="root", password="pw", timeout=TIMEOUT_SECONDS) as root:
            root.user_add("root", "pw")
            root.user_add("al", PASSWORD)
            root.role_add("r")
            root.role_grant_permission("r", PermissionType.READWRITE, b"/al/", b"/al0")
            root.user_grant_role("root", "root")
            root.user_grant_role("al", "r")
            root.auth_enable()
        yield node


@pytest.mark.parametrize("protocol", ["grpc", "native"])
def test_who_did_what(node: Node, protocol: str) -> None:
    log = Path(node.config.audit.file)
    url = node.endpoint if protocol == "native" else f"http://127.0.0.1:{node.client_port}"
    key = f"/al/{protocol}"
    with Client(url, timeout=TIMEOUT_SECONDS) as client:
        with pytest.raises(AuthFailed):
            client.authenticate("al", "guess-of-a-thief")
        refused = line_with(log, request="Authenticate", protocol=protocol, name="al")
        assert refused["error"].startswith("etcdserver: authentication failed")
        token = client.authenticate("al", PASSWORD).token
        revision = client.put(key.encode(), VALUE).header.revision
        with pytest.raises(PermissionDenied):
            client.put(b"/bo/" + protocol.encode(), VALUE)
        client.txn().then(put(f"{key}/txn".encode(), VALUE)).commit()
        client.get(key.encode())
        watch = client.watch(key.encode())
        watched = line_with(log, request="WatchCreate", key=key)
        watch.close()
    written = line_with(log, request="Put", key=key)
    assert written["result"] == "ok"
    assert written["revision"] == revision
    denied = line_with(log, request="Put", key=f"/bo/{protocol}")
    assert (denied["result"], denied["error"]) == (
        "PERMISSION_DENIED",
        "etcdserver: permission denied",
    )
    operation = {"request": "Put", "key": f"{key}/txn"}
    txn = line_with(log, request="Txn", operations=[operation])
    assert txn["revision"] == revision + 1
    for line in (written, denied, txn, watched, line_with(log, request="Range", key=key)):
        assert (line["user"], line["protocol"], line["member"]) == ("al", protocol, node.name)
        assert line["client"].partition(":")[0] == "127.0.0.1"
    text = log.read_text()
    for secret in (token, PASSWORD, "guess-of-a-thief", VALUE.decode()):
        assert secret not in text


def test_json_calls_and_changes_of_users(node: Node) -> None:
    log = Path(node.config.audit.file)
    added = line_with(log, request="UserAdd", name="al")
    assert (added["result"], added["user"]) == ("ok", "")
    granted = line_with(log, request="RoleGrantPermission", role="r")
    assert (granted["permission"], granted["key"]) == ("READWRITE", "/al/")
    with closing(HttpClient(node.client_port)) as http:
        assert http.post("/v3/kv/put", {"key": b64(b"/al/json")})[0] != 200
    refused = line_with(log, request="Put", key="/al/json")
    assert (refused["protocol"], refused["user"]) == ("http", "")
    assert refused["client"].startswith("127.0.0.1:")


def test_a_call_of_an_election_that_a_limit_refuses(node: Node) -> None:
    with Client(node.endpoint, user="root", password="pw", timeout=TIMEOUT_SECONDS) as root:
        root.call_any(LimitSetRequest(Limit(prefix=b"/al/slow/", write_rate=1)))
    with closing(HttpClient(node.client_port)) as http:
        login = http.post("/v3/auth/authenticate", {"name": "al", "password": PASSWORD})[1]
        token, key = str(login["token"]), b64(b"/al/slow/1")
        # A rejected put shows that this gateway has learned about the limit.
        wait_until(lambda: http.post("/v3/kv/put", {"key": key}, token)[0] == 429, "a refusal")
        proclaim = {"leader": {"key": key}, "value": b64(VALUE)}
        assert http.post("/v3/election/proclaim", proclaim, token)[0] == 429
    log = Path(node.config.audit.file)
    line = line_with(log, request="Proclaim", key="/al/slow/1")
    assert (line["user"], line["protocol"], line["result"]) == ("al", "http", "RESOURCE_EXHAUSTED")
    assert VALUE.decode() not in log.read_text()


def test_a_directory_that_is_not_there_yet(tmp_path: Path) -> None:
    """Requests still succeed, and audit lines are counted as lost until the directory is created."""
    directory = tmp_path / "later"
    with Cluster(tmp_path, 1, f'[audit]\nfile = "{directory}/audit.jsonl"\n') as cluster:
        (node,) = cluster.nodes
        with Client(node.endpoint, timeout=TIMEOUT_SECONDS) as client:
            client.put(b"lost")
            wait_until(lambda: lost_lines(node) > 0, "the line is counted as lost")
            assert node.log().count("the audit log cannot be written") == 1
            directory.mkdir()
            client.put(b"kept")
            assert line_with(directory / "audit.jsonl", key="kept")["result"] == "ok"
            old = node.kill_actor("audit-0")
            node.wait_actor_back("audit-0", old)
            client.put(b"later")
            line_with(directory / "audit.jsonl", key="later")
            client.put(b"last")
        assert node.stop() == 0
        assert lines_of(directory / "audit.jsonl")[-1]["key"] == "last"


def test_a_required_log_refuses_changes_until_it_can_be_written(tmp_path: Path) -> None:
    directory = tmp_path / "later"
    extra = f'[audit]\nfile = "{directory}/audit.jsonl"\nrequired = true\n'
    with (
        Cluster(tmp_path, 1, extra) as cluster,
        closing(HttpClient(cluster.nodes[0].client_port)) as http,
    ):
        (node,) = cluster.nodes
        accepted = []

        def is_accepted() -> bool:
            key = base64.b64encode(b"key%d" % len(accepted)).decode()
            status, answer = http.post("/v3/kv/put", {"key": key})
            if status == 200:
                accepted.append(f"key{len(accepted)}")
            else:
                assert "the audit log cannot record" in answer["message"]
            return status == 200

        wait_until(lambda: not is_accepted(), "puts are refused")
        assert node.is_serving()
        assert (http.get("/health")[0], http.get("/readyz")[0]) == (503, 200)
        wait_until(lambda: b"audit-blocked" in http.get("/health/cluster")[2], "the verdict fails")
        directory.mkdir()
        wait_until(is_accepted, "puts are accepted again")
        assert http.get("/health")[0] == 200
        for key in accepted:
            line_with(directory / "audit.jsonl", key=key, result="ok")


@pytest.mark.parametrize("protocol", ["grpc", "native"])
def test_failed_authentications_are_in_the_log_of_the_member(node: Node, protocol: str) -> None:
    url = node.endpoint if protocol == "native" else f"http://127.0.0.1:{node.client_port}"
    with Client(url, timeout=TIMEOUT_SECONDS) as client, pytest.raises(AuthFailed):
        client.authenticate(f"{protocol}\x1b[2J", "guess-of-a-thief")
    with closing(HttpClient(node.client_port)) as http:
        assert http.post("/v3/kv/range", {"key": "YQ=="}, "forged")[0] == 401
    login = line_with(node.log_path, event="failed to authenticate", user=f"{protocol}\\033[2J")
    token = line_with(node.log_path, event="invalid auth token")
    assert login["remote_addr"].startswith("127.0.0.1")
    assert token["remote_addr"].startswith("127.0.0.1")
    assert "guess-of-a-thief" not in node.log()
    assert "forged" not in node.log()


def test_requests_do_not_wait_for_the_disk_of_the_log(node: Node) -> None:
    """Suspend the audit actor to simulate a hung disk. Its replacement must write the pending lines."""
    log = Path(node.config.audit.file)
    with Client(node.endpoint, user="al", password=PASSWORD, timeout=TIMEOUT_SECONDS) as client:
        writer = node.actors()["audit-0"]
        os.kill(writer, signal.SIGSTOP)
        for number in range(10):
            client.put(b"/al/hung/%d" % number)
        assert not [each for each in lines_of(log) if each.get("key") == "/al/hung/9"]
        node.wait_actor_back("audit-0", writer)
        assert line_with(log, key="/al/hung/0")["result"] == "ok"
        assert line_with(log, key="/al/hung/9")["result"] == "ok"
