"""Saves a data directory and puts it back, as kubeadm does around a failed upgrade."""

import shutil
from pathlib import Path

from tests.integration.cluster import Node


def copy_over(source: Path, target: Path) -> None:
    """Copy a directory as kubeadm does, overwriting files in place and never deleting any."""
    ignore = shutil.ignore_patterns("run")
    shutil.copytree(
        source, target, ignore=ignore, copy_function=shutil.copyfile, dirs_exist_ok=True
    )


def roll_back(node: Node, backup: Path) -> None:
    shutil.rmtree(node.data_dir / "member")
    copy_over(backup, node.data_dir)
