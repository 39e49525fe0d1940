"""Checks that a member serves neither an empty store in place of its data, nor an outdated import."""

import re
import shlex
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, Node, wait_until
from tests.integration.lost_disks import keys, put
from tests.other_disk import beside_the_disk
from tests.unit.commands.zetcdutl.etcd_directories import unpack
from zetcd.commands.zetcdutl.main import run
from zetcd.errors import ExitCode
from zetcd.runtime.files.served import record_path

pytestmark = pytest.mark.integration


def test_members_whose_disks_are_missing_rejoin_but_found_nothing(tmp_path: Path) -> None:
    with beside_the_disk(tmp_path) as home:
        cluster = Cluster(tmp_path, size=3)
        for node in cluster.nodes:
            node.config_path = Path(shutil.move(node.config_path, home / f"{node.name}.toml"))
        with cluster:
            first = cluster.nodes[0]
            put(first, b"a")
            for node in cluster.nodes:
                wait_until(record_path(node.config_path).exists, f"{node.name} has a record")
            first.kill()
            shutil.rmtree(first.data_dir)
            first.start_serving()
            assert keys(first) == {b"a"}

            for node in cluster.nodes:
                node.kill()
                shutil.rmtree(node.data_dir)
            with ThreadPoolExecutor() as threads:
                refusals = list(threads.map(Node.run_refused, cluster.nodes))
            assert [code for code, _ in refusals] == [ExitCode.JOIN] * 3
            for node, (_, said) in zip(cluster.nodes, refusals, strict=True):
                subprocess.run(shlex.split(re.search("run: (.+?) ;", said)[1]), check=True)
                node.start()
            wait_until(first.is_serving, "the empty cluster serves")
            assert keys(first) == set()


def test_etcds_progress_stops_an_import_only_until_it_has_served(tmp_path: Path) -> None:
    unpack(tmp_path)
    store, later = (tmp_path / each / "member/snap/db" for each in ("n1", "n3"))
    imported = store.read_bytes()
    cluster = Cluster(tmp_path / "nodes", size=1)
    (node,) = cluster.nodes
    options = [f"--data-dir={node.data_dir}", f"--name={node.name}"]
    options += [f"--initial-cluster={node.config.initial_cluster}"]
    assert (
        run(["import", str(store), *options, f"--initial-advertise-peer-urls={node.peer_url}"]) == 0
    )
    shutil.copy(later, store)
    code, said = node.run_refused()
    assert (code, "zetcdutl import" in said) == (ExitCode.DATA_DIR, True)
    store.write_bytes(imported)
    with cluster:
        put(node, b"a")
        node.stop()
        shutil.copy(later, store)
        node.start_serving()
