"""Builds a Raft core that knows its history, and delivers stamped messages to it."""

from __future__ import annotations

from dataclasses import replace

from msgspec import structs

from tests.unit.core.raft.nodes import node_of, persist, start_of
from zetcd.core.raft.raw_node import RawNode
from zetcd.messages.raft import History, HistoryState, LogIdentity, PeerMessage

ID = 700
STORED = HistoryState(History(ID), counts_since=1)


def member(
    stored: HistoryState = STORED,
    life: LogIdentity = LogIdentity(11),  # noqa: B008 - frozen
    **options: int,
) -> RawNode:
    """Return member 1 of a three-member cluster, with three committed entries from term 4."""
    start = replace(start_of(4, 4, 4, commit=3, applied=3), log_identity=life, history=stored)
    node = node_of(start, history_id=101, **options)
    persist(node)
    return node


def hear(node: RawNode, message: PeerMessage, counts_since: int = 1) -> list[PeerMessage]:
    node.step(structs.replace(message, stamp=ID, counts_since=counts_since))
    return persist(node)
