"""Implements etcd's Cluster service rules for adding, updating and removing members, without side effects.

How it works
    Each membership change affects a single member and is replicated through the log (`zetcd.core.raft.membership`). The
    leader validates the change once, before proposing it. This is necessary because all members must reach the same
    result, but some checks depend on information that only the leader has, such as which members are responding.
    `reconfiguration` implements these checks and raises the same errors as etcd.

        gateway ──ChangeMember──► leader's raft actor ─ check ──► the log ──► every apply
           ▲                              │ refused                               │
           └──── ChangeMemberRefused ◄────┘          MemberChanged, at the origin ┘

    The leader validates a change only when no other change is pending, using a member table that reflects all earlier
    changes. The result is therefore still valid when the entry is applied, so applying the entry cannot fail.

    `peer_table` tracks the URLs of the other members and records which members have been removed. `address_book` tracks
    the addresses that the host names in those URLs resolve to. `joining` finds a new node in a running cluster's member
    list. `publication` decides when a member publishes its name and client URLs, which it must do before serving
    clients. `versions` determines each member's version, so that an entry is proposed only if all members can execute
    it. `cluster_version` decides which release's data formats the cluster writes. `zetcd.core.standby` decides how a
    standby and its source change roles.

Worked example
    >>> from zetcd.messages.cluster import Member
    >>> from zetcd.messages.raft import ConfChange, ConfChangeType
    >>> three = tuple(Member(each, f"node{each}") for each in (1, 2, 3))
    >>> standing = LeaderView(members=three, removed=(), leader=1, connected=frozenset({2}), matches={}, last_index=9)
    >>> rules = Rules(is_strict=True, learners_max=1)
    >>> check(ConfChange(ConfChangeType.REMOVE_NODE, 3), standing, rules)  # 3 is down
    >>> check(ConfChange(ConfChangeType.REMOVE_NODE, 2), standing, rules)  # doctest: +NORMALIZE_WHITESPACE
    Traceback (most recent call last):
        ...
    zetcd.errors.Unhealthy: etcdserver: unhealthy cluster
    (only 1 of 2 voting members would be connected, but a quorum requires 2)

Limits
    As in etcd's API, joint consensus is not supported, and a voter cannot be demoted to a learner.
"""

from zetcd.core.membership.address_book import AddressBook
from zetcd.core.membership.joining import (
    JoinConfig,
    JoinIdentity,
    are_same_endpoints,
    identify,
    names_in,
)
from zetcd.core.membership.peer_table import PeerTable
from zetcd.core.membership.publication import Publication, is_started
from zetcd.core.membership.reconfiguration import LeaderView, Rules, check

__all__ = [
    "AddressBook",
    "JoinConfig",
    "JoinIdentity",
    "LeaderView",
    "PeerTable",
    "Publication",
    "Rules",
    "are_same_endpoints",
    "check",
    "identify",
    "is_started",
    "names_in",
]
