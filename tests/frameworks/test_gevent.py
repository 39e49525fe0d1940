"""Checks that the client works whenever gevent patches the standard library."""

import pytest

from tests.certificates import Authority
from tests.integration.cluster import Cluster
from tests.integration.python_client.programs import ROOT, running
from tests.ports import free_port
from tests.waiting import PATIENCE_SECONDS

pytestmark = pytest.mark.frameworks


@pytest.fixture(scope="module")
def member(tmp_path_factory):
    """Yield the member's port for each scheme, and its certificate authority."""
    directory = tmp_path_factory.mktemp("member")
    authority, secure = Authority(directory), free_port()
    issued = authority.issue("member", hosts=("localhost",))
    tls = f'client-transport-security = {{cert-file = "{issued.certificate}", key-file = "{issued.key}"}}'
    cluster = Cluster(directory, 1, tls)
    (node,) = cluster.nodes
    settings = node.config_path.read_text()
    node.config_path.write_text(
        settings.replace('["http://', f'["https://{node.host}:{secure}", "http://')
    )
    with cluster:
        yield {"tcp": node.native_port, "http": node.client_port, "https": secure}, authority.file


@pytest.mark.parametrize("scheme", ["tcp", "http", "https"])
@pytest.mark.parametrize("moment", ["before-import", "after-import", "after-fork"])
def test_greenlets_share_a_client_of_a_named_host(member, moment, scheme):
    ports, authority = member
    arguments = (moment, f"{scheme}://localhost:{ports[scheme]}", authority)
    with running(
        "-m", "tests.frameworks.gevent_order", *arguments, PYTHONPATH=str(ROOT)
    ) as program:
        assert program.wait(PATIENCE_SECONDS) == 0
