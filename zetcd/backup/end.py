"""``zetcd backup end``: notifies a member and its cluster that archiving has stopped permanently."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

from zetcd.common.presence import exists
from zetcd.config import Config
from zetcd.core.archive.hold import HOLD_NAME
from zetcd.errors import DataDirMismatch
from zetcd.runtime.files.archive_hold import ArchiveHold
from zetcd.supervision.status_query import query_status


def end_archiving(config: Config) -> None:
    """Stop the member from retaining its log for the archive.

    The cluster also stops tracking the archive, unless another member has an archiver.

    Raises:
        OSError: the member's archiver is still running, or the member must be notified but is not responding.
    """
    hold = Path(config.wal_dir) / HOLD_NAME
    was_archived = exists(hold)
    if was_archived:
        try:
            with closing(ArchiveHold(hold.parent)):
                hold.unlink()
        except DataDirMismatch:
            raise OSError(
                "the member's archiver (zetcd backup run) is still running: stop the archiver first"
            ) from None
    reply = query_status(config, ends_archiving=True)
    # A stopped member will notice on its next start that the hold file is gone.
    if reply.status is None and not was_archived:
        raise OSError(
            f"the member must be running so that it can notify its cluster ({reply.reason})"
        )
