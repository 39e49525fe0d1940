"""Faults that force a snapshot transfer to a follower or disrupt one (rows 6 and 16 of the fault table)."""

from __future__ import annotations

import json
from pathlib import Path
from random import Random
from typing import Final

from tests.integration.cluster import Node
from tests.logs import whole_lines
from tests.robustness.arena import ArenaNode, ArenaSetting
from tests.robustness.faults.fault import RECOVERY_SECONDS_MAX, Fault, Stage
from tests.robustness.history import PREFIX
from zetcd.client import Client
from zetcd.errors import ZetcdError
from zetcd.messages.kv import PutRequest, TxnRequest, TxnResponse

#: Use small segments so that the log is compacted early. Requests must be limited to fit in these segments.
SMALL_SEGMENTS: Final = """
max-request-bytes = 16384
[gateway]
batch-bytes-max = 4096
[wal]
segment-bytes = 90112
"""
#: Split the snapshot into many chunks and throttle it, so that a transfer takes a second or two.
_SLOW_STREAM: Final = "chunk-bytes = 16384\nsend-bytes-per-second = 1048576\n"
#: The number of consecutive transfers to disrupt. A receiver gives up after five failures, and is then offered the
#: snapshot again.
_HURT_STREAMS: Final = 3
#: Extra keys that make the snapshot large. They are outside the workload's prefix and have incompressible values.
_BULK_KEYS: Final = 100
_BULK_BYTES: Final = 12_000
#: A request that grows the log without growing the store. A larger store would increase the amount of log needed to
#: trigger a checkpoint.
_PADDING: Final = TxnRequest(failure=(PutRequest(b"bulk/never", bytes(_BULK_BYTES)),))


class NeedsSnapshot(Fault):
    """Base class for faults in which a follower needs a log entry that all other members have discarded."""

    def setting(self, directory: Path) -> ArenaSetting:
        return ArenaSetting(extra=SMALL_SEGMENTS, snapshot=_SLOW_STREAM, has_snapshot_proxies=True)

    def release_logs(self, stage: Stage, follower: Node | None) -> None:
        """Keep writing until all members except ``follower`` have discarded the entries that exist now."""
        others = [node for node in stage.arena.arena_nodes if node is not follower]
        base = _last_index(others[0])
        with Client(others[0].endpoint) as client:
            for number in range(_BULK_KEYS):
                client.put(b"bulk/%d" % number, Random(number).randbytes(_BULK_BYTES))

        def is_released() -> bool:
            with Client(others[0].endpoint) as client:
                for _ in range(50):
                    client.call(_PADDING, TxnResponse, None)
            return all(_first_index(node) > base for node in others)

        stage.expect(stage.wait(is_released, 3 * RECOVERY_SECONDS_MAX), "no log was released")

    def wait_fetched(self, stage: Stage, follower: Node, count: int) -> None:
        """Wait until ``follower`` has fetched a total of ``count`` snapshots."""
        has_it = stage.wait(
            lambda: events(follower, "snapshot fetched") >= count, 2 * RECOVERY_SECONDS_MAX
        )
        stage.expect(has_it, f"{follower.name} has not fetched {count} snapshots")


class Blackhole(NeedsSnapshot):
    """Drops all traffic to and from a follower until the log entries that it needs have been discarded."""

    row = 6
    name = "network: a follower hears nothing until it needs a snapshot"

    def inject(self, stage: Stage) -> None:
        network = stage.arena.network
        assert network is not None
        follower = stage.victim("follower")
        before = events(follower, "snapshot fetched")
        for link in network.around(follower.name):
            link.is_cut = True
        self.release_logs(stage, follower)
        stage.strikes = network.hurt
        network.heal()
        self.wait_fetched(stage, follower, before + 1)


class HurtStream(NeedsSnapshot):
    """Truncates a snapshot stream or flips a bit in it.

    The digest check must detect the damage, and the snapshot must be sent again.
    """

    row = 16

    def __init__(self, what: str) -> None:
        """Configure the type of damage, either ``cut`` or ``altered``."""
        self.what = what
        self.name = f"snapshot stream: {what} at any byte"

    def inject(self, stage: Stage) -> None:
        proxies = stage.arena.snapshot_proxies.values()
        follower = stage.victim("follower")
        follower.kill()
        self.release_logs(stage, follower)
        for proxy in proxies:
            proxy.hurt_streams(_HURT_STREAMS, flips=self.what == "altered")
        follower.start()
        is_hurt = stage.wait(
            lambda: sum(proxy.hurt for proxy in proxies) >= _HURT_STREAMS, 2 * RECOVERY_SECONDS_MAX
        )
        stage.expect(is_hurt, f"less than {_HURT_STREAMS} streams were hurt")
        stage.expect(_serves_old_state(stage, follower), "the old state was not served meanwhile")
        stage.strikes = sum(proxy.hurt for proxy in proxies)
        self.wait_fetched(stage, follower, 1)
        stage.note(f"{stage.strikes} streams hurt")

    def heal(self, stage: Stage) -> None:
        for proxy in stage.arena.snapshot_proxies.values():
            proxy.heal()
        for node in stage.arena.arena_nodes:
            if not node.is_running:
                node.start()


def _serves_old_state(stage: Stage, node: ArenaNode) -> bool:
    """Return whether a member serves reads from its local store while it is waiting for a snapshot."""

    def has_keys() -> bool:
        try:
            with Client(node.endpoint, timeout=2.0) as client:
                return bool(client.get_prefix(PREFIX, serializable=True).kvs)
        except ZetcdError:
            return False

    return stage.wait(has_keys)


def events(node: Node, name: str) -> int:
    """Count the occurrences of an event in a node's log output."""
    lines = (
        json.loads(line) for line in whole_lines(node.log_path).splitlines() if line.startswith("{")
    )
    return sum(line["event"] == name for line in lines)


def _first_index(node: ArenaNode) -> int:
    return int(node.actor("wal-0").facts.get("first_index", "0"))


def _last_index(node: ArenaNode) -> int:
    return int(node.actor("wal-0").facts.get("last_index", "0"))
