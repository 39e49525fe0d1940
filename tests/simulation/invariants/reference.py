"""Checks each member's revisions against a reference store that never fails, loses data or compacts.

The committed log is applied a second time, one entry at a time, to a separate store. All other invariants use this
store's history to verify responses and watches.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from tests.simulation.invariants.durable_member import LOG_DIRECTORY
from tests.simulation.invariants.invariant import Invariant, Observed, require
from zetcd.common.scalars import Index, LeaseID, NodeID, Revision, Term
from zetcd.core.apply import Applier
from zetcd.messages.kv import Event, EventType, KeyValue
from zetcd.messages.node import LeaderInfo, Role
from zetcd.messages.raft import Append, ConfState, EntryType, LogEntry, PeerMessage
from zetcd.messages.storage import StorageAppend, StorageApply

Keys = dict[bytes, KeyValue]


class Moment(NamedTuple):
    """The state after applying a given index, excluding the keys."""

    revision: Revision = 1
    compact_revision: Revision = 0
    leases: frozenset[LeaseID] = frozenset()
    #: Id of each member, and whether it is a learner.
    members: tuple[tuple[NodeID, bool], ...] = ()
    #: The lowest log version published by any member.
    log_version: int = 0
    has_alarm: bool = False


class Reference(Invariant):
    """Applies entries as soon as any member commits them. This must be listed after `CommittedImmutable`."""

    def __init__(self, applier: Applier) -> None:
        """Use ``applier``, which must have an empty store, to apply the log."""
        self._applier = applier
        #: The events of each revision.
        self.changes: dict[Revision, tuple[Event, ...]] = {}
        #: The keys at each revision. Revisions start at 1.
        self.keys: list[Keys] = [{}, {}]
        #: The revisions at which each value was written.
        self.written: dict[bytes, list[Revision]] = {}
        #: The state after each log index.
        self.moments = [Moment()]
        #: For each member that is still catching up on a new disk, the commit index at the time that it lost the old
        #: disk.
        self.lacked: dict[NodeID, Index] = {}
        #: All members that have ever been leader.
        self.leaders: set[NodeID] = set()
        #: The term, revision and membership after each index.
        self._states: dict[Index, tuple[Term, Revision, ConfState]] = {}
        #: The membership before and after the latest membership change.
        self.conf_states: tuple[ConfState, ConfState] = (ConfState(), ConfState())
        #: The index of the latest membership change.
        self.conf_index: Index = 0
        #: The index of the latest membership change that has been appended to a log or sent to a peer.
        self._proposed_index: Index = 0

    @property
    def revision(self) -> Revision:
        """The latest revision."""
        return self._applier.state.current_revision

    @property
    def index(self) -> Index:
        """Highest index that some member knows to be committed."""
        return len(self.moments) - 1

    @property
    def removed_ids(self) -> tuple[NodeID, ...]:
        """The ids of members that have been removed."""
        return tuple(each.id for each in self._applier.removed)

    @property
    def has_open_change(self) -> bool:
        """Whether a proposed membership change may still be committed."""
        return self._proposed_index > self._applier.state.consistent_index

    def append(self, node: Observed, message: StorageAppend) -> None:
        self._note_changes(message.entries)

    def sent(self, node: Observed, message: PeerMessage) -> None:
        if type(message) is Append:
            self._note_changes(message.entries)

    def _note_changes(self, entries: Sequence[LogEntry]) -> None:
        for entry in entries:
            if entry.type is EntryType.CONF_CHANGE:
                self._proposed_index = max(self._proposed_index, entry.index)

    def commit(self, node: Observed, message: StorageApply) -> None:
        known = self._applier.state.consistent_index
        fresh = [entry for entry in message.entries if entry.index > known]
        for entry in fresh:
            output = self._applier.apply_entries((entry,), 0.0)
            for each in output.revisions:
                self._note_revision(each.revision, each.events)
            self.moments.append(self._moment())
            assert self.index == entry.index
            self._states[entry.index] = (entry.term, self.revision, self._applier.conf_state)
            if self._applier.conf_state != self.conf_states[1]:
                self.conf_states = (self.conf_states[1], self._applier.conf_state)
                self.conf_index = entry.index

    def _note_revision(self, revision: Revision, events: tuple[Event, ...]) -> None:
        assert revision == len(self.keys)
        self.changes[revision] = events
        keys = dict(self.keys[-1])
        for event in events:
            keys.pop(event.kv.key, None)
            if event.type is EventType.PUT:
                keys[event.kv.key] = event.kv
                self.written.setdefault(event.kv.value, []).append(revision)
        self.keys.append(keys)

    def _moment(self) -> Moment:
        applier = self._applier
        members = applier.members
        published = [applier.published_version(each.id) for each in members if each.native_urls]
        return Moment(
            self.revision,
            applier.state.compact_revision,
            frozenset(applier.lessor.leases),
            tuple((each.id, each.is_learner) for each in members),
            min(published, default=0),
            bool(applier.alarms.active),
        )

    def leader(self, node: Observed, message: LeaderInfo) -> None:
        if message.role is Role.LEADER:
            self.leaders.add(node.node_id)

    def disk_lost(self, node: Observed) -> None:
        is_empty = not node.disk.list_names(LOG_DIRECTORY)
        self.lacked[node.node_id] = self.index if is_empty else 0

    def at(self, index: Index) -> tuple[Term, Revision, ConfState]:
        """Return the term, revision and membership after an index, or empty values if it is not committed yet."""
        return self._states.get(index, (0, 0, ConfState()))

    def applied(self, node: Observed, applier: Applier) -> None:
        index, revision = applier.state.consistent_index, applier.state.current_revision
        if index >= self.lacked.get(node.node_id, 0):
            self.lacked[node.node_id] = 0
        if index:
            wanted = self.at(index)[1]
            require(
                revision == wanted,
                "reference",
                f"{node.name} is at revision {revision} after index {index}, not {wanted}",
            )
