"""Tests for the endpoint commands when members are unhealthy or all advertise the same address."""

from __future__ import annotations

import json

import pytest

from tests.unit.client.scripted_server import Received, ScriptedServer, answer_store, refuse
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.main import run
from zetcd.errors import NoLeader
from zetcd.messages.client import FrameType
from zetcd.messages.cluster import (
    REBUILDING,
    AlarmMember,
    AlarmRequest,
    AlarmResponse,
    AlarmType,
    Member,
    MemberListRequest,
    MemberListResponse,
    StatusResponse,
)


def answer_of(alarms: tuple[AlarmMember, ...] = (), members: tuple[Member, ...] = ()) -> object:
    """Return a handler that reports the given alarms and members, and serves other requests from the store."""

    def answer(server: ScriptedServer, received: Received) -> None:
        if isinstance(received.body, AlarmRequest):
            server.send(received, FrameType.RES, AlarmResponse(server.header(), alarms))
        elif isinstance(received.body, MemberListRequest):
            server.send(received, FrameType.RES, MemberListResponse(server.header(), members))
        else:
            answer_store(server, received)

    return answer


def test_a_member_with_an_alarm_is_not_healthy(capfd: pytest.CaptureFixture[str]) -> None:
    """The messages and the exit code match those of etcdctl."""
    alarms = (AlarmMember(1, AlarmType.NOSPACE), AlarmMember(2, AlarmType.CORRUPT))
    with ScriptedServer(answer_of(alarms)) as server:  # type: ignore[arg-type]
        at = ["--endpoints", server.endpoint, "endpoint", "health"]
        assert run(at) == Exit.ERROR
        said = f"{server.endpoint} is unhealthy: failed to commit proposal: Active Alarm(s): "
        assert capfd.readouterr().err == f"{said}NOSPACE CORRUPT \nError: unhealthy cluster\n"
        assert run([*at, "-w", "json"]) == Exit.ERROR
        (shown,) = json.loads(capfd.readouterr().out)
    assert (shown["health"], shown["error"]) == (False, "Active Alarm(s): NOSPACE CORRUPT ")


def status_with(*errors: tuple[str, ...]) -> object:
    """Return a handler whose status responses have the given errors in turn, and then repeat the last."""
    left = list(errors)

    def answer(server: ScriptedServer, received: Received) -> None:
        found = left.pop(0) if len(left) > 1 else left[0]
        status = StatusResponse(server.header(), "0.11.0", 1, 1, 1, 1, 1, found)
        server.send(received, FrameType.RES, status)

    return answer


def test_status_fails_at_a_member_that_keeps_rebuilding(capfd: pytest.CaptureFixture[str]) -> None:
    with ScriptedServer(status_with((REBUILDING,))) as server:  # type: ignore[arg-type]
        at = ["--endpoints", server.endpoint, "--command-timeout=1s"]
        assert run([*at, "endpoint", "status"]) == Exit.ERROR
    said = capfd.readouterr()
    assert REBUILDING in said.err
    assert server.endpoint not in said.out


def test_status_waits_for_a_rebuild_but_not_for_a_leader(capfd: pytest.CaptureFixture[str]) -> None:
    answer = status_with((NoLeader.text, REBUILDING), (NoLeader.text,))
    with ScriptedServer(answer) as server:  # type: ignore[arg-type]
        assert run(["--endpoints", server.endpoint, "endpoint", "status", "-w", "json"]) == 0
    (shown,) = json.loads(capfd.readouterr().out)
    assert shown["Status"]["errors"] == [NoLeader.text]


def test_a_member_without_one_is(capfd: pytest.CaptureFixture[str]) -> None:
    with ScriptedServer(answer_of()) as server:  # type: ignore[arg-type]
        assert run(["--endpoints", server.endpoint, "endpoint", "health"]) == 0
    assert "is healthy: successfully committed proposal" in capfd.readouterr().out


@pytest.mark.parametrize(
    "typed",
    [
        ["endpoint", "health", "--cluster"],
        ["endpoint", "--cluster", "status"],
        ["defrag", "--cluster"],
    ],
)
def test_members_at_one_address_are_not_taken_for_several(
    typed: list[str], capfd: pytest.CaptureFixture[str]
) -> None:
    """All three members advertise 127.0.0.1, so querying each of them would reach the same one three times."""
    url = "tcp://127.0.0.1:2382"
    members = tuple(Member(each, f"n{each}", native_urls=(url,)) for each in (1, 2, 3))
    with ScriptedServer(answer_of((), members)) as server:  # type: ignore[arg-type]
        assert run(["--endpoints", server.endpoint, *typed]) == Exit.ERROR
    said = capfd.readouterr()
    assert f"{url} (n1, n2, n3)" in said.err
    assert "advertise-native-client-urls" in said.err
    assert said.out == ""


def test_the_last_error_ends_the_command(capfd: pytest.CaptureFixture[str]) -> None:
    refusal = refuse(NoLeader.number, NoLeader.code, NoLeader.text, 2)
    with ScriptedServer(refusal) as server:
        assert run(["--endpoints", server.endpoint, "endpoint", "hashkv"]) == Exit.ERROR
    lines = capfd.readouterr().err.splitlines()
    assert lines[-1] == "Error: etcdserver: no leader"
    assert lines[0].startswith("Failed to get the hash of endpoint")


def test_a_member_without_an_endpoint_of_this_protocol_is_not_skipped(capsys):
    members = (
        Member(1, "a", (), native_urls=("tcp://127.0.0.1:1",)),
        Member(0xB, "b", (), client_urls=("http://127.0.0.1:2",)),
    )
    with ScriptedServer(answer_of(members=members)) as server:
        assert run(["--endpoints", server.endpoint, "defrag", "--cluster"]) == Exit.ERROR
    assert "member b " in capsys.readouterr().err
