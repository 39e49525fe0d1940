"""Makes sure that the state before an exact revert can be restored, from the archive or from a new snapshot."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from contextlib import closing
from itertools import count
from pathlib import Path
from typing import Final

from zetcd.backup.exact_plan import ExactPlan, compacted_meanwhile
from zetcd.backup.mark import is_archived
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.repository import StoredArchive
from zetcd.client import Client
from zetcd.common.go_text import os_error_text
from zetcd.common.partial_file import PartialFile
from zetcd.common.presence import lexists
from zetcd.common.scalars import Index, Revision
from zetcd.core.archive.named_points import NamedPoint
from zetcd.errors import Compacted, FutureRev, NotArchived, SnapshotUnavailable
from zetcd.messages.cluster import StatusResponse

#: How long to wait for the archiver, which by default uploads every ten seconds.
ARCHIVE_SECONDS: Final = 60.0
#: How long to wait for a part of a snapshot. The member copies its store before it sends the first.
_SNAPSHOT_SECONDS: Final = 600.0


def await_entry(
    archive: StoredArchive, index: Index, seconds: float, note: Callable[[str], None]
) -> bool:
    """Return whether the archive has the log entry ``index`` within the given time."""
    point = NamedPoint(0, "", index)
    if is_archived(archive, point, 0.0):
        return True
    note("waiting for the archive to catch up with the cluster")
    return is_archived(archive, point, time.monotonic() + seconds)


def await_way_back(
    archive: StoredArchive,
    revision: Revision,
    status: StatusResponse,
    seconds: float,
    note: Callable[[str], None],
) -> None:
    """Wait until the cluster's own folder can restore ``revision``. ``status`` was read after that revision.

    Raises:
        NotArchived: it cannot within the given time.
        FutureRev: the client has moved to a member that lacks the revision.
    """
    if status.header.revision < revision:
        raise FutureRev("the member lags behind, so nothing was written: repeat the command")
    index = status.raft_index
    # After a gap, the archive may continue with a base backup that is later than the revision.
    if (
        await_entry(archive, index, seconds, note)
        and find(archive, RestoreTarget(revision)).route.last >= index
    ):
        return
    raise NotArchived(
        f"the archive does not have the cluster's revision {revision}, so the revert could not be undone, and nothing "
        "was written. Start the archiver (zetcd backup run), and repeat the command. Or write the point to a file with "
        "zetcd backup export, and revert from that file"
    )


def save_way_back(
    client: Client, plan: ExactPlan, source: Path, progress: Callable[[str], None]
) -> Path:
    """Save a snapshot with the plan's revision beside ``source``, which only its owner can read, and return its path.

    Raises:
        SnapshotUnavailable: the file cannot be written.
        Compacted: the snapshot may lack the revision.
    """
    # An earlier file may be the only way back from another revert.
    names = (source.with_name(f"{source.stem}.undo-{number}.db") for number in count(1))
    path = next(names)
    try:
        while lexists(path):
            path = next(names)
        with closing(PartialFile(path)) as partial:
            with os.fdopen(partial.descriptor, "wb", closefd=False) as file:

                def write(blob: bytes) -> None:
                    file.write(blob)
                    progress(f"saving {path}: {file.tell() >> 20:,} MiB")

                client.save_snapshot(write, timeout=_SNAPSHOT_SECONDS)
            os.fsync(partial.descriptor)
            # If the cluster still has the revision, then so has the snapshot.
            client.get(plan.keys.key, revision=plan.revision, count_only=True)
            partial.publish(path)
    except Compacted:
        raise compacted_meanwhile(plan.revision) from None
    except OSError as error:
        raise SnapshotUnavailable(
            f"cannot write {path} ({os_error_text(error)}), so the revert could not be undone, and nothing was "
            f"written. Copy {source.name} to a writable directory with room for the store, and revert from there"
        ) from None
    return path
