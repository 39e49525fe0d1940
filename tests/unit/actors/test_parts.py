"""Tests that an actor runs its parts in order and never silently drops a message."""

import pytest

from tests.unit.actors.memory_cluster import MemoryCluster
from zetcd.actors import apply_actor, raft_actor, wal_actor
from zetcd.actors.actor import APPLY, RAFT, WAL
from zetcd.actors.parts import NEVER, Part, Parts, handlers, on, on_timed
from zetcd.errors import InvariantViolation
from zetcd.messages.node import Drained, Hello, Propose, ReadIndex, Shutdown
from zetcd.messages.snapshot import FilesReplaced
from zetcd.messages.storage import Appended, LogRead, StorageAppend, StorageApply


def test_every_part_that_takes_a_message_gets_it_in_order():
    seen = []
    parts = Parts(
        Part(handlers(on(Drained, seen.append))),
        Part(),
        Part(handlers(on_timed(Drained, lambda _, now: seen.append(now)))),
    )
    parts.handle(RAFT, Drained(), 7.0)
    assert seen == [Drained(), 7.0]


def test_a_message_that_no_part_takes_is_a_defect():
    with pytest.raises(InvariantViolation, match="Drained"):
        Parts(Part()).handle(RAFT, Drained(), 0.0)


def test_the_earliest_timer_counts():
    assert Parts(Part()).wake_at() == NEVER
    assert Parts(Part(wake_at=lambda: 5.0), Part(wake_at=lambda: 3.0)).wake_at() == 3.0


@pytest.mark.parametrize(
    ("address", "module", "direct"),
    [
        # Only a member with disk keys asks for its files to be replaced, and has a part for the answer.
        (APPLY, apply_actor, {StorageApply, FilesReplaced}),
        (RAFT, raft_actor, {Appended, Propose, ReadIndex}),
        (WAL, wal_actor, {LogRead, StorageAppend}),
    ],
)
def test_an_actor_handles_all_that_its_inbox_decodes(tmp_path, address, module, direct):
    cluster = MemoryCluster(tmp_path, "a")
    parts = cluster.start().actors[address].parts
    cluster.close()
    others = {each for each in module._Inbox.__args__ if not parts.handles(each)}
    assert others == {Hello, Shutdown, *direct}
