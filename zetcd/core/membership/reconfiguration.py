"""Validates a membership change before the leader proposes it.

The checks raise the same errors as etcd, in the same order. The words *connected* and *started* have the same meaning
as in etcd, but are determined differently. A member is *connected* if the leader has received a message from it within
the last election timeout, whereas etcd requires a stream that has been open for 5 s. A member is *started* once it has
published its name.

This module must never modify any state. A valid change takes effect only by being replicated through the log.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from zetcd.common.scalars import Index, NodeID
from zetcd.errors import (
    LearnerNotReady,
    MemberBadURLs,
    MemberExist,
    MemberNotEnoughStarted,
    MemberNotFound,
    MemberNotLearner,
    PeerURLExist,
    TooManyLearners,
    Unhealthy,
)
from zetcd.messages.cluster import Member
from zetcd.messages.codec import decoder_of
from zetcd.messages.raft import ConfChange, ConfChangeType

_MEMBER_DECODER: Final = decoder_of(Member)
#: As in etcd, a learner is considered in sync once it has replicated this percentage of the leader's log.
_IN_SYNC_PERCENT: Final = 90


@dataclass(frozen=True, slots=True)
class Rules:
    """The settings that the leader uses to validate membership changes."""

    #: Whether to reject changes that could cause a loss of quorum (etcd's ``strict-reconfig-check``).
    is_strict: bool
    #: Maximum number of learners (etcd's ``max-learners``).
    learners_max: int


@dataclass(frozen=True, slots=True, kw_only=True)
class LeaderView:
    """The leader's view of the cluster after all earlier membership changes have been applied."""

    members: tuple[Member, ...]
    #: The ids of removed members.
    removed: tuple[NodeID, ...]
    #: The leader's own id.
    leader: NodeID
    #: The peers from which the leader has recently received a message.
    connected: frozenset[NodeID]
    #: The match index of each peer.
    matches: Mapping[NodeID, Index]
    last_index: Index
    #: The URLs at which members answer, if these are not their URLs in ``members``.
    moved: Mapping[NodeID, tuple[str, ...]] = field(default_factory=dict)

    def member(self, node_id: NodeID) -> Member | None:
        """Return the member with this id, if there is one."""
        return next((each for each in self.members if each.id == node_id), None)

    def voters(self) -> list[Member]:
        return [each for each in self.members if not each.is_learner]


def check(change: ConfChange, serving_state: LeaderView, rules: Rules) -> None:
    """Check that ``change`` may be proposed.

    Raises:
        ZetcdError: the change is not allowed. The error text matches etcd's.
    """
    if change.type is ConfChangeType.REMOVE_NODE:
        _check_removal(change.node_id, serving_state, rules)
    elif change.type is ConfChangeType.UPDATE_NODE:
        if serving_state.member(change.node_id) is None:
            raise MemberNotFound
        _check_urls(change, serving_state)
    elif change.context:
        _check_addition(change, serving_state, rules)
    else:
        _check_promotion(change.node_id, serving_state, rules)


def _check_addition(change: ConfChange, serving_state: LeaderView, rules: Rules) -> None:
    """Check that a member can be added. The quorum check treats the new member as disconnected."""
    is_learner = change.type is ConfChangeType.ADD_LEARNER
    if rules.is_strict and not is_learner:
        voters = serving_state.voters()
        started = _started_count(voters)
        # Always allow a cluster with one voter to add a second, since it could not grow otherwise.
        if not (started == 1 and len(voters) == 1):
            _require_started(started, len(voters) + 1)
            _require_connected(_connected_count(voters, serving_state), len(voters) + 1)
    if serving_state.member(change.node_id) is not None:
        raise MemberExist
    if change.node_id in serving_state.removed:
        raise MemberNotFound(f"member id {change.node_id:x} was removed and cannot be reused")
    _check_urls(change, serving_state)
    if is_learner:
        count = sum(each.is_learner for each in serving_state.members)
        if count >= rules.learners_max:
            raise TooManyLearners(
                f"the cluster has {count}, and max-learners is {rules.learners_max}: first promote or remove a "
                "learner, with zetcdctl member promote or member remove"
            )


def _check_urls(change: ConfChange, serving_state: LeaderView) -> None:
    """Check that the change specifies at least one peer URL, and that no other member uses any of them.

    An update may take a URL that its owner has left. Otherwise, two members could never exchange their addresses.
    """
    urls = _MEMBER_DECODER.decode(change.context).peer_urls if change.context else ()
    if not urls:
        raise MemberBadURLs("no peer URLs were specified")
    moved = serving_state.moved if change.type is ConfChangeType.UPDATE_NODE else {}
    for other in serving_state.members:
        for url in moved.get(other.id, other.peer_urls):
            if other.id != change.node_id and url in urls:
                raise PeerURLExist(f"peer URL {url} is already used by member {other.id:x}")


def _check_promotion(node_id: NodeID, serving_state: LeaderView, rules: Rules) -> None:
    member = serving_state.member(node_id)
    if member is None:
        raise MemberNotFound
    match = (
        serving_state.last_index
        if node_id == serving_state.leader
        else serving_state.matches.get(node_id, 0)
    )
    if match * 100 < serving_state.last_index * _IN_SYNC_PERCENT:
        raise LearnerNotReady(
            f"the learner has replicated {match} of {serving_state.last_index} entries"
        )
    voters = serving_state.voters()
    if rules.is_strict and member.is_learner:
        _require_started(_started_count(voters) + 1, len(voters) + 1)
    if not member.is_learner:
        raise MemberNotLearner


def _check_removal(node_id: NodeID, serving_state: LeaderView, rules: Rules) -> None:
    member = serving_state.member(node_id)
    if member is None:
        raise MemberNotFound
    if member.is_learner:
        return
    rest = [each for each in serving_state.voters() if each.id != node_id]
    if not rest:
        # Reject this even if strict checking is disabled, because no voter would be left to store the data.
        raise MemberNotEnoughStarted("cannot remove the last voting member")
    if not rules.is_strict:
        return
    _require_started(_started_count(rest), len(rest))
    if node_id == serving_state.leader or node_id in serving_state.connected:
        _require_connected(_connected_count(rest, serving_state), len(rest))


def _started_count(voters: list[Member]) -> int:
    return sum(bool(each.name) for each in voters)


def _connected_count(voters: list[Member], serving_state: LeaderView) -> int:
    """Return the number of reachable voters, including the leader."""
    return sum(
        each.id == serving_state.leader or each.id in serving_state.connected for each in voters
    )


def _quorum(voters_count: int) -> int:
    return voters_count // 2 + 1


def _require_started(started: int, voters_count: int) -> None:
    quorum = _quorum(voters_count)
    if started < quorum:
        raise MemberNotEnoughStarted(
            f"after this change, only {started} of {voters_count} voting members would count as started, but a "
            f"quorum requires {quorum}"
        )


def _require_connected(connected: int, voters_count: int) -> None:
    quorum = _quorum(voters_count)
    if connected < quorum:
        raise Unhealthy(
            f"only {connected} of {voters_count} voting members would be connected, but a quorum requires {quorum}"
        )
