"""Tests that a member that has lost all of its peers can continue alone, keeping its entire log."""

from __future__ import annotations

import pytest

from tests.unit.core.raft.nodes import entries, node_of, persist
from zetcd.core.raft.lone_member import conf_after, other_members, sole_voter_append
from zetcd.core.raft.options import RaftStart
from zetcd.messages.codec import encode
from zetcd.messages.raft import ConfChange, ConfChangeType, ConfState, EntryType, LogEntry
from zetcd.messages.storage import TermRun


def test_the_members_at_the_end_of_a_log() -> None:
    add = LogEntry(EntryType.CONF_CHANGE, 2, 4, encode(ConfChange(ConfChangeType.ADD_NODE, 4)))
    remove = LogEntry(
        EntryType.CONF_CHANGE, 2, 5, encode(ConfChange(ConfChangeType.REMOVE_NODE, 1))
    )
    conf = conf_after(ConfState((1, 2), (3,)), [*entries(1, 1, 2), add, remove])
    assert conf == ConfState((2, 4), (3,))
    assert other_members(conf, 3) == (2, 4)


@pytest.mark.parametrize(
    "conf", [ConfState((1, 2, 3)), ConfState((1, 2), (3, 4)), ConfState((2, 3), (1,))]
)
def test_it_leads_as_soon_as_it_has_applied_its_log(conf: ConfState) -> None:
    """The member also applies entries not known to be committed, and becomes leader even if it was a learner."""
    log = entries(1, 1, 2)
    written = sole_voter_append(conf, 1, term=3, last_index=3)
    assert written.hard_state is not None
    start = RaftStart(
        hard_state=written.hard_state,
        last_index=3 + len(written.entries),
        term_runs=(TermRun(1, 1), TermRun(3, 2), TermRun(4, 3)),
        tail=(*log, *written.entries),
        applied_index=2,
        applied_term=1,
        conf_state=conf,
    )
    node = node_of(start)
    node.campaign()
    assert not node.is_leader
    persist(node)
    assert node.status().voters == (1,)
    assert node.status().learners == ()
    node.campaign()
    persist(node)
    assert node.is_leader
    assert node.term == 4
    assert node.status().applied == start.last_index + 1
