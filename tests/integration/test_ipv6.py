"""Checks that members listening on 0.0.0.0 also serve IPv6, and still start if IPv6 is unavailable."""

from __future__ import annotations

import http.client
import socket
from contextlib import closing

import pytest

from tests.certificates import Authority
from tests.environment import build_variables
from tests.integration.audit_log import line_with
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, Node
from tests.integration.etcd_api.stubs import EtcdClient
from tests.peer_security import peer_security
from tests.ports import free_ports
from zetcd.client import Client
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

#: A script that makes the kernel reject IPv6 sockets, as if it had been booted with ipv6.disable=1.
WITHOUT_IPV6 = """
import ctypes, errno, platform, socket, struct
call = {"x86_64": 41, "aarch64": 198}[platform.machine()]
load, equals, answer = 0x20, 0x15, 0x06
steps = [
    (load, 0, 0, 0), (equals, 0, 3, call), (load, 0, 0, 16), (equals, 0, 1, socket.AF_INET6),
    (answer, 0, 0, 0x50000 | errno.EAFNOSUPPORT), (answer, 0, 0, 0x7FFF0000),
]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *each) for each in steps))
prctl, word = ctypes.CDLL(None).prctl, ctypes.c_ulong
prctl(38, word(1), word(0), word(0), word(0))  # PR_SET_NO_NEW_PRIVS
prctl(22, word(2), struct.pack("HP", len(steps), ctypes.addressof(code)))  # PR_SET_SECCOMP
"""


class AnyHostNode(Node):
    """A node that listens on all addresses but advertises only one."""

    def __init__(self, name, directory, host, peer_scheme):
        self.metrics_port, *ports = free_ports(4)
        super().__init__(name, directory / name, ports)
        self.host, self.peer_scheme = host, peer_scheme

    @property
    def endpoint(self):
        return f"tcp://{self.host}:{self.native_port}"

    @property
    def peer_url(self):
        return f"{self.peer_scheme}://{self.host}:{self.peer_port}"

    def write_config(self, initial_cluster="", extra=""):
        self.directory.mkdir(parents=True, exist_ok=True)
        self.config_path.write_text(f"""
name = "{self.name}"
data-dir = "{self.data_dir}"
listen-peer-urls = ["{self.peer_scheme}://0.0.0.0:{self.peer_port}"]
listen-client-urls = ["http://0.0.0.0:{self.client_port}"]
listen-metrics-urls = ["http://0.0.0.0:{self.metrics_port}"]
listen-native-client-urls = ["tcp://0.0.0.0:{self.native_port}"]
allow-clear-native-clients = true
initial-advertise-peer-urls = ["{self.peer_url}"]
advertise-client-urls = ["http://{self.host}:{self.client_port}"]
advertise-native-client-urls = ["{self.endpoint}"]
initial-cluster = "{initial_cluster}"
{extra}
[audit]
file = "{self.directory}/audit.jsonl"
""")


def cluster_at(directory, hosts, peer_scheme, extra=""):
    cluster = Cluster(directory, 0)
    cluster.nodes = [
        AnyHostNode(f"node{number}", directory, host, peer_scheme)
        for number, host in enumerate(hosts)
    ]
    for node in cluster.nodes:
        node.write_config(",".join(f"{it.name}={it.peer_url}" for it in cluster.nodes), extra)
    return cluster


def assert_serves(node, host):
    """Connect to every client listener, and check that the audit log shows the client's own address."""
    bare, log = host.strip("[]"), node.directory / "audit.jsonl"
    with Client(f"tcp://{host}:{node.native_port}", timeout=PATIENCE_SECONDS) as client:
        client.put(f"native {bare}".encode())
    assert line_with(log, key=f"native {bare}")["client"] == bare
    with closing(EtcdClient(f"{host}:{node.client_port}")) as client:
        client.call("KV.Put", pb.PutRequest(key=f"grpc {bare}".encode()), pb.PutResponse)
    assert line_with(log, key=f"grpc {bare}")["client"].rpartition(":")[0] == host
    for port, path in ((node.client_port, "/version"), (node.metrics_port, "/metrics")):
        with closing(http.client.HTTPConnection(bare, port, PATIENCE_SECONDS)) as connection:
            connection.request("GET", path)
            assert connection.getresponse().status == 200


@pytest.fixture
def _ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("this machine has no IPv6")


@pytest.mark.usefixtures("_ipv6")
def test_a_cluster_uses_only_ipv6(tmp_path):
    with cluster_at(tmp_path, ["[::1]", "[::1]"], "http") as cluster:
        assert_serves(cluster.nodes[0], "[::1]")


@pytest.mark.usefixtures("_ipv6")
def test_members_with_tls_check_addresses_of_both_kinds(tmp_path):
    """Both members are needed for a quorum, and each connects to the other over a different IP version."""
    authority = Authority(tmp_path / "authority")
    extra = peer_security(authority, authority.issue("member", addresses=("::1", "127.0.0.1")))
    with cluster_at(tmp_path, ["[::1]", "127.0.0.1"], "https", extra) as cluster:
        assert_serves(cluster.nodes[0], "127.0.0.1")


def test_a_machine_without_ipv6_listens_on_ipv4(tmp_path):
    (tmp_path / "sitecustomize.py").write_text(WITHOUT_IPV6)
    cluster = cluster_at(tmp_path, ["127.0.0.1"], "http")
    (node,) = cluster.nodes
    node.environment = build_variables(tmp_path)
    with cluster:
        assert_serves(node, "127.0.0.1")
        sockets = [each for process in node.processes() for each in process.net_connections("tcp")]
        assert {each.family for each in sockets} == {socket.AF_INET}
