"""Tests how much time the dialling leaves for a command's first call."""

from tests.unit.client.scripted_server import ScriptedServer
from zetcd.client import ClientOptions
from zetcd.commands.zetcdctl import dialling
from zetcd.messages.client import FrameType


def test_a_member_that_has_answered_gets_time_for_the_call(monkeypatch):
    monkeypatch.setattr(dialling, "_ANSWERED_SECONDS_MIN", 600.0)
    with ScriptedServer() as server:
        options = ClientOptions(endpoints=(server.endpoint,), timeout=3600)
        with dialling.dial(options, 60) as client:
            client.put("key", "value")
        assert 60_000 < server.expect(FrameType.REQ).deadline_ms <= 600_001
