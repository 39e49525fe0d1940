"""Tests what the command-line tools do differently in the image that replaces etcd's."""

import subprocess
from pathlib import Path

import pytest

from zetcd.commands.etcd_image import IMAGE_VARIABLE, warn_if_outside_volume
from zetcd.commands.recovery.steps import _move_line


@pytest.fixture(autouse=True)
def _in_image(monkeypatch):
    monkeypatch.setenv(IMAGE_VARIABLE, "1")


def test_only_the_etcd_image_sets_the_variable():
    stages = (Path(__file__).parents[3] / "deploy/Containerfile").read_text().split("\nFROM ")
    assert [each for each in stages if f"ENV {IMAGE_VARIABLE}=1" in each] == stages[-1:]


def test_a_file_outside_the_volumes_is_warned_of(monkeypatch, capsys):
    monkeypatch.chdir("/")
    warn_if_outside_volume(Path("snapshot.db"))
    assert " /snapshot.db " in capsys.readouterr().err
    warn_if_outside_volume(Path("dev/shm/snapshot.db"))
    monkeypatch.delenv(IMAGE_VARIABLE)
    warn_if_outside_volume(Path("snapshot.db"))
    assert not capsys.readouterr().err


def test_a_recovery_plan_keeps_old_files_on_the_volume(tmp_path, monkeypatch):
    monkeypatch.setattr(Path, "is_mount", lambda path: path == tmp_path)
    names = ["before-recovery-1", "before-recovery-2"]
    for name in names:
        (tmp_path / "wal").mkdir()
        subprocess.run(["sh", "-c", _move_line(tmp_path, f".{name}")], check=True)
    assert sorted(each.parent.name for each in tmp_path.rglob("wal")) == names
