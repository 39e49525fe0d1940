"""Tests members whose old disk comes back or is rolled back to an earlier copy.

Such a member's vote must not cause known data to be lost. If its disk has the only copy of the data, that copy must be
preserved.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, Node, wait_until
from tests.integration.lost_disks import is_recovering, keys, put
from zetcd.client import Client
from zetcd.commands.zetcdutl.main import run
from zetcd.errors import ZetcdError

pytestmark = pytest.mark.integration


def put_back(node: Node, old: Path) -> None:
    shutil.rmtree(node.data_dir)
    old.rename(node.data_dir)


def counts(node: Node) -> bool:
    return dict(node.actor("raft-0").facts).get("log") == "counts"


def verdict(node: Node) -> str:
    command = [Path(sys.executable).with_name("zetcdctl"), "--endpoints", node.endpoint, "status"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def test_a_disk_that_is_mounted_again_does_not_vote_with_its_old_log(tmp_path: Path) -> None:
    with Cluster(tmp_path) as cluster:
        kept = cluster.leader()
        away, remounted = cluster.followers()
        remounted.kill()
        old = remounted.data_dir.rename(tmp_path / "unmounted")
        remounted.start_serving()
        wait_until(lambda: counts(remounted), "the new log is admitted")
        away.kill()
        put(kept, b"acknowledged")
        cluster.kill_all()
        put_back(remounted, old)
        away.start()
        remounted.start()
        wait_until(lambda: "log is outdated" in remounted.log(), "the member is told")
        wait_until(lambda: is_recovering(remounted), "the member is recovering")
        kept.start()
        wait_until(lambda: counts(remounted), "the old log is admitted again")
        assert keys(away) == {b"acknowledged"}


def test_the_member_with_the_only_copy_of_lost_writes_stops_and_keeps_them(tmp_path: Path) -> None:
    with Cluster(tmp_path) as cluster:
        kept = cluster.leader()
        away, copied = cluster.followers()
        away.kill()
        copied.kill()
        old = Path(shutil.copytree(copied.data_dir, tmp_path / "copy", ignore=_sockets))
        copied.start_serving()
        with Client(kept.endpoint, timeout=20.0) as client:
            for number in range(40):
                client.put(b"lost", b"only-copy-%d" % number)
        term = cluster.leader_and_term()[1]
        cluster.kill_all()
        put_back(copied, old)
        away.start()
        copied.start_serving()
        # Raise the term. Otherwise, the returning member could win an election, and the other two members would stop.
        while cluster.leader_and_term()[1] <= term:
            cluster.move_leader(cluster.followers()[0])
        put(away, b"newest")
        kept.start()
        wait_until(lambda: "is not serving data" in verdict(away), "the verdict names the member")
        for said in (verdict(away), verdict(kept)):
            assert "committed entries" in said
            assert "zetcd recover" in said
            assert "Wait" not in said
            assert "No leader" not in said
        with pytest.raises(ZetcdError), Client(kept.endpoint, timeout=0.5) as client:
            client.get(b"lost", serializable=True)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with pytest.raises(urllib.error.HTTPError, match="503") as refusal:
            opener.open(f"http://127.0.0.1:{kept.client_port}/readyz")
        refusal.value.close()
        kept.stop()
        assert run(["export", "--data-dir", str(kept.data_dir), str(tmp_path / "kept.db")]) == 0
        assert b"only-copy-39" in (tmp_path / "kept.db").read_bytes()


def _sockets(directory: str, names: list[str]) -> list[str]:
    return [name for name in names if Path(directory, name).is_socket()]
