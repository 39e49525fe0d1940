"""Tests that all commands accept the same spellings of formats and times, and name the cause of an error."""

import json
import shlex
import subprocess
import sys
from contextlib import closing

import click
import pytest

from zetcd.commands.main import main as zetcd
from zetcd.commands.zetcdctl.cli import duration, number, seconds
from zetcd.errors import DataDirMismatch, ExitCode
from zetcd.runtime.files.given_directories import prepare_directory
from zetcd.runtime.files.runtime_directory import DataDirectory


def parsed(line):
    """Return the parameters that a zetcd command would receive."""
    command, words = zetcd, line.split()
    while isinstance(command, click.Group):
        command = command.get_command(click.Context(command), words.pop(0))
    return command.make_context("zetcd", words).params


@pytest.mark.parametrize(
    "line",
    [
        "status",
        "survivor",
        "check",
        "wal dump .",
        "backup list .",
        "backup get . k",
        "backup log . k",
    ],
)
def test_json_has_two_spellings(line):
    flags = {
        "--json": True,
        "-w json": True,
        "--write-out=json": True,
        "-w table": False,
        "": False,
    }
    assert {each: parsed(f"{line} {each}")["is_json"] for each in flags} == flags


def test_times_take_units():
    assert [seconds(each) for each in ("300", "5m", "1.1h", "1d", "-1")] == [
        300,
        300,
        3960,
        86_400,
        -1,
    ]
    assert duration("2min") == duration("2m") == 120
    assert parsed("operator --overlap 1d") == parsed("operator --overlap 24h")
    assert parsed("backup run --to . --every 5m") == parsed("backup run --to . --every 300")
    with pytest.raises(click.BadParameter, match="3600"):
        parsed("backup run --to . --every 2h")


@pytest.mark.parametrize(
    ("parse", "text", "advice"),
    [
        (seconds, "1500ms", "whole"),
        (seconds, "soon", "5m"),
        (duration, "30", "30s"),
        (number, "last", "integer"),
    ],
)
def test_a_wrong_number_is_shown_with_what_is_allowed(parse, text, advice):
    with pytest.raises(ValueError, match=f"{text}.*{advice}"):
        parse(text)


@pytest.mark.slow
def test_a_start_names_the_unexpanded_path_and_the_running_member(tmp_path):
    data_dir = tmp_path / "~" / "data"
    command = [sys.executable, "-m", "zetcd", "supervise", "--data-dir=~/data"]
    with closing(DataDirectory.open(data_dir)):
        done = subprocess.run(
            command, cwd=tmp_path, capture_output=True, text=True, check=False, timeout=60
        )
    events = {each["event"]: each for each in map(json.loads, done.stderr.splitlines())}
    assert done.returncode == ExitCode.DATA_DIR
    assert str(data_dir) in events["possible misconfiguration"]["reason"]
    assert events["cannot start"]["error"].startswith(f"data-dir {data_dir} is in use")


def test_advice_about_a_directory_quotes_its_path(tmp_path):
    target = tmp_path / "Ada's disk"
    (tmp_path / "data").symlink_to(target)
    with pytest.raises(DataDirMismatch) as raised:
        prepare_directory(tmp_path / "data", "data-dir")
    assert shlex.split(raised.value.detail.partition("run: ")[2]) == ["mkdir", "-p", str(target)]
