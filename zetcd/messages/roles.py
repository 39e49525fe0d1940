"""Defines actor roles, Raft roles, and the `Hello` message that actors use to announce themselves."""

from __future__ import annotations

from enum import IntEnum

from zetcd.messages.base import Message


class ActorRole(IntEnum):
    """The type of an actor process. An actor is addressed within its node by its role and instance number."""

    SUPERVISOR = 0
    RAFT = 1
    WAL = 2
    APPLY = 3
    WATCH = 4
    GATEWAY = 5
    ETCD_GATEWAY = 6
    SNAPSHOT = 7
    PEER_TLS = 8
    PASSWORD = 9
    AUDIT = 10


class Role(IntEnum):
    """A member's Raft role."""

    FOLLOWER = 0
    PRE_CANDIDATE = 1
    CANDIDATE = 2
    LEADER = 3


class Hello(Message, frozen=True, tag=170):
    """Any actor → each neighbour: sent on startup and whenever the neighbour is found to have restarted.

    The sender is identified by the envelope. A restarted actor has lost all messages sent to its previous incarnation,
    so the receiver responds by starting a resync.
    """
