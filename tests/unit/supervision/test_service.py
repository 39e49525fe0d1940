"""Tests for how a member detects the service manager or tool that is running it."""

from __future__ import annotations

import pytest

from zetcd.commands.local import LocalOptions, prepare
from zetcd.config import Config
from zetcd.messages.health import Service
from zetcd.supervision.service import service_of


@pytest.mark.parametrize(
    ("group", "notifies", "unit"),
    [
        ("0::/system.slice/etcd.service", True, "etcd"),
        ("0::/system.slice/zetcd.service", False, "zetcd"),
        ("0::/system.slice/cron.service", False, ""),
        ("0::/", True, "zetcd"),
    ],
)
def test_a_unit_counts_if_it_is_the_members_own(tmp_path, group, notifies, unit):
    (tmp_path / "cgroup").write_text(f"{group}\n")
    assert service_of(Config(), notifies=notifies, cgroups=tmp_path / "cgroup") == Service(unit)


def test_a_node_of_a_local_cluster_names_its_directory(tmp_path):
    (node,) = prepare(LocalOptions(), tmp_path)
    assert service_of(node.config, notifies=False) == Service("", str(tmp_path))
    node.log_file.touch()
    assert service_of(node.config, notifies=False).has_log_files
