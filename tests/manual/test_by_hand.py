"""Runs every command in docs/by-hand.md, in page order."""

from __future__ import annotations

import pytest

from tests.manual.blocks import page_chapters
from tests.manual.terminal import ROOT, send_wheel, type_block


@pytest.mark.integration
@pytest.mark.timeout(1200)
def test_three_files_make_a_cluster_that_a_fourth_member_joins(cluster, tmp_path):
    send_wheel(cluster, ROOT, tmp_path)
    for blocks in page_chapters("by-hand.md").values():
        for block in blocks:
            type_block(cluster, block)
    for machine in cluster.values():
        assert "no problems found" in machine.run("zetcd config check config.toml")
        assert machine.run("zetcdctl get greeting --print-value-only") == "hello\n"
    assert "All 4 voting members are ok" in cluster["node1"].run("zetcdctl status --wait 2m")
