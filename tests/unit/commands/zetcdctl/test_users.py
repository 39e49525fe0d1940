"""Tests for the user, role and auth commands: the requests they send and their client-side validation."""

from __future__ import annotations

import io
import sys

import pytest

from tests.unit.client.scripted_server import Received, ScriptedServer, welcome
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.main import run
from zetcd.errors import RootRoleNotExist
from zetcd.messages.auth import (
    AuthEnableRequest,
    AuthEnableResponse,
    AuthenticateRequest,
    AuthenticateResponse,
    Permission,
    PermissionType,
    RoleAddRequest,
    RoleAddResponse,
    RoleGrantPermissionRequest,
    RoleGrantPermissionResponse,
    RoleRevokePermissionRequest,
    RoleRevokePermissionResponse,
    UserAddRequest,
    UserAddResponse,
    UserChangePasswordRequest,
    UserChangePasswordResponse,
    UserGrantRoleRequest,
    UserGrantRoleResponse,
)
from zetcd.messages.base import Message
from zetcd.messages.client import WRITE_RATE, ClientHello, ErrorBody, FrameType
from zetcd.messages.limits import Limit, LimitSetRequest, LimitSetResponse

RESPONSES: dict[type[Message], type[Message]] = {
    AuthEnableRequest: AuthEnableResponse,
    AuthenticateRequest: AuthenticateResponse,
    RoleAddRequest: RoleAddResponse,
    RoleGrantPermissionRequest: RoleGrantPermissionResponse,
    RoleRevokePermissionRequest: RoleRevokePermissionResponse,
    UserAddRequest: UserAddResponse,
    UserChangePasswordRequest: UserChangePasswordResponse,
    UserGrantRoleRequest: UserGrantRoleResponse,
    LimitSetRequest: LimitSetResponse,
}


def agree(server: ScriptedServer, received: Received) -> None:
    """Send a success response to every request."""
    if received.type is FrameType.REQ:
        server.send(received, FrameType.RES, RESPONSES[type(received.body)](server.header()))  # type: ignore[call-arg]


def requested(arguments: list[str]) -> Message | None:
    """Run a command and return the request that it sends."""
    with ScriptedServer(agree, hello=welcome(features=(WRITE_RATE,))) as server:
        assert run(["--endpoints", server.endpoint, *arguments]) == 0
        return server.expect(FrameType.REQ).body


@pytest.fixture
def typed(monkeypatch: pytest.MonkeyPatch) -> io.BytesIO:
    """Replace stdin with an in-memory buffer."""
    stdin = io.BytesIO()
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(stdin))
    return stdin


def grant(kind: PermissionType, key: bytes, end: bytes = b"") -> RoleGrantPermissionRequest:
    return RoleGrantPermissionRequest("r", Permission(kind, key, end))


@pytest.mark.parametrize(
    ("arguments", "request_"),
    [
        (["user", "add", "al:a:b"], UserAddRequest("al", "a:b")),
        (["user", "add", "a:l", "--new-user-password=pw"], UserAddRequest("a:l", "pw")),
        (["user", "add", "a:l", "--no-password"], UserAddRequest("a:l", "", no_password=True)),
        (["role", "grant-permission", "r", "Read", "k"], grant(PermissionType.READ, b"k")),
        (["role", "grant", "r", "write", "a", "c"], grant(PermissionType.WRITE, b"a", b"c")),
        (
            ["role", "grant", "r", "readwrite", "/x/", "--prefix"],
            grant(PermissionType.READWRITE, b"/x/", b"/x0"),
        ),
        (
            ["role", "grant", "r", "read", "z", "--from-key"],
            grant(PermissionType.READ, b"z", b"\0"),
        ),
        (["role", "grant", "r", "read", ""], grant(PermissionType.READ, b"\0")),
        (["role", "grant", "r", "read", "", "--prefix"], grant(PermissionType.READ, b"\0", b"\0")),
        (
            ["role", "revoke-permission", "r", "/x/", "--prefix"],
            RoleRevokePermissionRequest("r", b"/x/", b"/x0"),
        ),
        (
            ["limit", "set", "user", "al", "--requests=5", "--watches", "6", "--leases", "7"],
            LimitSetRequest(Limit("al", b"", 5, 6, 7)),
        ),
        (
            ["limit", "set", "prefix", "/x/", "--keys", "8", "--bytes", "9KiB"],
            LimitSetRequest(Limit(prefix=b"/x/", keys=8, stored_bytes=9216)),
        ),
        (
            ["limit", "set", "user", "al", "--keys", "8", "--write-rate", "2KiB"],
            LimitSetRequest(Limit("al", keys=8, write_rate=2048)),
        ),
    ],
)
def test_a_command_asks_for_what_was_typed(arguments: list[str], request_: Message) -> None:
    assert requested(arguments) == request_


def test_a_password_is_asked_for_twice_and_never_shown(
    typed: io.BytesIO, capsys: pytest.CaptureFixture[str]
) -> None:
    typed.write(b"secret pw\nsecret pw\n")
    typed.seek(0)
    assert requested(["user", "add", "al"]) == UserAddRequest("al", "secret pw")
    shown = capsys.readouterr()
    assert shown.out == "User al created\n"
    assert shown.err == "Password of al: \nType password of al again for confirmation: \n"


