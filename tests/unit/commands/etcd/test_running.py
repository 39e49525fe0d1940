"""Tests for the output and exit codes of `zetcd etcd` in cases where no member is started."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from tests.environment import build_variables
from zetcd.commands.etcd.config_file import read_config_file
from zetcd.commands.etcd.flags import NO_V2


def run(*arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "zetcd", "etcd", *arguments],
        env={"PATH": "/usr/bin:/bin", **build_variables(), **environment},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )


def test_version_has_etcds_four_lines() -> None:
    done = run("--version")
    heads = [line.partition(":")[0] for line in done.stdout.splitlines()]
    assert heads == ["etcd Version", "Git SHA", "Go Version", "Go OS/Arch"]
    assert (done.returncode, done.stderr) == (0, "")


def test_help_names_every_flag_on_standard_output() -> None:
    done = run("--name", "a", "-h")
    assert done.returncode == 0
    assert "--listen-client-urls 'http://localhost:2379'" in done.stdout
    assert "Usage:" in done.stderr


def test_a_bad_flag_shows_the_usage_on_standard_error() -> None:
    done = run("--listen-clients=x")
    assert done.returncode == 2
    assert done.stderr.startswith("flag provided but not defined: -listen-clients\nUsage:\n")
    assert done.stdout == ""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "environment", "level", "message", "error"),
    [
        (["stray"], {}, "warn", "failed to verify flags", '"stray" is not a valid flag'),
        (
            ["--heartbeat-interval=300"],
            {},
            "warn",
            "failed to verify flags",
            "--election-timeout[1000ms] should be at least as 5 times as --heartbeat-interval[300ms]",
        ),
        (
            ["--config-file=/no/such"],
            {},
            "warn",
            "failed to verify flags",
            "open /no/such: no such file or directory",
        ),
        (
            ["--listen-peer-urls=unix://localhost:1"],
            {},
            "warn",
            "failed to verify flags",
            "must start with tcp:// or http:// or https://; write it as",
        ),
        (
            [
                "--listen-client-urls=http://127.0.0.1:1,https://127.0.0.1:1",
                "--advertise-client-urls=http://127.0.0.1:1",
                "--auto-tls",
            ],
            {},
            "warn",
            "failed to verify flags",
            "use a different port for each URL",
        ),
        (
            ["--name=a"],
            {"ETCD_NAME": "b"},
            "fatal",
            (
                "conflicting environment variable is shadowed by corresponding command-line flag "
                "(either unset environment variable or disable flag))"
            ),
            "",
        ),
    ],
)
def test_what_cannot_be_used_is_logged_as_etcd_does(
    arguments: list[str], environment: dict[str, str], level: str, message: str, error: str
) -> None:
    done = run(*arguments, **environment)
    assert done.returncode == 1
    line = json.loads(done.stderr.splitlines()[-1])
    assert list(line)[:4] == ["level", "ts", "caller", "msg"]
    assert (line["level"], line["msg"]) == (level, message)
    assert error in line.get("error", "")


@pytest.mark.slow
def test_etcds_other_programs_are_not_there_and_others_do() -> None:
    for name, instead in (("gateway", "use any TCP proxy"), ("grpc-proxy", "use etcd's own")):
        done = run(name, "start")
        assert done.returncode == 1
        assert done.stderr.startswith(f"zetcd etcd {name} is not implemented; {instead}")


@pytest.mark.slow
def test_a_stage_of_v2_that_is_gone_is_refused_in_etcds_words() -> None:
    done = run("--v2-deprecation=not-yet")
    assert done.returncode == 2
    assert done.stderr.startswith(
        'invalid value "not-yet" for flag -v2-deprecation: invalid value "not-yet"\n'
    )


@pytest.mark.slow
def test_every_way_to_enable_v2_is_explained() -> None:
    assert NO_V2 in run("--enable-v2").stderr
    # The invalid flag keeps the member from starting.
    assert NO_V2 in run("--discovery-fallback=proxy", ETCD_ENABLE_V2="true").stderr
    assert NO_V2 in read_config_file("etcd.yml", "enable-v2: true").warnings[0]
