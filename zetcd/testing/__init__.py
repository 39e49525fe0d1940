"""Runs a real zetcd cluster for use in application tests.

    with Cluster(members=3) as cluster, cluster.client() as client:
        client.put("name", "Ada")
        cluster.kill_leader()
        assert client.get_value("name") == b"Ada"

How it works
    The test process starts a helper process, called the keeper, and sends it commands as JSON lines. The keeper owns
    the ports, directories and members. It runs in its own session, so it can still clean up if the test process is
    killed.
"""

from zetcd.testing.cluster import Cluster
from zetcd.testing.messages import ClusterError, Member

__all__ = ["Cluster", "ClusterError", "Member"]
