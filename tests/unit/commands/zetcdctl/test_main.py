"""Tests that run zetcdctl as a process against a scripted server, and check its output and exit code."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator, Mapping

import click
import pytest

from tests.unit.client.dialogue import put_event, watch_created, watch_events
from tests.unit.client.scripted_server import (
    Received,
    ScriptedServer,
    answer_store,
    refuse,
    welcome,
)
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.main import root, run
from zetcd.errors import NoSpace
from zetcd.messages.client import NEED_LEADER, FrameType
from zetcd.messages.cluster import StatusRequest, StatusResponse
from zetcd.messages.kv import PutRequest, TxnRequest, TxnResponse
from zetcd.messages.watch import WatchCreateRequest, WatchResponse

#: Flags for an unreachable endpoint, used with commands that try to look up member names.
NOBODY = ("--endpoints=tcp://127.0.0.1:9", "--command-timeout=100ms")


def ctl(
    server: ScriptedServer,
    *arguments: str,
    stdin: bytes = b"",
    variables: Mapping[str, str] | None = None,
) -> subprocess.CompletedProcess[bytes]:
    """Run zetcdctl against ``server``."""
    environment = {**os.environ, "ETCDCTL_ENDPOINTS": server.endpoint, **(variables or {})}
    return subprocess.run(
        [sys.executable, "-m", "zetcd.commands.zetcdctl.main", *arguments],
        input=stdin,
        env=environment,
        capture_output=True,
        check=False,
        timeout=30,
    )


@pytest.mark.slow
def test_put_and_get_speak_as_etcdctl_does() -> None:
    with ScriptedServer() as server:
        assert ctl(server, "put", "k", "v").stdout == b"OK\n"
        done = ctl(server, "get", "k")
    assert (done.returncode, done.stdout, done.stderr) == (0, b"k\nv\n", b"")


@pytest.mark.slow
def test_a_value_comes_from_stdin_byte_for_byte() -> None:
    with ScriptedServer() as server:
        assert ctl(server, "put", "k", stdin=b"\xff\x00\n").stdout == b"OK\n"
        assert server.store[b"k"].value == b"\xff\x00\n"
        assert ctl(server, "get", "k", "--print-value-only").stdout == b"\xff\x00\n\n"


def test_keys_that_are_no_text_and_values_like_flags_are_passed_on() -> None:
    with ScriptedServer() as server:
        arguments: list[str | bytes] = [
            sys.executable,
            "-m",
            "zetcd.commands.zetcdctl.main",
            "put",
            "--",
            b"\xff",
            "--prefix",
        ]
        environment = {**os.environ, "ETCDCTL_ENDPOINTS": server.endpoint}
        subprocess.run(arguments, env=environment, check=True, capture_output=True, timeout=30)
        assert server.store[b"\xff"].value == b"--prefix"


@pytest.mark.slow
def test_global_flags_may_stand_anywhere_and_win_over_variables() -> None:
    with ScriptedServer() as server:
        for arguments in (
            ("-w", "json", "get", "k"),
            ("get", "k", "-w", "json"),
            ("get", "--write-out=json", "k"),
        ):
            done = ctl(server, *arguments, variables={"ETCDCTL_WRITE_OUT": "fields"})
            assert done.stdout.startswith(b'{"header":')
        done = ctl(server, "get", "k", "--hex=true", variables={"ETCDCTL_WRITE_OUT": "fields"})
        assert done.stdout.startswith(b'"ClusterID" : 193\n')


@pytest.mark.slow
def test_a_transaction_is_read_from_stdin() -> None:
    def answer(server: ScriptedServer, received: Received) -> None:
        if isinstance(received.body, TxnRequest):
            server.send(received, FrameType.RES, TxnResponse(server.header(), succeeded=True))

    stdin = b'value("k") = "v"\n\nput k "\\xff"\n\nget k\n\n'
    with ScriptedServer(answer) as server:
        assert ctl(server, "txn", stdin=stdin).stdout == b"SUCCESS\n"
        body = server.expect(FrameType.REQ).body
        assert isinstance(body, TxnRequest)
        assert body.success == (PutRequest(b"k", b"\xff"),)
        assert ctl(server, "txn", "-i", stdin=stdin).stdout.startswith(
            b"compares:\nsuccess requests (get,"
        )
        done = ctl(server, "txn", stdin=b"nonsense\n")
    assert (done.returncode, done.stderr) == (3, b"Error: malformed comparison: nonsense\n")


@pytest.mark.slow
def test_downgrade_times_out_if_only_the_status_is_answered() -> None:
    def answer(server: ScriptedServer, received: Received) -> None:
        if isinstance(received.body, StatusRequest):
            server.send(
                received, FrameType.RES, StatusResponse(server.header(), "3.6.0", 0, 0, 1, 1, 1)
            )

    with ScriptedServer(answer) as server:
        done = ctl(server, "downgrade", "enable", "0.14")
    assert done.returncode
    assert b"context deadline exceeded" in done.stderr


def answer_watch(server: ScriptedServer, received: Received) -> None:
    """Deliver one event, and then cancel the watch because of a compaction."""
    if isinstance(received.body, WatchCreateRequest):
        server.send(received, FrameType.WATCH, watch_created())
        server.send(received, FrameType.WATCH, watch_events(2, put_event(b"k", 11, b"a b")))
        canceled = WatchResponse(server.header(), 3, 0, canceled=True, compact_revision=30)
        server.send(received, FrameType.WATCH, canceled)


def watch_server() -> ScriptedServer:
    return ScriptedServer(answer_watch, hello=welcome(features=(NEED_LEADER,)))


def test_watch_prints_events_and_ends_with_an_error_when_canceled() -> None:
    with watch_server() as server:
        done = ctl(server, "watch", "--rev=5", "--prefix", "k")
        create = server.expect(FrameType.WATCH).body
    assert isinstance(create, WatchCreateRequest)
    assert (create.key, create.range_end, create.start_revision) == (b"k", b"l", 5)
    assert done.stdout == b"PUT\nk\na b\n"
    assert done.returncode == Exit.INTERRUPTED
    assert b"compact revision 30" in done.stderr


def test_watch_runs_a_program_for_each_event() -> None:
    script = "echo $ETCD_WATCH_REVISION $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY $ETCD_WATCH_VALUE"
    with watch_server() as server:
        done = ctl(server, "watch", "k", "--", "sh", "-c", script)
    assert done.stdout == b'PUT\nk\na b\n11 "PUT" "k" "a b"\n'


@pytest.mark.slow
def test_watch_takes_its_key_from_the_environment_and_lines_from_stdin() -> None:
    with watch_server() as server:
        ctl(server, "watch", variables={"ETCDCTL_WATCH_KEY": "x", "ETCDCTL_WATCH_RANGE_END": "y"})
        create = server.expect(FrameType.WATCH).body
        assert isinstance(create, WatchCreateRequest)
        assert (create.key, create.range_end) == (b"x", b"y")
        done = ctl(server, "watch", "-i", stdin=b"watch k --rev 7\n")
        assert done.stdout == b"PUT\nk\na b\n"
        assert ctl(server, "watch", "-i", stdin=b"look k\n").returncode == Exit.INVALID_INPUT


def test_an_error_of_the_server_is_printed_with_its_text() -> None:
    answer = refuse(NoSpace.number, NoSpace.code, NoSpace.text, NoSpace.retry)
    with ScriptedServer(answer) as server:
        done = ctl(server, "put", "k", "v")
    assert (done.returncode, done.stdout) == (1, b"")
    assert done.stderr == b"Error: etcdserver: mvcc: database space exceeded\n"


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        (["get"], Exit.BAD_ARGUMENTS),
        (["get", "a", "--prefix", "--from-key"], Exit.BAD_ARGUMENTS),
        (["get", "a", "--count-only"], Exit.BAD_ARGUMENTS),
        (["put"], Exit.BAD_ARGUMENTS),
        (["put", "a", "b", "--lease=xyz"], Exit.BAD_ARGUMENTS),
        (["put", "a", "b", "--ttl=9", "--lease=1"], Exit.BAD_ARGUMENTS),
        (["put", "a", "b", "--ttl=9", "--ignore-lease"], Exit.BAD_ARGUMENTS),
        (["put", "a", "b", "--ttl=soon"], Exit.ERROR),
        (["lease", "grant"], Exit.BAD_ARGUMENTS),
        (["lease", "grant", "soon"], Exit.BAD_ARGUMENTS),
        (["lease", "revoke", "xyz"], Exit.BAD_ARGUMENTS),
        (["compaction", "now"], Exit.BAD_ARGUMENTS),
        (["compaction", "9" * 20], Exit.BAD_ARGUMENTS),
        (["lease", "grant", "9" * 20], Exit.BAD_ARGUMENTS),
        (["lease", "revoke", "f" * 17], Exit.BAD_ARGUMENTS),
        (["move-leader", "f" * 17, *NOBODY], Exit.BAD_ARGUMENTS),
        (["move-leader", "leader", *NOBODY], Exit.BAD_ARGUMENTS),
        (["get", "a", "--rev=" + "9" * 20], Exit.ERROR),
        (["watch", "a", "--rev=soon"], Exit.ERROR),
        (["lock"], Exit.BAD_ARGUMENTS),
        (["elect", "n"], Exit.BAD_ARGUMENTS),
        (["get", "a", "-w", "protobuf"], Exit.BAD_FEATURE),
        (["get", "a", "--nonsense"], Exit.ERROR),
        (["get", "a", "--command-timeout=soon"], Exit.ERROR),
        (["get", "a", "--hex=maybe"], Exit.ERROR),
        (["get", "--rev"], Exit.ERROR),
        (["--endpoints=tcp://127.0.0.1:1", "--cert=c", "get", "a"], Exit.ERROR),
        (["--endpoints=https://127.0.0.1:1", "--cert=/none", "get", "a"], Exit.ERROR),
        (["--endpoints=http://127.0.0.1:1,tcp://127.0.0.1:1", "get", "a"], Exit.ERROR),
        (["check", "perf", "--load=huge"], Exit.BAD_ARGUMENTS),
        (
            ["--endpoints", "tcp://127.0.0.1:9", "--command-timeout=100ms", "get", "a"],
            Exit.BAD_CONNECTION,
        ),
    ],
)
def test_a_command_that_cannot_work_ends_with_etcdctls_exit_code(
    arguments: list[str], code: int, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(arguments) == code
    captured = capsys.readouterr()
    assert captured.err.startswith("Error: ")
    assert captured.err.count("\n") == 1


@pytest.mark.parametrize(
    "arguments",
    [
        ["check", "datascale"],
    ],
)
def test_what_is_not_implemented_says_so(
    arguments: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(arguments) == Exit.ERROR
    assert capsys.readouterr().err == "Error: not implemented yet\n"


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (["add"], "member name not provided"),
        (["add", "n"], "member peer urls not provided"),
        (["add", "n", "tcp://h:1"], "too many arguments, did you mean --peer-urls=tcp://h:1"),
        (["remove"], "member ID is not provided"),
        (["remove", "1", "2"], "member ID is not provided"),
        (["remove", "xyz", *NOBODY], "bad member ID arg"),
        (["update", "1"], "member peer urls not provided"),
        (["update", "--peer-urls=tcp://h:1"], "member ID is not provided"),
        (["replace"], "requires exactly one argument"),
        (["replace", "n", "--peer-urls=h:2380"], "invalid URL 'h:2380' in --peer-urls"),
        (["replace", "n", "--peer-urls=https://h"], "invalid URL 'https://h' in --peer-urls"),
        # This abbreviation keeps the meaning that it had before `replace` was added.
        (["re"], "member ID is not provided"),
        (["promote", "1ffffffffffffffff", *NOBODY], "bad member ID arg"),
    ],
)
def test_a_change_of_members_that_is_not_complete_is_refused_here(
    arguments: list[str], said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["member", *arguments]) == Exit.BAD_ARGUMENTS
    assert said in capsys.readouterr().err


def test_help_version_options_and_completion_need_no_server(
    capfdbinary: pytest.CaptureFixture[bytes],
) -> None:
    for arguments, text in (
        (["--help"], b"move-leader"),
        (["get", "--help"], b"--sort-by"),
        (["--hex", "member"], b"promote"),
        (["version"], b"zetcdctl version: "),
        (["options"], b"--endpoints"),
        (["completion", "bash"], b"_ZETCDCTL_COMPLETE"),
    ):
        assert run(arguments) == 0
        assert text in capfdbinary.readouterr().out


def test_a_short_command_imports_nothing_that_it_does_not_need() -> None:
    code = "import sys, zetcd.commands.zetcdctl.main, zetcd.commands.zetcdctl.keys; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, check=True, text=True)
    loaded = set(done.stdout.split())
    assert not loaded & {
        "asyncio",
        "rich",
        "uvloop",
        "structlog",
        "lmdb",
        "zetcd.config",
        "zetcd.core.raft",
    }


def test_an_application_has_the_native_transport_before_it_forks() -> None:
    code = "import sys, zetcd.client; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert {"zmq", "zetcd.client.transport", "zetcd.client.keyring"} <= set(loaded)


def test_the_store_of_the_scripted_server_is_what_put_wrote() -> None:
    with ScriptedServer(answer_store) as server:
        ctl(server, "put", "--endpoints", server.endpoint.removeprefix("tcp://"), "a", "b")
        assert server.store[b"a"].value == b"b"


@pytest.mark.parametrize(
    ("typed", "said"),
    [
        (["compact"], "Error: compaction command needs 1 argument\n"),
        (["lease", "gr"], "Error: lease grant command needs TTL argument\n"),
        (["member", "a"], "Error: member name not provided\n"),
        (
            ["nosuch"],
            'Error: unknown command "nosuch" for "zetcdctl"\nRun \'zetcdctl --help\' for usage.\n',
        ),
        (
            ["comp"],
            (
                'Error: unknown command "comp" for "zetcdctl"\n\nDid you mean this?\n\tcompaction\n'
                "\tcompletion\n\ttop\n\nRun 'zetcdctl --help' for usage.\n"
            ),
        ),
        (["member", ""], 'unknown command ""'),
        (["gte", "k"], "\tget\n"),
        (["get", "--nosuch", "k"], "Error: unknown flag: --nosuch\n"),
        (["get", "-x", "k"], "Error: unknown shorthand flag: 'x' in -x\n"),
        (["get", "k", "--rev"], "Error: flag needs an argument: --rev\n"),
    ],
)
def test_commands_are_found_and_missed_as_by_etcdctl(
    typed: list[str], said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    """The messages match those of etcdctl 3.6, apart from the program name."""
    assert run(typed) != 0
    assert said in capsys.readouterr().err


def commands_of(group: click.Group, path: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    """Yield the path of every command and group."""
    yield path
    context = click.Context(group)
    for name in group.list_commands(context):
        found = group.get_command(context, name)
        if isinstance(found, click.Group):
            yield from commands_of(found, (*path, name))
        else:
            yield (*path, name)


@pytest.mark.slow
@pytest.mark.parametrize("flag", ["-h", "--help"])
def test_every_command_shows_its_help(flag: str, capfdbinary: pytest.CaptureFixture[bytes]) -> None:
    paths = list(commands_of(root))
    assert ("member", "add") in paths
    for path in paths:
        assert run([*path, flag]) == 0, path
        shown = capfdbinary.readouterr().out
        assert shown.startswith(b"Usage: " + " ".join(("zetcdctl", *path)).encode())
        if path[:1] != ("help",):
            assert run(["help", *path]) == 0
            assert capfdbinary.readouterr().out == shown


def test_help_for_something_unknown(capfdbinary: pytest.CaptureFixture[bytes]) -> None:
    """As in etcdctl, an unknown topic is not an error, and the list of commands is printed."""
    assert run(["help", "nosuch"]) == 0
    captured = capfdbinary.readouterr()
    assert captured.err == b"Unknown help topic 'nosuch'\n"
    assert captured.out.startswith(b"Usage: zetcdctl [OPTIONS] COMMAND")
