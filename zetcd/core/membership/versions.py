"""Determines which version each member is assumed to be running. This module performs no I/O.

A member's version is known from two sources. First, each member publishes its log version on startup, so the version
remains available while the member is stopped. Second, frames from peers carry a version, which the receiving
member records. The lower of the two is used, because the published one is stale right after a rollback.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from zetcd import __version__
from zetcd.common.scalars import NodeID
from zetcd.common.version import PEER_RELEASE_MIN, first_release_with
from zetcd.messages.cluster import Member
from zetcd.messages.node import MemberVersion
from zetcd.messages.request_text import printable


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


def too_old(peer: NodeID, members: Iterable[Member]) -> str:
    """Return the refusal of a peer whose release is older than `zetcd.common.version.PEER_RELEASE_MIN`."""
    name = next(
        (f"{printable(each.name)} " for each in members if each.id == peer and each.name), ""
    )
    return (
        f"member {name}({peer:016x}) runs a release before {PEER_RELEASE_MIN}, which "
        f"cannot share a cluster with {__version__}: stop all members, install {__version__} on each, and start them. "
        "If a majority already runs the new release, it is enough to upgrade the others"
    )
