"""Tests that the snapshot actor's findings on store growth appear in the verdict, without any key names."""

from __future__ import annotations

import msgspec
import pytest

from tests.datadriven.health_text import NOW, described, view_of
from tests.doubles.backend import MemoryBackend
from tests.doubles.clock import ManualClock
from tests.unit.core.mvcc.small_store import SmallStore
from tests.wording import mentions
from zetcd.actors.snapshot.space_watch import SpaceMonitor
from zetcd.config import config_from_table
from zetcd.messages.state import (
    ActorStates,
    ApplyActorState,
    SnapshotActorState,
)
from zetcd.supervision.health import NodeHealth

CONFIG = config_from_table({"quota-backend-bytes": 2**22})


def finding_after(minutes, key_of):
    """Write 20 kB per minute, and return the only finding in the verdict."""
    backend, clock = MemoryBackend(), ManualClock()
    store = SmallStore(backend)
    watch = SpaceMonitor(CONFIG, 1, clock=clock, send_to_raft=[].append)
    for minute in range(minutes):
        store.put(key_of(minute), bytes(20_000))
        watch.advance(backend, 60 * minute)
        while watch.wake_at() < float("inf"):
            watch.advance(backend, 60 * minute)
    states = ActorStates(
        apply=ApplyActorState(used_bytes=backend.size().used_bytes),
        snapshot=SnapshotActorState(growth=watch.growth()),
    )
    node = NodeHealth(CONFIG)
    node.record_view(view_of(described("a leader")), states, {}, 0)
    verdict = node.verdict(0, NOW)
    assert b"secret" not in msgspec.json.encode(verdict)
    (finding,) = verdict.findings
    return finding


@pytest.mark.parametrize(
    ("key_of", "what", "advises_compaction"),
    [
        (lambda minute: b"secret/%d" % minute, "Live data is growing", False),
        (lambda _: b"secret/one", "History is growing", True),
    ],
)
def test_the_verdict_says_what_grows_and_when_the_store_is_full(key_of, what, advises_compaction):
    finding = finding_after(90, key_of)
    assert mentions(finding.text, what, "1.1 MiB", "full in")
    assert any("compaction" in each.command for each in finding.steps) == advises_compaction
