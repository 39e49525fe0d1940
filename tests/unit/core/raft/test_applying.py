import dataclasses

import pytest

from tests.unit.core.raft.nodes import entries, entry, node_of, start_of
from zetcd.core.raft.options import RaftStart
from zetcd.core.raft.raw_node import RawNode
from zetcd.messages.codec import encode
from zetcd.messages.raft import (
    ConfChange,
    ConfChangeType,
    ConfState,
    EntryType,
    LogEntry,
    SnapshotMetadata,
)
from zetcd.messages.storage import ApplyState, LogReadResp, StorageApply


def handed(node: RawNode) -> list[int]:
    """Return the indexes of the next entries to be sent to the apply actor."""
    work = node.ready().apply
    return [one.index for one in work.entries] if isinstance(work, StorageApply) else []


def test_committed_entries_are_handed_out_once() -> None:
    """Entries are delivered in order, starting after the applied index."""
    node = node_of(start_of(1, 1, 1, commit=3, applied=1))
    assert handed(node) == [2, 3]
    assert handed(node) == []


def test_portions_and_back_pressure() -> None:
    """Each batch contains at least one entry, and no batch is sent while too many bytes are being applied."""
    node = node_of(start_of(*[1] * 5, commit=5), apply_bytes_max=64, applying_bytes_max=100)
    assert handed(node) == [1, 2]
    assert handed(node) == [3, 4]
    assert not node.has_ready()
    node.applied(1)
    assert handed(node) == []
    node.applied(2)
    assert handed(node) == [5]
    node.check()


def test_old_entries_are_read_from_disk() -> None:
    """Only one disk read is in flight at a time, and the newest entries are then served from memory."""
    node = node_of(start_of(1, 1, 1, 1, commit=4, tail=1))
    ready = node.ready()
    (read,) = ready.log_reads
    assert (read.target, read.low, read.high) == (0, 1, 4)
    assert not node.has_ready()
    node.log_read(LogReadResp(0, 1, entries(1, 1)))
    assert handed(node) == [1, 2]
    assert [one.low for one in node.ready().log_reads] == [3]
    node.log_read(LogReadResp(0, 3, entries(1, first=3)))
    assert handed(node) == [3]
    assert handed(node) == [4]


@pytest.mark.parametrize(
    "answer",
    [
        LogReadResp(0, 1, ()),
        LogReadResp(0, 1, entries(9)),
        LogReadResp(0, 2, entries(1, first=2)),
    ],
)
def test_wrong_answers_are_not_handed_out(answer: LogReadResp) -> None:
    """After an invalid response, the read is retried."""
    node = node_of(start_of(1, 1, 1, 1, commit=3, tail=1))
    node.ready()
    node.log_read(answer)
    assert node.ready().apply is None
    if answer.low == 1:
        assert node._raft.applying.read_low == 1


def test_applied_must_have_been_handed_out() -> None:
    """Reporting an undelivered index as applied is an error, but reporting an index twice is allowed."""
    node = node_of(start_of(1, 1, commit=2))
    node.ready()
    node.applied(1)
    node.applied(1)
    with pytest.raises(AssertionError, match="beyond the last entry sent"):
        node.applied(3)


def test_resume_hands_out_again() -> None:
    """After the apply actor restarts, delivery resumes from the index that it reports."""
    node = node_of(start_of(1, 1, 1, commit=3))
    assert handed(node) == [1, 2, 3]
    node.resume_apply(ApplyState(1, 1, ConfState((1, 2, 3))))
    assert handed(node) == [2, 3]
    node.check()


def test_a_checkpoint_may_be_marked_after_apply_has_begun_again_before_it() -> None:
    node = node_of(start_of(1, 1, 1, commit=3))
    assert handed(node) == [1, 2, 3]
    node.resume_apply(ApplyState(1, 1, ConfState((1, 2, 3))))
    node.snapshot_available(SnapshotMetadata(3, 1, ConfState((1, 2, 3))))
    assert node.compact(3) == 1
    assert handed(node) == [2, 3]
    node.check()


def test_a_checkpoint_may_be_marked_before_a_restarted_raft_knows_that_it_is_committed() -> None:
    node = node_of(start_of(1, 1, 1, commit=1))
    node.snapshot_available(SnapshotMetadata(3, 1, ConfState((1, 2, 3))))
    assert node.compact(3) == 0
    assert handed(node) == [1]
    node.check()


def test_resume_does_not_take_the_membership_back() -> None:
    """The current membership already reflects the redelivered changes, as well as any later ones."""
    changes = [
        ConfChange(kind, 4) for kind in (ConfChangeType.ADD_NODE, ConfChangeType.REMOVE_NODE)
    ]
    log = tuple(
        LogEntry(EntryType.CONF_CHANGE, 1, index, encode(change))
        for index, change in enumerate(changes, 1)
    )
    start = start_of(1, 1, commit=2)
    node = node_of(dataclasses.replace(start, tail=log), apply_bytes_max=1, applying_bytes_max=1000)
    assert handed(node) == [1]
    assert node.status().voters == (1, 2, 3, 4)
    assert handed(node) == [2]
    node.resume_apply(ApplyState(0, 0, ConfState((1, 2, 3))))
    assert handed(node) == [1]
    assert node.status().voters == (1, 2, 3)


def test_snapshot_is_loaded_first() -> None:
    """A state machine that is behind the start of the log must load the snapshot, even when it is resuming."""
    start = start_of(2, snapshot=(4, 2), commit=5)
    behind = RaftStart(
        hard_state=start.hard_state,
        snapshot=start.snapshot,
        last_index=5,
        term_runs=start.term_runs,
        tail=start.tail,
    )
    node = node_of(behind)
    ready = node.ready()
    assert ready.snapshot == start.snapshot
    assert ready.apply == StorageApply((entry(5, 2),), 5)
    assert node.status().voters == (1, 2, 3)
    node.resume_apply(ApplyState(0, 0, ConfState()))
    again = node.ready()
    assert again.snapshot == start.snapshot
    assert again.apply == ready.apply
