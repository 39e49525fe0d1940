"""Mass lease expiry and watch floods (rows 17 and 18 of the fault table)."""

from __future__ import annotations

import contextlib
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
import psutil

from bench.systems.member import MemberProcess
from tests.integration.signals import stopped
from tests.rig.loop_thread import LoopThread
from tests.robustness.changes import changes_of
from tests.robustness.checkers.watch_guarantees import check_is_complete, check_watch
from tests.robustness.faults.fault import Fault, Stage
from tests.robustness.history import WatchHistory, WatchRecord
from zetcd.client import AsyncClient, Client, put
from zetcd.messages.client import UnaryRequest
from zetcd.messages.cluster import SnapshotReadRequest
from zetcd.messages.kv import CompactionRequest
from zetcd.messages.lease import LeaseGrantRequest, LeaseGrantResponse

_LEASES: Final = 10_000
_TTL_SECONDS: Final = 8
#: All of the leases must be gone within this many seconds of their deadline.
_EXPIRY_SECONDS_MAX: Final = 30.0
_LEASE_PREFIX: Final = b"mass/"
_FLOOD_PREFIX: Final = b"flood/"
_LAST_KEY: Final = _FLOOD_PREFIX + b"end"
_WATCHERS: Final = 50
_FLOOD_PUTS_PER_SECOND: Final = 100
_STOPPED_CLIENTS: Final = 10
_GROWTH_BYTES_MAX: Final = 64 * 1024 * 1024


class MassExpiry(Fault):
    """Lets ten thousand leases expire in the same second, and optionally kills the leader at that time."""

    row = 17

    def __init__(self, *, kills_leader: bool) -> None:
        self.kills_leader = kills_leader
        extra = ", and the leader is killed meanwhile" if kills_leader else ""
        self.name = f"{_LEASES} leases end at once{extra}"

    def inject(self, stage: Stage) -> None:
        with Client(stage.cluster.endpoints, timeout=30.0) as client:
            granted_at = time.monotonic()
            _grant_many(client)
            stage.note(f"granted in {time.monotonic() - granted_at:.1f} s")
            last_granted_at = time.monotonic()
            count = client.get_prefix(_LEASE_PREFIX, count_only=True).count
            is_early = time.monotonic() < granted_at + _TTL_SECONDS and count < _LEASES
            stage.expect(not is_early, f"{_LEASES - count} of {_LEASES} leases ended early")
            stage.strikes = count
        stage.hold(max(0.0, last_granted_at + _TTL_SECONDS - time.monotonic()))
        began = time.monotonic()
        if self.kills_leader:
            stage.cluster.leader().kill()
        limit = _EXPIRY_SECONDS_MAX + (_TTL_SECONDS + 2 if self.kills_leader else 0)
        survivor = stage.cluster.running[0]

        def are_gone(client: Client) -> bool:
            return client.get_prefix(_LEASE_PREFIX, count_only=True).count == 0

        is_done = stage.wait(lambda: survivor.attempt(are_gone, 10.0), 2 * limit)
        stage.expect(is_done, "leases that have ended are still there")
        stage.note(f"all gone {time.monotonic() - began:.1f} s after their time")
        latencies = sorted(e.returned - e.invoked for e in stage.writes_since(began) if e.is_ok)
        if latencies:
            stage.note(f"put p99 {latencies[len(latencies) * 99 // 100] * 1000:.0f} ms meanwhile")


def _grant_many(client: Client) -> None:
    """Grant the leases and attach one key to each."""
    for begin in range(0, _LEASES, 500):
        grants: list[UnaryRequest] = [LeaseGrantRequest(_TTL_SECONDS) for _ in range(500)]
        answers = client.call_many(grants)
        leases = [each.id for each in answers if isinstance(each, LeaseGrantResponse)]
        assert len(leases) == len(grants), "a grant failed"
        puts: list[UnaryRequest] = [
            put(_LEASE_PREFIX + b"%06d" % (begin + number), b"", lease=lease)
            for number, lease in enumerate(leases)
        ]
        client.call_many(puts)


# --- watches ------------------------------------------------------------------------------------------


