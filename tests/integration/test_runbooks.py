"""etcd's runbooks, which take ``member/`` for all the data, on a real member."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, client_of
from zetcd.errors import ExitCode
from zetcd.utl.main import run

pytestmark = pytest.mark.integration


def test_a_restore_by_exchanging_member_is_refused_until_it_is_whole(tmp_path: Path) -> None:
    saved, aside = tmp_path / "saved.db", tmp_path / "aside"
    with Cluster(tmp_path, 1) as cluster:
        (node,) = cluster.nodes
        with client_of(cluster) as client, saved.open("wb") as file:
            client.put(b"key", b"saved")
            client.save_snapshot(file.write)
            client.put(b"key", b"spoiled")
        assert node.stop() == 0
        member = ["--name", node.name, "--initial-advertise-peer-urls", node.peer_url]
        assert run(["snapshot", "restore", str(saved), "--data-dir", str(aside), *member]) == 0

        shutil.rmtree(node.data_dir / "member")
        (aside / "member").rename(node.data_dir / "member")
        code, said = node.run_refused()
        assert code == ExitCode.DATA_DIR, said
        assert "restored at revision 2" in said
        assert "first started" in said
        for command in (["force-new-cluster"], ["export", str(tmp_path / "mixed.db")]):
            assert run([*command, "--data-dir", str(node.data_dir)]) == ExitCode.DATA_DIR

        for name in ("wal", "db"):
            (node.data_dir / name).rename(tmp_path / name)
        (aside / "wal").rename(node.data_dir / "wal")
        node.start_serving()
        with client_of(cluster) as client:
            assert client.get(b"key").kvs[0].value == b"saved"
