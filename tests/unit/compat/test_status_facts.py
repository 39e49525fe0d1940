"""Tests for converting actor states to and from the text format that earlier releases use."""

from __future__ import annotations

import msgspec
import pytest

from zetcd.actors.state_text import facts_of
from zetcd.compat.status_facts import states_of_facts
from zetcd.messages.standby import Phase
from zetcd.messages.state import (
    ActorStates,
    ApplyActorState,
    ArchiveProgress,
    ClusterRole,
    EncryptionProgress,
    RaftActorState,
    WalActorState,
)
from zetcd.supervision.node_status import ActorStatus, NodeStatus
from zetcd.supervision.status_query import decode_status


@pytest.mark.parametrize(
    "states",
    [
        ActorStates(),
        ActorStates(RaftActorState(), WalActorState(), ApplyActorState()),
        ActorStates(
            RaftActorState(3, 0xA0, 9, 11, log_counts=True, wants_snapshot=True, history=0xF1)
        ),
        ActorStates(wal=WalActorState(1, 9, 4, 5, ArchiveProgress(7, 30))),
        ActorStates(apply=ApplyActorState(9, 0, 5, 2, encryption=EncryptionProgress("", 40))),
        ActorStates(
            apply=ApplyActorState(role=ClusterRole(is_standby=True, phase=Phase.HELD, peer=0xB2))
        ),
    ],
)
def test_the_status_of_an_earlier_release_gets_typed_states(states):
    actors = tuple(
        ActorStatus(f"{name}-0", facts=dict(facts_of(getattr(states, name))))
        for name in ("raft", "wal", "apply")
    )
    sent = msgspec.to_builtins(
        NodeStatus("a", "1", "2", "0.4.0", 1, "ready", 1, "", "", 3, "", actors=actors)
    )
    del sent["states"]
    assert decode_status(msgspec.json.encode(sent)).states == states


def test_a_raft_actor_that_starts_has_no_state():
    assert states_of_facts({"raft-0": {"role": "starting"}}) == ActorStates()
