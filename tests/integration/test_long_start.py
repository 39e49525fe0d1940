"""Checks that the supervisor waits for a checkpoint to load as long as it makes progress, and no longer."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.environment import build_variables
from tests.integration.cluster import Cluster, Node, wait_until
from zetcd.client import Client
from zetcd.errors import ExitCode
from zetcd.runtime.files.checkpoints import SLICE_BYTES

pytestmark = pytest.mark.integration

SLICES = 12
CHECKPOINTS = "snapshot-count = 1\n[snapshot]\nlog-bytes-min = 0"
IMPATIENT = "[supervisor]\nstart-seconds-max = 3\nsilent-seconds-max = 2"
#: Uses CPU time before each report of progress, so that the length of a load does not depend on the machine.
SLOW_SLICES = """
import sys, time

def spin(event, arguments):
    if event == "open" and str(arguments[0]).endswith("apply-progress") and arguments[1] == "w":
        end = time.process_time() + {seconds}
        while time.process_time() < end:
            pass

sys.addaudithook(spin)
"""


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    """Yield a stopped member that has a checkpoint of at least `SLICES` slices, and no store."""
    with Cluster(tmp_path, 1, extra=CHECKPOINTS) as cluster:
        (node,) = cluster.nodes

        def is_checkpointed() -> bool:
            client.put(b"key", os.urandom(SLICE_BYTES))
            return int(node.actor("snapshot-0").facts.get("checkpoint_index", "0")) >= index

        with Client(node.endpoint) as client:
            for _ in range(SLICES):
                client.put(b"key", os.urandom(SLICE_BYTES))
            index = client.status().raft_index
            wait_until(is_checkpointed, "a checkpoint has the values")
        node.stop()
        shutil.rmtree(node.config.disk_store_dir())
        node.write_config(node.config.initial_cluster, IMPATIENT)
        yield node


def start_slowly(node: Node, load_seconds: float) -> None:
    checkpoint_bytes = max(
        each.stat().st_size for each in Path(node.config.snapshot_dir()).iterdir()
    )
    seconds = load_seconds / min(100, checkpoint_bytes // SLICE_BYTES)
    (node.directory / "sitecustomize.py").write_text(SLOW_SLICES.format(seconds=seconds))
    node.environment = build_variables(node.directory)
    node.start()


def test_a_load_that_progresses_outlasts_the_start_timeout(node: Node) -> None:
    start_slowly(node, load_seconds=7)
    progress = wait_until(lambda: node.actor("apply-0").facts.get("progress"), "progress shows")
    assert progress.startswith("loading a checkpoint")
    wait_until(node.is_serving, "the member serves")
    assert "loading a checkpoint" in node.log()


def test_a_load_that_hangs_stops_the_member(node: Node) -> None:
    start_slowly(node, load_seconds=1e6)
    assert node.wait_exit(node.processes()) == ExitCode.FAILED
    assert "apply-0 did not start" in node.log()
