"""Defines the lease API, which encodes etcd's Lease requests and responses as typed arrays."""

from __future__ import annotations

from zetcd.common.scalars import LeaseID, Term
from zetcd.messages.base import Message
from zetcd.messages.kv import ResponseHeader


class LeaseGrantRequest(Message, frozen=True, tag=10):
    """Creates a lease. See Lease.LeaseGrant in the etcd API reference."""

    #: The requested TTL, in seconds. If it is less than the minimum TTL, the minimum is used instead.
    ttl: int
    #: The lease id, or 0 to let the server choose one. The gateway chooses the id before proposing the request, so that
    #: all members use the same id.
    id: LeaseID = 0


class LeaseGrantResponse(Message, frozen=True, tag=74):
    """The response to `LeaseGrantRequest`."""

    header: ResponseHeader
    id: LeaseID
    #: The TTL that was actually granted, in seconds.
    ttl: int


class LeaseRevokeRequest(Message, frozen=True, tag=11):
    """Revokes a lease and deletes all of its attached keys in a single revision."""

    id: LeaseID


class LeaseRevokeResponse(Message, frozen=True, tag=75):
    """The response to `LeaseRevokeRequest`."""

    header: ResponseHeader


class LeaseKeepAliveRequest(Message, frozen=True, tag=12):
    """Renews a lease. This request is handled by the leader's lessor and does not go through the Raft log."""

    id: LeaseID


class LeaseKeepAliveResponse(Message, frozen=True, tag=76):
    """The response to `LeaseKeepAliveRequest`. ``ttl`` is 0 if the lease is expired, revoked or unknown."""

    header: ResponseHeader
    id: LeaseID
    ttl: int


class LeaseTimeToLiveRequest(Message, frozen=True, tag=13):
    """Gets a lease's remaining TTL. The leader's lessor handles this request without using the Raft log."""

    id: LeaseID
    #: Whether to list the keys attached to the lease.
    keys: bool = False


class LeaseTimeToLiveResponse(Message, frozen=True, tag=77):
    """The response to `LeaseTimeToLiveRequest`. ``ttl`` is -1 if the lease is unknown or has expired."""

    header: ResponseHeader
    id: LeaseID
    #: The remaining TTL, in seconds.
    ttl: int
    granted_ttl: int = 0
    keys: tuple[bytes, ...] = ()


class LeaseLeasesRequest(Message, frozen=True, tag=14):
    """Lists all leases known to the serving member. In zetcd, this request is linearizable."""


class LeaseLeasesResponse(Message, frozen=True, tag=78):
    """The response to `LeaseLeasesRequest`. Leases are sorted by granted TTL and then by id."""

    header: ResponseHeader
    leases: tuple[LeaseID, ...] = ()


class LeaseExpireRequest(Message, frozen=True, tag=15):
    """An internal request that the leader's lessor uses to revoke expired leases.

    The request takes effect only if the term of its log entry equals ``term``. This prevents a former leader from
    revoking a lease that the new leader has renewed.
    """

    ids: tuple[LeaseID, ...]
    term: Term


class LeaseCheckpoint(Message, frozen=True):
    """The remaining TTL of a lease, in seconds."""

    id: LeaseID
    remaining_ttl: int


class LeaseCheckpointRequest(Message, frozen=True, tag=16):
    """An internal request that replicates remaining lease TTLs so that a leader change does not reset them.

    The request takes effect only if the term of its log entry equals ``term``.
    """

    checkpoints: tuple[LeaseCheckpoint, ...]
    term: Term
