"""Tests which endpoint the dialling chooses, when it gives up, and how much time it leaves for the first call."""

import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.ports import free_port
from tests.unit.client.listeners import HOST, stream, web
from tests.unit.client.scripted_server import ScriptedServer
from zetcd.client import ClientOptions
from zetcd.commands.zetcdctl import dialling
from zetcd.commands.zetcdctl.cli import Cli, Flags
from zetcd.errors import NotConnected
from zetcd.messages.client import FrameType


def test_a_member_that_has_answered_gets_time_for_the_call(monkeypatch):
    monkeypatch.setattr(dialling, "_ANSWERED_SECONDS_MIN", 600.0)
    with ScriptedServer() as server:
        options = ClientOptions(endpoints=(server.endpoint,), timeout=3600)
        with dialling.dial(options, 60) as client:
            client.put("key", "value")
        assert 60_000 < server.expect(FrameType.REQ).deadline_ms <= 600_001


def test_a_silent_endpoint_costs_only_a_share_of_the_timeout(monkeypatch):
    monkeypatch.setattr(dialling, "_HEAD_START_SECONDS", 3600.0)
    monkeypatch.setattr(dialling, "_HEAD_START_SHARE", 1e-6)
    with socket.create_server((HOST, 0)) as silent, ScriptedServer() as server:
        endpoints = (f"tcp://{HOST}:{silent.getsockname()[1]}", server.endpoint)
        with dialling.dial(
            ClientOptions(endpoints=endpoints, connect_timeout=3600), 3600
        ) as client:
            assert client.options.endpoints[0] == server.endpoint


def test_only_wrong_ports_fail_at_once():
    with stream(web) as one, stream(web) as other:
        endpoints = tuple(f"tcp://{HOST}:{port}" for port in (one, other))
        with pytest.raises(NotConnected) as failure:
            dialling.dial(ClientOptions(endpoints=endpoints), 3600)
    assert all(each in str(failure.value) for each in endpoints)


def test_a_member_that_is_down_is_awaited_beside_a_wrong_port(monkeypatch):
    diagnose, is_diagnosed = dialling.diagnose_endpoints, threading.Event()

    def observed(*endpoints, **options):
        found = diagnose(*endpoints, **options)
        is_diagnosed.set()
        return found

    monkeypatch.setattr(dialling, "diagnose_endpoints", observed)
    with stream(web) as wrong, ThreadPoolExecutor(1) as pool:
        down = free_port()
        endpoints = tuple(f"tcp://{HOST}:{port}" for port in (down, wrong))
        dialled = pool.submit(dialling.dial, ClientOptions(endpoints=endpoints, timeout=60), 60)
        assert is_diagnosed.wait(60)
        with ScriptedServer(port=down) as server, dialled.result() as client:
            client.put("key", "value")
            assert list(server.store) == [b"key"]


@pytest.mark.parametrize("scheme", ["tcp://", ""])
def test_an_explicit_dial_timeout_outlasts_the_default_command_timeout(scheme):
    """The time that is already spent stands for a member that comes up late."""
    with ScriptedServer() as server:
        flags = Flags(endpoints=server.endpoint.replace("tcp://", scheme), dial_timeout=3600.0)
        cli = Cli(flags, {"endpoints", "dial_timeout"}, profile={}, spent_seconds=15)
        with cli.client as client:
            assert client.member_id
            client.put("key", "value")
        assert 400 < server.expect(FrameType.REQ).deadline_ms <= 5001
