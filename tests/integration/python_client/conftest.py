"""Runs each test over both transports. All tests in a file share a single member."""

import pytest

from tests.certificates import Authority
from tests.integration.cluster import PATIENCE_SECONDS
from tests.integration.cluster import Cluster as NodeCluster
from zetcd.client import Client, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.client.web import TlsOptions
from zetcd.common.keys.curve import write_keys
from zetcd.testing import Cluster
from zetcd.testing.fixtures import zetcd_cluster  # noqa: F401 - a fixture


@pytest.fixture(scope="module")
def shared():
    with Cluster() as cluster:
        yield cluster


@pytest.fixture(scope="module")
def secured():
    with Cluster(logins=True) as cluster:
        yield cluster


@pytest.fixture(params=["tcp", "http"])
def endpoints(request, shared):
    return shared.endpoints if request.param == "tcp" else shared.http_endpoints


@pytest.fixture
def client(endpoints):
    with Client(endpoints, timeout=PATIENCE_SECONDS) as client:
        client.delete_prefix("")
        yield client


@pytest.fixture(scope="module")
def encrypted(tmp_path_factory):
    """Yield the client options for each protocol of a member. Only their owner can read the key files."""
    keys = tmp_path_factory.mktemp("encrypted")
    authority = Authority(keys)
    issued = authority.issue("member", addresses=("127.0.0.1",))
    for name in ("member", "worker"):
        write_keys(keys, name)
    extra = f"""
native-key-file = "{keys}/member.key"
native-client-keys-file = "{keys}/worker.pub"
[client-transport-security]
cert-file = "{issued.certificate}"
key-file = "{issued.key}"
"""
    (node,) = NodeCluster(keys, 1, extra).nodes
    node.config_path.write_text(node.config_path.read_text().replace("http://", "https://"))
    curve = CurveOptions(server_keys_file=f"{keys}/member.pub", key_file=f"{keys}/worker.key")
    tls = TlsOptions(ca_file=str(authority.file))
    node.start()
    yield {
        "native": ClientOptions(endpoints=(node.endpoint,), curve=curve),
        "grpc": ClientOptions(endpoints=(f"https://127.0.0.1:{node.client_port}",), tls=tls),
    }
    node.stop()
