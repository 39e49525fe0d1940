"""Tests a member that loses its disk and restarts with its old identity.

The member must recover automatically, and no acknowledged write may be lost.
"""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, Node, assert_same_history, client_of, wait_until
from tests.integration.joining import write_joining_config
from tests.integration.lost_disks import is_recovering, keys, put
from tests.ports import free_ports
from zetcd.client import Client
from zetcd.errors import ZetcdError

pytestmark = pytest.mark.integration


def lose_disk(node: Node, state: str) -> None:
    """Delete a stopped node's data directory and set its ``initial-cluster-state`` to ``state``."""
    shutil.rmtree(node.data_dir)
    config = node.config_path.read_text()
    node.config_path.write_text(config + f'initial-cluster-state = "{state}"\n')


@pytest.mark.parametrize("state", ["new", "existing"])
def test_an_empty_member_does_not_outvote_what_was_acknowledged(tmp_path: Path, state: str) -> None:
    with Cluster(tmp_path) as cluster:
        kept = cluster.leader()
        away, lost = cluster.followers()
        away.kill()
        put(kept, b"acknowledged")
        lost.kill()
        lose_disk(lost, state)
        kept.kill()
        # Neither of these two members has the acknowledged write on disk.
        away.start()
        lost.start()
        if state == "new":
            wait_until(lambda: is_recovering(lost), "the member knows that its log is new")
        with pytest.raises(ZetcdError), Client(away.endpoint, timeout=4.0) as client:
            client.get(b"acknowledged")
        kept.start()
        cluster.wait_serving()
        assert keys(lost) == {b"acknowledged"}
        wait_until(lambda: not is_recovering(lost), "the member is admitted")
        # The recovered member counts toward the quorum again, so the two remaining members form a majority.
        away.kill()
        put(lost, b"again")
        assert keys(kept) == {b"acknowledged", b"again"}
        away.start()
        assert_same_history(cluster)


def test_each_of_two_members_gets_over_the_loss_of_the_other_disk(tmp_path: Path) -> None:
    with Cluster(tmp_path, size=2) as cluster:
        for number, lost in enumerate(cluster.nodes):
            with client_of(cluster) as client:
                client.put(b"before%d" % number, b"")
            lost.kill()
            shutil.rmtree(lost.data_dir)
            lost.start_serving()
        assert keys(cluster.nodes[0]) == {b"before0", b"before1"}
        assert_same_history(cluster)


def test_one_member_becomes_two_without_a_learner(tmp_path: Path) -> None:
    """Follow the usual etcd procedure: run ``member add``, and then start the second member."""
    with Cluster(tmp_path, size=1) as cluster:
        first = cluster.nodes[0]
        put(first, b"a")
        second = Node("second", tmp_path / "second", free_ports(3))
        with Client(first.endpoint, timeout=20.0) as client:
            added = client.member_add((second.peer_url,))
        write_joining_config(second, added.members)
        cluster.nodes.append(second)
        second.start_serving()
        assert keys(second) == {b"a"}
        put(second, b"b")
        assert_same_history(cluster)
