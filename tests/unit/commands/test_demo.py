"""Tests that the commands suggested by the demo can be run exactly as printed."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from zetcd.commands.demo import next_steps


def test_names_every_endpoint(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.argv", ["zetcd"])
    lines = next_steps(["tcp://a:1", "tcp://b:2"])
    assert lines[1:3] == [
        "  export ETCDCTL_ENDPOINTS=tcp://a:1,tcp://b:2",
        "  zetcdctl put key value",
    ]


def test_a_command_beside_this_one_is_named_with_its_path(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    directory = tmp_path / "Ada's files"
    directory.mkdir()
    (directory / "zetcdctl").touch()
    monkeypatch.setattr("sys.argv", [str(directory / "zetcd")])
    assert shlex.split(next_steps(["tcp://a:1"])[2])[:2] == [f"{directory}/zetcdctl", "put"]
