"""Simulates the two post-repair states that Raft must recover from, alongside all other faults.

The repair procedure itself is exercised by `repair`.
"""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from tests.simulation.invariants.durable_member import LOG_DIRECTORY, durable_log
from tests.simulation.node import SimulatedNode
from zetcd.actors.actor import APPLY, SNAPSHOT
from zetcd.errors import WalCorruption
from zetcd.runtime.files.damaged_files import set_log_aside
from zetcd.runtime.files.log_scan import BatchFound, LogScan, SegmentBegin
from zetcd.runtime.files.log_storage import open_log
from zetcd.runtime.files.synced_end import SyncedEnd
from zetcd.runtime.lmdb import trust


def damage_store_and_checkpoints(node: SimulatedNode) -> None:
    """Invalidate a running member's store and delete its checkpoints, leaving only its log."""
    node.world.note("damaged store", node.name)
    node.disk.before_call = None
    node.owes = durable_log(node).last_index
    directory = node.config.snapshot_dir()
    for name in node.disk.list_names(directory):
        node.disk.unlink(f"{directory}/{name}")
    node.disk.sync_directory(directory)
    trust.distrust(Path(node.config.store_dir()), node.disk)
    node.crash_actor(SNAPSHOT)
    node.crash_actor(APPLY)


def damage_log(node: SimulatedNode, rng: random.Random) -> None:
    """Kill a member, corrupt its log, and then replace the log.

    The corruption either flips a bit in a synced batch or zeroes the log from that point on.
    """
    node.crash(is_power_loss=False)
    disk = node.disk
    disk.before_call = None
    events = list(LogScan(disk, LOG_DIRECTORY).events())
    begin = max(at for at, each in enumerate(events) if type(each) is SegmentBegin)
    segment = events[begin].header
    synced = SyncedEnd(disk, LOG_DIRECTORY, 0).read(segment.seed)
    batches = [each.batch.header for each in events[begin:] if type(each) is BatchFound]
    batches = [each for each in batches if each.offset < synced]
    if not batches:
        return
    node.world.note("damaged log", node.name)
    batch, path = rng.choice(batches[-2:]), f"{LOG_DIRECTORY}/{segment.name}"
    content = bytearray(disk.content_of(path))
    at = batch.offset + rng.randrange(batch.length)
    if rng.random() < 0.5:
        content[at] ^= 1 << rng.randrange(8)
    else:
        del content[at:]
    disk.replace_content(path, bytes(content))
    observer, disk.observer = disk.observer, None
    with pytest.raises(WalCorruption):
        open_log(disk, LOG_DIRECTORY, node.log_options())
    set_log_aside(disk, LOG_DIRECTORY, f"/damaged/{node.world.now}")
    disk.observer = observer
    node.lose_log()
