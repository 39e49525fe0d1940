"""Tests when the failures of background work become a warning."""

from types import SimpleNamespace

from zetcd.client.log import FailureLog
from zetcd.errors import NoLeader, NotConnected


def test_each_series_that_persists_warns_once_with_its_lasting_cause(caplog, monkeypatch):
    clock = SimpleNamespace()
    monkeypatch.setattr("zetcd.client.log.time", clock)
    log = FailureLog("the work")

    def attempt(error, *times):
        for now in times:
            clock.monotonic = lambda now=now: now
            with log.attempt():
                if error:
                    raise error

    attempt(NoLeader(), 0, 1, 2)
    attempt(None, 3)
    attempt(NoLeader(), 100)
    assert not caplog.messages
    attempt(NotConnected("first series"), 110, 120, 130)
    attempt(None, 140)
    attempt(NotConnected("second series"), 150, 160, 170)
    first, second = caplog.messages
    assert "first series" in first
    assert "second series" in second
