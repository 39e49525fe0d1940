"""Tests for repairing a log while it is in use."""

from __future__ import annotations

from tests.doubles.files import MemoryFileSystem
from zetcd.actors.actor import SNAPSHOT
from zetcd.actors.log_release import DEFAULT_RELEASE, LogReleaser
from zetcd.actors.repair.log_repair import LogRepair
from zetcd.messages.damage import CheckpointVerified, DamageFound, Part
from zetcd.messages.raft import ConfState, HardState, SnapshotMetadata
from zetcd.messages.storage import StorageAppend
from zetcd.runtime.files.log_storage import LogOptions, open_log


def test_a_late_finding_in_a_deleted_segment_begins_no_second_repair() -> None:
    options = LogOptions(cluster_id=1, member_id=2, segment_bytes=1 << 16)
    storage = open_log(MemoryFileSystem(), "/wal", options)
    checkpoint = SnapshotMetadata(conf_state=ConfState(voters=(2,)), index=5, term=1)
    storage.append([StorageAppend(hard_state=HardState(1, 0, 5), snapshot=checkpoint)])
    repair = LogRepair(storage, LogReleaser(storage, DEFAULT_RELEASE), 0.0)
    handlers = repair.as_part().handlers
    finding = DamageFound(Part.LOG, "a wrong checksum", storage.segment_ends()[0][0])

    handlers[DamageFound](SNAPSHOT, finding, 0.0)
    assert not repair.step(0.0)
    handlers[CheckpointVerified](SNAPSHOT, CheckpointVerified(checkpoint), 1.0)
    assert repair.step(1.0)

    handlers[DamageFound](SNAPSHOT, finding, 2.0)
    assert repair.damage is None
