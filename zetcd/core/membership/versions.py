"""Determines which version each member is assumed to be running. This module performs no I/O.

A member's version is known from two sources. First, each member publishes its log version on startup, so the version
remains available while the member is stopped. This value can be stale after a rollback, because release 0.2.0 does not
publish until it has a leader, and 0.1.0 never publishes a version. Second, frames from peers carry a version, which the
receiving member records. The lower of the two versions is used.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from zetcd.common.scalars import NodeID
from zetcd.common.version import first_release_with
from zetcd.messages.cluster import Member
from zetcd.messages.node import MemberVersion


def versions_of(
    members: Iterable[Member],
    published: Callable[[NodeID], int],
    running: Iterable[MemberVersion],
) -> tuple[MemberVersion, ...]:
    """Return the assumed version of each member, omitting members that have never started.

    Args:
        members: The member table.
        published: A function that returns a member's published log version.
        running: The version seen in the latest frames received from each member.
    """
    heard = {each.id: each for each in running}
    found: list[MemberVersion] = []
    for member in members:
        own = heard.get(member.id)
        logged = published(member.id)
        has_published = bool(member.client_urls or member.native_urls)
        if own is not None and (not has_published or own.log_version <= logged):
            found.append(own)
        elif has_published:
            found.append(MemberVersion(member.id, logged, first_release_with(logged)))
    return tuple(found)


def older_than(log_version: int, versions: Iterable[MemberVersion]) -> tuple[NodeID, ...]:
    """Return the ids of the members whose release is too old to execute entries that require ``log_version``."""
    return tuple(each.id for each in versions if each.log_version < log_version)
