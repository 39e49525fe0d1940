"""Reads the members of an etcd cluster from its store."""

from __future__ import annotations

import msgspec

from zetcd.core.etcd_snapshot import buckets
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.errors import CorruptSnapshot


class EtcdMember(msgspec.Struct, frozen=True):
    """A record in etcd's ``members`` bucket."""

    id: int
    peer_urls: tuple[str, ...] = msgspec.field(default=(), name="peerURLs")
    #: The member's name, which is empty until the member has started.
    name: str = ""
    is_learner: bool = msgspec.field(default=False, name="isLearner")


def voters_of(reader: BoltReader) -> tuple[EtcdMember, ...]:
    """Return the started voters sorted by name, or an empty result if any member record cannot be decoded.

    Raises:
        CorruptSnapshot: the file is damaged.
    """
    records = reader.bucket(buckets.MEMBERS)
    try:
        members = [msgspec.json.decode(value, type=EtcdMember) for _, value in records]
    except msgspec.DecodeError, UnicodeDecodeError:
        return ()
    voters = [each for each in members if each.name and each.peer_urls and not each.is_learner]
    return tuple(sorted(voters, key=lambda each: (each.name, each.id)))


def member_ids_of(reader: BoltReader) -> tuple[int, ...]:
    """Return the ids of all members in ascending order.

    Raises:
        CorruptSnapshot: the file is damaged.
    """
    try:
        return tuple(sorted([int(key, 16) for key, _ in reader.bucket(buckets.MEMBERS)]))
    except ValueError as error:
        raise CorruptSnapshot(f"cannot decode a member id: {error}") from None


def initial_cluster_of(members: tuple[EtcdMember, ...]) -> str:
    """Format ``members`` as an ``initial-cluster`` value, appending the member id to any duplicate name."""
    names = [each.name for each in members]
    return ",".join(
        f"{unique_name(each, names)}={url}" for each in members for url in sorted(each.peer_urls)
    )


def unique_name(member: EtcdMember, names: list[str]) -> str:
    """Return a unique name for ``member``. etcd allows duplicate names, but ``initial-cluster`` does not."""
    return member.name if names.count(member.name) == 1 else f"{member.name}-{member.id:x}"
