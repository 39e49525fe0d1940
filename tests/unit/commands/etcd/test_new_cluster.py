"""Tests that ``--force-new-cluster`` takes effect only once each time it is added to the settings."""

from __future__ import annotations

from pathlib import Path

import pytest
from structlog.testing import capture_logs

from tests.unit.offline.stopped_member import MEMBERS, files_of, log_of, members_of
from zetcd.commands.etcd.new_cluster import force_new_cluster, remove_marker
from zetcd.config.loading import config_from_table
from zetcd.errors import DataDirMismatch, InvalidArgument
from zetcd.messages.raft import ConfState


def test_it_acts_again_after_a_start_without_it(tmp_path: Path) -> None:
    files = files_of(tmp_path, log_of(*MEMBERS))
    config = config_from_table({"name": "a", "data-dir": str(files.paths.data_dir)})
    with capture_logs() as said:
        force_new_cluster(config)
        force_new_cluster(config)
        assert members_of(files) == ConfState((0xA1,))
        remove_marker(config)
        force_new_cluster(config)
    assert [each["event"].partition(":")[0] for each in said] == [
        "forced a new cluster",
        "ignoring --force-new-cluster because it was already applied",
    ]
    assert said[0]["removed-members"] == ("member (b2)", "member (c3)")


def test_without_data_there_is_nothing_to_go_on_from(tmp_path: Path) -> None:
    config = config_from_table({"name": "a", "data-dir": str(tmp_path / "none")})
    remove_marker(config)
    with pytest.raises(InvalidArgument, match="none was found in"):
        force_new_cluster(config)
    (tmp_path / "none" / "member" / "snap").mkdir(parents=True)
    (tmp_path / "none" / "member" / "snap" / "db").touch()
    with pytest.raises(DataDirMismatch, match="contains etcd data"):
        force_new_cluster(config)
