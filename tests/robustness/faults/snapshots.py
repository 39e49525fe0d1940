"""Faults that force a snapshot transfer to a follower or disrupt one (rows 6 and 16 of the fault table)."""

from __future__ import annotations

import json
from random import Random
from typing import Final

from tests.integration.checkpointing import fact
from tests.logs import whole_lines
from tests.rig.node import Node
from tests.robustness.faults.fault import (
    RECOVERY_SECONDS_MAX,
    Fault,
    Stage,
    small_segments,
)
from tests.robustness.history import PREFIX
from zetcd.client import Client
from zetcd.messages.kv import KeyValue, PutRequest, TxnRequest, TxnResponse

#: The log is soon compacted.
SMALL_SEGMENTS: Final = small_segments(90_112, 16_384)
#: The number of consecutive transfers to disrupt. A receiver gives up after five failures, and is then offered the
#: snapshot again.
_HURT_STREAMS: Final = 3
#: Extra keys that make the snapshot large. They are outside the workload's prefix and have incompressible values.
_BULK_KEYS: Final = 100
_BULK_BYTES: Final = 12_000
#: A request that grows the log without growing the store. A larger store would increase the amount of log needed to
#: trigger a checkpoint.
_PADDING: Final = TxnRequest(failure=(PutRequest(b"bulk/never", bytes(_BULK_BYTES)),))


def throttled(bytes_per_second: int, *, keeps_one: bool = False) -> str:
    """Return the ``[snapshot]`` settings that split a snapshot into many chunks, and make its transfer take seconds."""
    kept = "checkpoints-kept = 1\n" * keeps_one
    return f"chunk-bytes = 16384\nsend-bytes-per-second = {bytes_per_second}\n{kept}"


class NeedsSnapshot(Fault):
    """Base class for faults in which a follower needs a log entry that all other members have discarded."""

    extra = SMALL_SEGMENTS

    def release_logs(self, stage: Stage, follower: Node | None) -> None:
        """Keep writing until all members except ``follower`` have discarded the entries that exist now."""
        others = [node for node in stage.cluster.nodes if node is not follower]
        base = fact(others[0], "wal-0", "last_index")
        with Client(others[0].endpoint) as client:
            for number in range(_BULK_KEYS):
                client.put(b"bulk/%d" % number, Random(number).randbytes(_BULK_BYTES))

        def is_released() -> bool:
            with Client(others[0].endpoint) as client:
                for _ in range(50):
                    client.call(_PADDING, TxnResponse, None)
            return all(fact(node, "wal-0", "first_index") > base for node in others)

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
    snapshot = throttled(1 << 20)
    is_proxied = True
    name = "network: a follower hears nothing until it needs a snapshot"

    def inject(self, stage: Stage) -> None:
        follower = stage.victim("follower")
        before = events(follower, "snapshot fetched")
        self.proxies.isolate(follower.name)
        self.release_logs(stage, follower)
        stage.strikes = self.proxies.hurt
        self.proxies.mend()
        self.wait_fetched(stage, follower, before + 1)


class HurtStream(NeedsSnapshot):
    """Truncates a snapshot stream or flips a bit in it.

    The digest check must detect the damage, and the snapshot must be sent again.
    """

    row = 16
    snapshot = throttled(1 << 20)
    is_proxied = True

    def __init__(self, what: str) -> None:
        """Configure the type of damage, either ``cut`` or ``altered``."""
        self.what = what
        self.name = f"snapshot stream: {what} at any byte"

    def inject(self, stage: Stage) -> None:
        proxies = self.proxies
        follower = stage.victim("follower")
        follower.kill()
        self.release_logs(stage, follower)
        proxies.hurt_streams(_HURT_STREAMS, flips=self.what == "altered")
        follower.start()
        is_hurt = stage.wait(
            lambda: proxies.streams_hurt >= _HURT_STREAMS, 2 * RECOVERY_SECONDS_MAX
        )
        stage.expect(is_hurt, f"less than {_HURT_STREAMS} streams were hurt")
        is_served = stage.wait(lambda: follower.attempt(_own_keys))
        stage.expect(is_served, "the old state was not served meanwhile")
        stage.strikes = proxies.streams_hurt
        self.wait_fetched(stage, follower, 1)
        stage.note(f"{stage.strikes} streams hurt")


def _own_keys(client: Client) -> tuple[KeyValue, ...]:
    return client.get_prefix(PREFIX, serializable=True).kvs


def events(node: Node, name: str) -> int:
    """Count the occurrences of an event in a node's log output."""
    lines = (
        json.loads(line) for line in whole_lines(node.log_path).splitlines() if line.startswith("{")
    )
    return sum(line["event"] == name for line in lines)
