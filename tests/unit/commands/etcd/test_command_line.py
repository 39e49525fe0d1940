"""Tests that command-line parsing matches the behavior of Go's flag package."""

from __future__ import annotations

import pytest

from zetcd.commands.etcd.command_line import (
    HelpRequested,
    ShadowedVariable,
    UsageError,
    add_environment,
    read_command_line,
    unrecognized,
    variable_of,
)
from zetcd.commands.etcd.settings import LauncherError, Settings


@pytest.mark.parametrize(
    ("arguments", "given", "rest"),
    [
        (["--name", "a"], {"name": "a"}, ()),
        (["-name=a"], {"name": "a"}, ()),
        (["--name=a=b"], {"name": "a=b"}, ()),
        (["--name="], {"name": ""}, ()),
        (["--name", "--data-dir"], {"name": "--data-dir"}, ()),
        (["--name", "a", "--name", "b"], {"name": "b"}, ()),
        (["--auto-tls"], {"auto-tls": True}, ()),
        (["--auto-tls=false"], {"auto-tls": False}, ()),
        (["--auto-tls", "false"], {"auto-tls": True}, ("false",)),
        (["stray", "--name", "a"], {}, ("stray", "--name", "a")),
        (["--", "--name"], {}, ("--name",)),
        (["-"], {}, ("-",)),
        (["--grpc-keepalive-timeout", "1m"], {"grpc-keepalive-timeout": 60.0}, ()),
        (
            ["--experimental-initial-corrupt-check"],
            {"experimental-initial-corrupt-check": True},
            (),
        ),
        (["--snapshot", "x"], {"snapshot": "x"}, ()),
    ],
)
def test_reads(arguments: list[str], given: dict[str, object], rest: tuple[str, ...]) -> None:
    settings, remaining = read_command_line(arguments)
    assert (settings.given, remaining) == (given, rest)


@pytest.mark.parametrize(
    ("arguments", "why"),
    [
        (["--no-such-flag=1"], "flag provided but not defined: -no-such-flag"),
        (["---name"], "bad flag syntax: ---name"),
        (["--=x"], "bad flag syntax: --=x"),
        (["--name"], "flag needs an argument: -name"),
        (["--pre-vote=maybe"], 'invalid boolean value "maybe" for -pre-vote: parse error'),
        (
            ["--heartbeat-interval", "fast"],
            'invalid value "fast" for flag -heartbeat-interval: parse error',
        ),
        (
            ["--listen-client-urls", "localhost"],
            (
                'invalid value "localhost" for flag -listen-client-urls: '
                "URL scheme must be http, https, unix, or unixs: localhost"
            ),
        ),
    ],
)
def test_refuses(arguments: list[str], why: str) -> None:
    with pytest.raises(UsageError) as caught:
        read_command_line(arguments)
    assert str(caught.value) == why


@pytest.mark.parametrize("argument", ["-h", "--help", "-help"])
def test_help(argument: str) -> None:
    with pytest.raises(HelpRequested):
        read_command_line(["--name", "a", argument, "--unknown"])


# --- environment ----------------------------------------------------------------------------------


def test_the_variable_of_a_flag() -> None:
    assert variable_of("listen-client-urls") == "ETCD_LISTEN_CLIENT_URLS"


def test_a_variable_sets_what_no_flag_does() -> None:
    settings, _ = read_command_line(["--name", "a"])
    used = add_environment(
        settings, {"ETCD_SNAPSHOT_COUNT": "7", "ETCD_DATA_DIR": "", "PATH": "x", "NAME": "y"}
    )
    assert settings.values() == {"name": "a", "snapshot-count": 7}
    assert used == {"ETCD_SNAPSHOT_COUNT": "7"}


def test_a_variable_beside_its_flag_is_fatal() -> None:
    settings, _ = read_command_line(["--name", "a"])
    with pytest.raises(
        ShadowedVariable, match="is shadowed by corresponding command-line flag"
    ) as caught:
        add_environment(settings, {"ETCD_NAME": "a"})
    assert caught.value.variable == "ETCD_NAME"


def test_a_value_that_means_nothing_names_its_variable() -> None:
    with pytest.raises(LauncherError) as caught:
        add_environment(Settings(), {"ETCD_PRE_VOTE": "maybe"})
    assert str(caught.value) == 'invalid value "maybe" for ETCD_PRE_VOTE: parse error'


def test_what_images_and_kubernetes_set_does_no_harm() -> None:
    environment = {
        "ETCD_VERSION": "v3.5.16",
        "ETCD_PORT": "tcp://10.0.0.1:2379",
        "ETCD_SERVICE_HOST": "10.0.0.1",
    }
    settings = Settings()
    assert add_environment(settings, environment) == {}
    assert settings.given == {}
    assert unrecognized(environment) == ("ETCD_PORT", "ETCD_SERVICE_HOST", "ETCD_VERSION")


def test_variables_that_look_like_etcds() -> None:
    environment = {"ETCD_NAMES": "a", "ETCD_VERIFY": "all", "ETCD_NAME": "a", "ETCDCTL_API": "3"}
    assert unrecognized(environment) == ("ETCD_NAMES",)
