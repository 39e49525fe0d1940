"""Tests for the command line: argument validation, output, and avoiding unnecessary imports."""

from __future__ import annotations

import json
import multiprocessing
import os
import subprocess
import sys
from pathlib import Path

import click
import pytest
from click.testing import CliRunner, Result

from tests.environment import build_variables
from tests.wording import mentions
from zetcd import __version__
from zetcd.commands.main import main
from zetcd.commands.zetcdutl.main import root as utl_root
from zetcd.errors import ExitCode


def invoke(*arguments: str) -> Result:
    return CliRunner().invoke(main, arguments)


def run(*arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, *arguments],
        env={**os.environ, **build_variables(), **environment},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.slow
def test_help_names_every_command_and_imports_none_of_the_server() -> None:
    program = (
        "import sys; from zetcd.commands.main import main\n"
        "try: main(['--help'])\n"
        "except SystemExit: print(sorted({'zmq', 'lmdb', 'rich', 'structlog'} & set(sys.modules)))"
    )
    *shown, imported = run("-c", program).stdout.splitlines()
    for command in ("config", "local", "status", "supervise", "version", "wal"):
        assert any(line.strip().startswith(command + " ") for line in shown), command
    assert imported == "[]"


def test_refuses_to_run_without_assertions() -> None:
    ended = run("-O", "-m", "zetcd", "version")
    assert ended.returncode == ExitCode.USAGE
    assert "assertions" in ended.stderr


def test_version() -> None:
    result = invoke("version")
    assert result.exit_code == 0
    assert result.output.startswith(f"zetcd {__version__}, ")
    assert "ZeroMQ" in result.output


def test_the_commands_of_the_log_are_found() -> None:
    result = invoke("wal", "dump", "--help")
    assert result.exit_code == 0
    assert "--json" in result.output


def test_config_check_prints_every_problem(tmp_path: Path) -> None:
    file = tmp_path / "bad.toml"
    file.write_text('nam = "a"\nelection-timeout = 100\nlisten-peer-urls = ["udp://x"]\n')
    result = invoke("config", "check", str(file))
    assert result.exit_code == ExitCode.CONFIG
    for part in ("nam = ", 'did you mean "name"?', "election-timeout = 100", "listen-peer-urls"):
        assert part in result.output


def test_config_check_of_a_good_file(tmp_path: Path) -> None:
    file = tmp_path / "good.toml"
    file.write_text('name = "a"\n')
    result = invoke("config", "check", str(file))
    assert (result.exit_code, result.output) == (0, f"{file}: no problems found\n")
    assert "election-timeout = 1000" in invoke("config", "check", "--show", str(file)).output


@pytest.mark.parametrize("charset", ["ascii", "latin-1"])
def test_the_shown_configuration_is_utf_8_in_every_locale(tmp_path: Path, charset: str) -> None:
    file = tmp_path / "good.toml"
    file.write_bytes('name = "né€"\n'.encode())
    result = CliRunner(charset).invoke(main, ["config", "check", "--show", str(file)])
    assert file.read_bytes() in result.stdout_bytes


def test_supervise_with_a_wrong_configuration(tmp_path: Path) -> None:
    result = invoke("supervise", str(tmp_path / "missing.toml"))
    assert result.exit_code == ExitCode.CONFIG
    assert "missing.toml" in result.output


def test_settings_belong_into_the_file_if_there_is_one(tmp_path: Path) -> None:
    file = tmp_path / "good.toml"
    file.write_text('name = "a"\n')
    result = invoke("supervise", str(file), "--name", "b", "--data-dir", "c")
    assert result.exit_code == ExitCode.USAGE
    assert (
        f"--name and --data-dir cannot be used with a configuration file; edit {file} instead"
        in " ".join(result.output.split())
    )


@pytest.mark.parametrize("arguments", [["--nodes", "0"], ["--nodes", "10"], ["--base-port", "80"]])
def test_local_refuses_what_it_cannot_do(arguments: list[str]) -> None:
    assert invoke("local", *arguments).exit_code == ExitCode.USAGE


def test_status_of_a_node_that_does_not_run(tmp_path: Path) -> None:
    result = invoke("status", "--data-dir", str(tmp_path / "data"))
    assert result.exit_code == ExitCode.FAILED
    assert mentions(result.stderr, "default: not running", " /", "does not exist")


def test_status_as_json_of_a_local_cluster_that_does_not_run(tmp_path: Path) -> None:
    for name in ("node0", "node1"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "config.toml").write_text(
            f'name = "{name}"\ndata-dir = "{tmp_path}/{name}/data"\n'
        )
    result = invoke("status", "--dir", str(tmp_path), "-w", "json")
    assert result.exit_code == ExitCode.FAILED
    nodes = json.loads(result.stdout)
    assert [(node["name"], node["state"]) for node in nodes] == [
        ("node0", "down"),
        ("node1", "down"),
    ]


def test_status_of_two_things_at_once(tmp_path: Path) -> None:
    result = invoke("status", "--dir", str(tmp_path), "--data-dir", "x")
    assert result.exit_code == ExitCode.USAGE


