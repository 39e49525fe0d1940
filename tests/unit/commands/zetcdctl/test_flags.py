"""Tests that zetcdctl reads flags and variables as etcdctl does."""

import socket

import pytest
from click.shell_completion import ShellComplete

from tests.unit.client.scripted_server import ScriptedServer
from zetcd.commands.zetcdctl.cli import Cli
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.main import root, run
from zetcd.commands.zetcdctl.quick_arguments import QuickCommand
from zetcd.messages.client import FrameType
from zetcd.messages.cluster import (
    DowngradeRequest,
    DowngradeResponse,
    StatusRequest,
    StatusResponse,
)
from zetcd.messages.kv import CompactionRequest, CompactionResponse


def parsed(line, monkeypatch):
    """Return the parameters and global flags of a line that may start with variables."""
    words = [each.replace("''", "") for each in line.split()]
    while words[0].startswith("ETCDCTL_"):
        monkeypatch.setenv(*words.pop(0).split("="))
    cli = Cli(profile={})
    context = root.make_context("zetcdctl", words, obj=cli)
    while rest := context._protected_args + context.args:
        name, command, rest = context.command.resolve_command(context, rest)
        context = command.make_context(name, rest, context)
    cli.read_variables()
    return context.params | {each: getattr(cli.flags, each) for each in cli.given}


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("del --prefix a --prefix=false", {"prefix": False, "arguments": (b"a",)}),
        ("--prefix=0 del a --prefix", {"prefix": True}),
        ("endpoint --cluster health --cluster=false", {"cluster": False}),
        ("--cluster=true endpoint health ''", {"cluster": True}),
        (
            "--endpoints a endpoint --endpoints '' health --endpoints=\"b\",c",
            {"endpoints": "a,b,c"},
        ),
        ("ETCDCTL_ENDPOINTS=a get k --endpoints b", {"endpoints": "b"}),
        ('ETCDCTL_ENDPOINTS="a" ETCDCTL_CACERT= get k', {"endpoints": "a", "cacert": None}),
        ("ETCDCTL_HEX=1 --hex get k --hex=false", {"hex": False}),
        ("ETCDCTL_HEX=yes ETCDCTL_DIAL_TIMEOUT=3 get k", {"hex": True, "dial_timeout": None}),
        ("ETCDCTL_HEX=maybe get k", {"hex": False}),
        ("ETCDCTL_COMMAND_TIMEOUT=0s get k", {"command_timeout": None}),
        ("--cacert '' get k --cacert a", {"cacert": "a"}),
        ("--limit 0x10 get k --rev=010 --stream", {"limit": 16, "rev": 10}),
        ("member --consistency s list -w=table", {"consistency": "s", "write_out": "table"}),
        ("lock name --ttl 0x10", {"ttl": 16}),
        ("txn -iwjson", {"interactive": True, "write_out": "json"}),
        ("--json member list -w table", {"write_out": "json"}),
        ("user add u --new-user-password --hex=false", {"new_user_password": "--hex=false"}),
        ("user add u --interactive=false --no-interactive=false", {"interactive": True}),
        ("--json lock -- name job -- -x", {"arguments": ("name", "job", "--", "-x")}),
        ("--user -- -- put - -- -1", {"user": "--", "arguments": (b"-", b"-1")}),
    ],
)
def test_what_a_line_means(line, expected, monkeypatch):
    found = parsed(line, monkeypatch)
    assert {each: found.get(each) for each in expected} == expected


@pytest.mark.parametrize(
    ("line", "code", "named"),
    [
        *((f"get k --{each}=", Exit.BAD_ARGUMENTS, each) for each in ("cacert", "cert", "key")),
        ("get k --limit=x --limit=1", Exit.ERROR, "--limit"),
        ("get k --prefix=", Exit.ERROR, "--prefix"),
        ("--prefix get k", Exit.ERROR, "--prefix"),
        ("lock name job --json", Exit.ERROR, "--json"),
        ("member list extra", Exit.ERROR, "extra"),
        ("make-mirror --dest-prefix a --no-dest-prefix b", Exit.BAD_ARGUMENTS, "--dest-prefix"),
        ("snapshot save /", Exit.INTERRUPTED, "/"),
        *(
            (f"{x} -w table", Exit.BAD_FEATURE, "table")
            for x in ("del k", "lock k", "member add k")
        ),
        ("move-leader 1 -w fields", Exit.BAD_FEATURE, "fields"),
    ],
)
def test_a_line_is_refused_before_any_work(line, code, named, capsys):
    with ScriptedServer(lambda *_: pytest.fail("a request was sent")) as server:
        assert run(["--endpoints", server.endpoint, *line.split()]) == code
    assert named in capsys.readouterr().err


def test_a_command_that_checks_no_flags_still_reads_the_variables(monkeypatch):
    def answer(server, received):
        if isinstance(received.body, DowngradeRequest):
            server.send(received, FrameType.RES, DowngradeResponse(server.header()))
        elif isinstance(received.body, StatusRequest):
            server.send(received, FrameType.RES, StatusResponse(server.header(), "", 1, 1, 1, 1, 1))

    with ScriptedServer(answer) as server:
        monkeypatch.setenv("ETCDCTL_ENDPOINTS", server.endpoint)
        assert run(["downgrade", "cancel"]) == 0


@pytest.mark.slow
def test_a_silent_endpoint_does_not_use_up_the_time_of_the_command():
    with ScriptedServer() as server, socket.create_server(("127.0.0.1", 0)) as silent:
        endpoints = f"tcp://127.0.0.1:{silent.getsockname()[1]},{server.endpoint}"
        timeouts = ["--dial-timeout=3s", "--command-timeout=3s"]
        assert run(["put", "k", "v", "--endpoints", endpoints, *timeouts]) == 0


def test_a_compaction_has_no_table_and_prints_its_usual_line(capsys):
    def answer(server, received):
        if isinstance(received.body, CompactionRequest):
            server.send(received, FrameType.RES, CompactionResponse(server.header()))

    with ScriptedServer(answer) as server:
        assert run(["--endpoints", server.endpoint, "compaction", "3", "-w", "table"]) == 0
    assert capsys.readouterr().out == "compacted revision 3\n"


def test_the_fast_path_follows_the_same_rules(monkeypatch):
    monkeypatch.setattr("sys.argv", ["etcdctl"])
    line = "--endpoints a:2379 get k --print-value-only --endpoints=b:2379 --print-value-only=0"
    command = QuickCommand(line.split(), {"ETCDCTL_ENDPOINTS": "c:2379", "ETCDCTL_USER": ""})
    assert (list(command.names), command.is_value_only) == (["a:2379", "b:2379"], False)
    for line in (
        "get k --cacert=",
        "--print-value-only get k",
        "endpoint health --print-value-only",
    ):
        with pytest.raises(ValueError, match=r"--cacert|--print-value-only|not a simple command"):
            QuickCommand(line.split(), {})


@pytest.mark.parametrize(
    ("typed", "start", "offered"),
    [
        ("--endpoints a", "mem", ["member"]),
        ("--hex member", "l", ["list"]),
        ("-w json get k --nonsense", "--pre", ["--prefix"]),
        ("du --consistency", "", ["l", "s"]),
    ],
)
def test_completion(typed, start, offered):
    found = ShellComplete(root, {}, "zetcdctl", "").get_completions(typed.split(), start)
    assert [each.value for each in found] == offered
