"""``zetcd backup mark``: creates a named restore point for the cluster's current state."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from zetcd.backup.listing import list_ranges
from zetcd.backup.repository import StoredArchive
from zetcd.client import Client
from zetcd.common.scalars import Index, Revision
from zetcd.core.archive.cover import spans
from zetcd.core.archive.named_points import NamedPoint
from zetcd.core.archive.times import time_text
from zetcd.errors import InvalidArgument, IsStandby, NotArchived, cause_of
from zetcd.messages.auth import AuthStatusRequest, AuthStatusResponse

_PAUSE_SECONDS: Final = 1.0


def current_position(client: Client) -> tuple[Revision, Index]:
    """Return a revision and a log index that cover every write acknowledged before this call."""
    try:
        revision = client.get(b"\0").header.revision
    except IsStandby:
        # This call is also linearizable, so its revision includes all writes that the standby has received.
        revision = client.call(AuthStatusRequest(), AuthStatusResponse).header.revision
    return revision, client.status().raft_index


def await_archive(
    find: Callable[[], StoredArchive], until: float, note: Callable[[str], None]
) -> StoredArchive:
    """Return the archive, and wait for an archiver that has just started to create it.

    Raises:
        NotArchived: there is still no such archive at the monotonic time ``until``.
    """
    noted = ""
    while True:
        try:
            return find()
        except NotArchived as error:
            if time.monotonic() >= until:
                raise
            if not noted:
                note(noted := f"waiting for the archiver, because {cause_of(error)}")
        time.sleep(_PAUSE_SECONDS)


def put_mark(archive: StoredArchive, name: str, revision: Revision, index: Index) -> NamedPoint:
    """Create a named restore point.

    Raises:
        InvalidArgument: the name is invalid or is already used by a different restore point.
    """
    point = NamedPoint(revision, time_text(time.time_ns() // 1_000_000), index)
    if not archive.put_named_point(name, point):
        raise InvalidArgument(f"a mark named {name} already exists: choose a different name")
    return point


def is_archived(archive: StoredArchive, point: NamedPoint, until: float) -> bool:
    """Return whether a restore point appears in the archive by the monotonic time ``until``."""
    while not _has(archive, point):
        if time.monotonic() >= until:
            return False
        time.sleep(_PAUSE_SECONDS)
    return True


def _has(archive: StoredArchive, point: NamedPoint) -> bool:
    if point.index:
        ranges = spans(archive.recent_contents(point.index))
        return any(each.first <= point.index <= each.last for each in ranges)
    return any(each.has(point) for each in list_ranges(archive).restorable)