class WatchFlood(Fault):
    """Floods the cluster with watchers and writes while some clients are suspended for a long time."""

    row = 18
    # The watchers start at the first revision, which rules out compaction, and the long history would make snapshots
    # large.
    spared = (CompactionRequest, SnapshotReadRequest)

    def __init__(self, seconds: float) -> None:
        """Configure the fault to suspend the clients for ``seconds``."""
        self.seconds = seconds
        flood = f"{_WATCHERS} watchers x {_FLOOD_PUTS_PER_SECOND}/s"
        self.name = f"{flood}, {_STOPPED_CLIENTS} clients stopped for {seconds:g} s"

    def inject(self, stage: Stage) -> None:
        node = stage.victim("follower")
        gateway = psutil.Process(node.actor("gateway-0").pid)
        crowd = self.resources.enter_context(contextlib.closing(LoopThread("crowd")))
        watches = [WatchHistory(f"flood watch {n}", _FLOOD_PREFIX, 1) for n in range(_WATCHERS)]
        crowd.do(lambda: [crowd.loop.create_task(_follow(node.endpoint, each)) for each in watches])
        folder = stage.directory / "stopped-clients"
        folder.mkdir()
        command = [sys.executable, "-m", __name__, node.endpoint, folder]
        clients = self.resources.enter_context(MemberProcess(command))
        stage.expect(_all_have_written(stage, folder, "*.ready"), "no client watches")
        before = gateway.memory_info().rss
        with stopped(clients.pid):
            stage.strikes = _STOPPED_CLIENTS
            written = _flood(stage, node.endpoint, self.seconds)
            growth = gateway.memory_info().rss - before
        stage.note(f"gateway grew by {growth / 1e6:.1f} MB, {written} puts")
        stage.expect(growth <= _GROWTH_BYTES_MAX, f"the gateway grew by {growth} bytes")
        with Client(node.endpoint, timeout=10.0) as client:
            last = client.put(_LAST_KEY, b"the end").header.revision
        is_done = stage.wait(lambda: all(each.revision >= last for each in watches))
        stage.expect(is_done, "watchers of a healthy client do not come to the end")
        stage.expect(
            _all_have_written(stage, folder, "*.seen"), "stopped clients do not come to the end"
        )
        watches += [
            msgspec.msgpack.decode(each.read_bytes(), type=WatchHistory)
            for each in folder.glob("*.seen")
        ]
        # All watchers must have seen the same events as the first.
        changes = changes_of(watches[0])
        for watch in watches:
            stage.complaints += [*check_watch(watch, changes), *check_is_complete(watch, last)][:1]

    def heal(self, stage: Stage) -> None:
        self.clean_up()


async def _follow(endpoint: str, history: WatchHistory) -> None:
    async with AsyncClient(endpoint, timeout=20.0) as client:
        watch = await client.watch_prefix(history.prefix, start_revision=1)
        async for response in watch:
            record = WatchRecord(time.monotonic(), response.header.revision, response.events)
            history.records.append(record)


def _flood(stage: Stage, endpoint: str, seconds: float) -> int:
    """Write at a steady rate while the clients are suspended, and return the number of puts."""
    count, began = 0, time.monotonic()
    with Client(endpoint, timeout=10.0) as client:
        while (passed := time.monotonic() - began) < seconds:
            due = int(passed * _FLOOD_PUTS_PER_SECOND) - count
            requests: list[UnaryRequest] = [
                put(_FLOOD_PREFIX + b"%d" % (number % 100), b"%d" % number + b"x" * 1000)
                for number in range(count, count + due)
            ]
            if requests:
                client.call_many(requests)
            count += due
            stage.hold(0.02)
    return count


# --- clients that run in a separate process so that they can be suspended -----------------------------


def _all_have_written(stage: Stage, folder: Path, pattern: str) -> bool:
    return stage.wait(lambda: len(list(folder.glob(pattern))) == _STOPPED_CLIENTS)


def _follow_to_the_end(endpoint: str, folder: Path, number: int) -> None:
    """Watch until the last put, and then write the watch's history to a file."""
    history, ready = (
        WatchHistory(f"stopped client {number}", _FLOOD_PREFIX, 1),
        folder / f"{number}.ready",
    )
    with Client(endpoint, timeout=20.0) as client:
        watch = client.watch_prefix(_FLOOD_PREFIX, start_revision=1)
        ready.touch()
        for response in watch:
            history.records.append(WatchRecord(0.0, response.header.revision, response.events))
            if any(event.kv.key == _LAST_KEY for event in response.events):
                break
    ready.write_bytes(msgspec.msgpack.encode(history))
    ready.rename(ready.with_suffix(".seen"))


if __name__ == "__main__":
    with ThreadPoolExecutor(_STOPPED_CLIENTS) as pool:
        list(
            pool.map(
                partial(_follow_to_the_end, sys.argv[1], Path(sys.argv[2])), range(_STOPPED_CLIENTS)
            )
        )
