"""Tests that a relative path does not make a new member when a command runs in another directory."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from zetcd.commands.etcd.config_file import read_config_file
from zetcd.commands.etcd.running import configure
from zetcd.commands.main import main
from zetcd.config import load_config
from zetcd.errors import ConfigError, ExitCode
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_storage import LogOptions, open_log


def make_member(file):
    config = load_config(file)
    Path(config.data_dir, "member").mkdir(parents=True)
    options = LogOptions(cluster_id=1, member_id=1, segment_bytes=1 << 16)
    open_log(OSFileSystem(), config.wal_dir, options).close()


@pytest.fixture
def member(tmp_path, monkeypatch):
    """Return a function that makes a member beside its file, and then changes to an empty directory."""

    def make(text):
        file = tmp_path / "my home" / "config.toml"
        for each in (file.parent, tmp_path / "elsewhere"):
            each.mkdir()
        file.write_text(text.replace("TMP", str(tmp_path)))
        monkeypatch.chdir(file.parent)
        make_member(file)
        monkeypatch.chdir(tmp_path / "elsewhere")
        return file

    return make


@pytest.mark.parametrize(
    ("text", "keys"),
    [
        ("", ["data-dir"]),
        ('data-dir = "demo"', ["data-dir"]),
        ('data-dir = "demo"\nwal-dir = "TMP/log"', ["data-dir"]),
        ('data-dir = "TMP/demo"\nwal-dir = "log"', ["wal-dir"]),
        ('data-dir = "demo"\nwal-dir = "log"', ["data-dir", "wal-dir"]),
    ],
)
def test_a_member_beside_the_file_is_not_overlooked(member, monkeypatch, text, keys):
    file = member(text)
    with pytest.raises(ConfigError) as refused:
        load_config(file, checks_place=True)
    assert [each.key for each in refused.value.problems] == keys
    _, home = shlex.split(refused.value.problems[0].mend.partition("run: ")[2].partition(" ;")[0])
    monkeypatch.chdir(home)
    assert Path(load_config(file, checks_place=True).data_dir).is_dir()


@pytest.mark.parametrize(
    ("command", "code"),
    [
        ("supervise", ExitCode.CONFIG),
        ("config check", ExitCode.CONFIG),
        ("check", ExitCode.CONFIG),
        ("survivor", ExitCode.CONFIG),
        ("backup run --once --to .", ExitCode.CONFIG),
        ("status", ExitCode.FAILED),
    ],
)
def test_the_commands_say_the_same_and_make_nothing(member, command, code):
    file = member('data-dir = "demo"')
    done = CliRunner().invoke(main, [*command.split(), str(file)])
    assert (done.exit_code, f"{file.parent}/demo has one" in done.output) == (code, True), (
        done.output
    )
    assert not list(Path().iterdir())


def test_a_link_to_the_file_leads_to_the_member(member):
    file = member('data-dir = "demo"')
    Path("link.toml").symlink_to(file)
    with pytest.raises(ConfigError):
        load_config("link.toml", checks_place=True)


def test_paths_keep_their_meaning(member, tmp_path):
    file = member('data-dir = "demo"')
    make_member(file)
    assert load_config(file, checks_place=True).data_dir == f"{tmp_path}/elsewhere/demo"
    for written in ("new", f"{tmp_path}/elsewhere/new"):
        file.write_text(f'data-dir = "{written}"')
        assert load_config(file, checks_place=True).data_dir == f"{tmp_path}/elsewhere/new"


def test_the_same_holds_for_a_configuration_file_of_etcd(member):
    file = member('data-dir = "demo"').with_name("etcd.yaml")
    with pytest.raises(ConfigError, match="demo has one"):
        configure(read_config_file(str(file), "data-dir: demo\n"), {})