@pytest.mark.parametrize("flag", ["--interactive=false", "--interactive=0", "--no-interactive"])
def test_a_password_is_a_whole_line_of_stdin(flag: str, typed: io.BytesIO) -> None:
    typed.write(b" pw more \r\nrest\n")
    typed.seek(0)
    assert requested(["user", "passwd", "al", flag]) == UserChangePasswordRequest("al", " pw more ")


@pytest.mark.parametrize(
    ("lines", "said"),
    [
        (b"\n", "empty password: type one, or create the user with user add --no-password"),
        (b"a\nb\n", "given passwords are different"),
        (b"\xff\n", "the password is not valid UTF-8"),
    ],
)
def test_a_password_that_is_none_is_refused(
    lines: bytes, said: str, typed: io.BytesIO, capsys: pytest.CaptureFixture[str]
) -> None:
    typed.write(lines)
    typed.seek(0)
    assert run(["user", "add", "al"]) == Exit.BAD_ARGUMENTS
    assert capsys.readouterr().err.endswith(f"Error: {said}\n")


@pytest.mark.parametrize(
    ("flags", "token"),
    [(["--auth-jwt-token=t", "--user=al"], "t"), (["--user=al:a:l"], ""), ([], "")],
)
def test_who_is_asking(flags: list[str], token: str) -> None:
    with ScriptedServer(agree) as server:
        assert run(["--endpoints", server.endpoint, *flags, "role", "add", "r"]) == 0
        hello = server.expect(FrameType.HELLO).body
        request = server.expect(FrameType.REQ).body
    assert isinstance(hello, ClientHello)
    assert hello.token == token
    logs_in = flags == ["--user=al:a:l"]
    assert request == (AuthenticateRequest("al", "a:l") if logs_in else RoleAddRequest("r"))


def test_enabling_gives_root_the_role_that_it_lacks(capsys: pytest.CaptureFixture[str]) -> None:
    asked: list[Message | None] = []

    def answer(server: ScriptedServer, received: Received) -> None:
        if received.type is FrameType.REQ:
            asked.append(received.body)
            if len(asked) == 1:
                error = RootRoleNotExist
                body = ErrorBody(error.number, error.code, error.text, error.retry)
                server.send(received, FrameType.ERR, body)
            else:
                agree(server, received)

    with ScriptedServer(answer) as server:
        assert run(["--endpoints", server.endpoint, "auth", "enable"]) == 0
    assert asked == [
        AuthEnableRequest(),
        RoleAddRequest("root"),
        UserGrantRoleRequest("root", "root"),
        AuthEnableRequest(),
    ]
    assert capsys.readouterr().out == "Authentication Enabled\n"


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ("user add", "user add command requires user name as its argument"),
        ("user add :pw", "empty user name is not allowed"),
        ("user delete", "user delete command requires user name as its argument"),
        ("user get a b", "user get command requires user name as its argument"),
        ("user passwd", "user passwd command requires user name as its argument"),
        ("user list a", "user list command requires no arguments"),
        (
            "user grant-role a",
            "user grant command requires user name and role name as its argument",
        ),
        ("user revoke-role a", "user revoke-role requires user name and role name as its argument"),
        ("role add", "role add command requires role name as its argument"),
        ("role delete", "role delete command requires role name as its argument"),
        ("role get", "role get command requires role name as its argument"),
        ("role list a", "role list command requires no arguments"),
        (
            "role grant-permission r read",
            "role grant command requires role name, permission type, and key [endkey] as its argument",
        ),
        ("role grant-permission r own k", "invalid permission type: own"),
        (
            "role revoke-permission r",
            "role revoke-permission command requires role name and key [endkey] as its argument",
        ),
        (
            "role grant-permission r read a --prefix --from-key",
            "--from-key and --prefix flags are mutually exclusive",
        ),
        (
            "role grant-permission r read a b --prefix",
            "unexpected endkey argument with --prefix flag",
        ),
        (
            "role revoke-permission r a b --from-key",
            "unexpected endkey argument with --from-key flag",
        ),
        (
            "limit set",
            "limit set command requires either 'user NAME' or 'prefix KEY' as its arguments",
        ),
        (
            "limit set key k",
            "limit set command requires either 'user NAME' or 'prefix KEY' as its arguments",
        ),
        (
            "limit set user u",
            (
                "limit set command requires at least one of --requests, --watches, --leases, --keys, --bytes, "
                "--write-rate, --request-keys, --response-bytes or --connections"
            ),
        ),
        ("limit set user u --requests 0", "--requests must be a positive integer, got '0'"),
        ("limit set user u --leases 1KiB", "--leases must be a positive integer, got '1KiB'"),
        (
            "limit set prefix p --bytes 5x",
            "--bytes must be a positive integer with an optional unit (for example, 500000 or 64MiB), got '5x'",
        ),
        (
            "limit remove p",
            "limit remove command requires either 'user NAME' or 'prefix KEY' as its arguments",
        ),
        ("limit list all", "limit list command does not accept any arguments"),
        ("auth enable now", "auth enable command does not accept any arguments"),
        ("auth disable now", "auth disable command does not accept any arguments"),
        ("auth status now", "auth status command does not accept any arguments"),
    ],
)
def test_what_makes_no_sense_is_refused_in_etcdctls_words(
    arguments: str, said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(arguments.split()) == Exit.BAD_ARGUMENTS
    assert capsys.readouterr().err == f"Error: {said}\n"