def test_status_of_a_directory_without_a_cluster(tmp_path: Path) -> None:
    result = invoke("status", "--dir", str(tmp_path))
    assert result.exit_code == ExitCode.USAGE
    assert "no nodes found in" in result.output


def test_status_takes_a_configuration_file_as_check_does(tmp_path: Path) -> None:
    file = tmp_path / "n.toml"
    file.write_text(f'name = "n7"\ndata-dir = "{tmp_path}/data"\n')
    assert invoke("status", str(file)).output == invoke("status", "--config", str(file)).output
    result = invoke("status", str(file), "--config", str(file))
    assert result.exit_code == ExitCode.USAGE
    assert "are mutually exclusive" in result.output


def command_paths(group, path=()):
    yield path
    context = click.Context(group)
    for name in group.list_commands(context):
        found = group.get_command(context, name)
        is_group = isinstance(found, click.Group)
        yield from command_paths(found, (*path, name)) if is_group else [(*path, name)]


def help_outcomes():
    """Return the exit code and the first word of each way to ask for a command's help."""
    results = {
        (program.name, *path, flag): CliRunner().invoke(program, [*path, flag])
        for program in (main, utl_root)
        for path in command_paths(program)
        if path != ("etcd",)  # This command has etcd-style help, which exits.
        for flag in ("-h", "--help")
    }
    return {words: (result.exit_code, result.output[:6]) for words, result in results.items()}


@pytest.mark.slow
def test_every_command_shows_its_help() -> None:
    # A command keeps the help flags of its first call, and other tests call commands without their group.
    with multiprocessing.get_context("spawn").Pool(1) as fresh:
        outcomes = fresh.apply(help_outcomes)
    assert len(outcomes) > 50
    assert outcomes == dict.fromkeys(outcomes, (0, "Usage:"))


@pytest.mark.slow
@pytest.mark.parametrize("command", ["supervise", "etcd"])
def test_a_log_file_that_cannot_be_opened_is_named(tmp_path: Path, command: str) -> None:
    log, data_dir = tmp_path / "none" / "x.log", tmp_path / "data"
    config = tmp_path / "config.toml"
    config.write_text(f'data-dir = "{data_dir}"\nlog-outputs = ["{log}"]\n')
    arguments = {
        "supervise": [str(config)],
        "etcd": ["--data-dir", str(data_dir), "--log-outputs", str(log)],
    }[command]
    ended = run("-m", "zetcd", command, *arguments)
    assert ended.returncode != ExitCode.OK
    line = json.loads(ended.stderr.splitlines()[-1])
    assert (line["setting"], line["file"]) == ("log-outputs", str(log))
    assert line["error"] == "No such file or directory"
    # The error uses the same log format as the command's other lines.
    assert ("msg" in line) == (command == "etcd")


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("# etcd\n\nname: one\n", "zetcd etcd --config-file"),
        ('{"name": "one"}', "zetcd etcd --config-file"),
        ("ETCD_NAME=one\n", "etcd environment variables"),
        ("# note: TOML\nname = one\n", "strings must be quoted"),
    ],
)
def test_a_configuration_of_etcd_is_recognized(tmp_path: Path, text: str, advice: str) -> None:
    (tmp_path / "config.toml").write_text(text)
    result = CliRunner().invoke(main, ["config", "check", str(tmp_path / "config.toml")])
    assert (result.exit_code, advice in result.stderr) == (ExitCode.CONFIG, True)


def test_config_check_finds_a_key_file_that_is_not_utf_8(tmp_path: Path) -> None:
    file, keys = tmp_path / "config.toml", tmp_path / "disk.keys"
    file.write_text(f'encryption-key-file = "{keys}"\n')
    assert invoke("config", "check", str(file)).exit_code == 0
    keys.write_text("# a key\n", encoding="utf-16")
    result = invoke("config", "check", str(file))
    assert result.exit_code == ExitCode.CONFIG
    assert "encryption-key-file" in result.output
    assert "UTF-8" in result.output


@pytest.mark.parametrize(
    ("command", "code"),
    [
        ("zetcd version", 1),
        ("zetcd etcd --version", 1),
        ("zetcdutl version", 1),
        ("zetcdctl version", 6),
    ],
)
def test_output_to_a_full_disk_fails_with_one_line(command: str, code: int) -> None:
    line = f"unset PYTHONUNBUFFERED; {Path(sys.executable).parent}/{command} >/dev/full"
    done = subprocess.run(["sh", "-c", line], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr.count("\n"), done.stderr[:7]) == (code, 1, "Error: ")


@pytest.mark.parametrize("port", [2380, 2381])
def test_config_check_points_out_an_advertised_peer_port_without_a_listener(port, tmp_path):
    file = tmp_path / "a.toml"
    file.write_text(
        f'listen-peer-urls = ["http://127.0.0.3:{port}"]\n'
        'initial-advertise-peer-urls = ["http://127.0.0.3:2380"]\n'
    )
    result = invoke("config", "check", str(file))
    assert result.exit_code == 0
    assert ("has no port 2380" in result.output) == (port != 2380)
