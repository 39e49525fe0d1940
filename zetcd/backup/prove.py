"""Responsible for ``zetcd backup prove``: restores the newest state, and compares its hash with the running cluster's.

The hash is HashKV: every key with its history, at one revision. The cluster may have gone on, and may have removed more
history; the restored store then forgets the same.
"""

from __future__ import annotations

import os
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.archive.cover import route_to
from zetcd.archive.piece import Mark
from zetcd.backup.listing import listed
from zetcd.backup.replay import Progress
from zetcd.backup.repository import StoredArchive
from zetcd.backup.restore import Point, replayed
from zetcd.errors import Compacted, CorruptArchive, FutureRev, NotArchived
from zetcd.messages.cluster import HashKVResponse
from zetcd.metrics import DEFINITIONS
from zetcd.offline.check.replay import hash_of
from zetcd.scalars import Revision

#: Asks the cluster for its hash at a revision.
Ask = Callable[[Revision], HashKVResponse]

#: Cluster and archive may be apart for a moment: one of them comes after the other.
_TRIES: Final = 30
_PAUSE_SECONDS: Final = 2.0

#: Metrics in the file for node_exporter, and what they are.
METRICS: Final = {
    name: DEFINITIONS[name].help
    for name in (
        "zetcd_backup_proved_time_seconds",
        "zetcd_backup_proved_revision",
        "zetcd_backup_window_start_time_seconds",
        "zetcd_backup_gaps",
    )
}


class Proof(NamedTuple):
    """A restored store that equals the cluster's."""

    revision: Revision
    hash: int


def prove(
    archive: StoredArchive,
    ask: Ask,
    scratch: Path | None,
    progress: Progress,
    pause: Callable[[float], None] = time.sleep,
) -> Proof:
    """Restore the newest revision that is known, and compare it with the cluster.

    Raises:
        CorruptArchive: they differ, or the archive is damaged.
        NotArchived: there is nothing to compare.
        ZetcdError: the cluster does not answer, or refuses.
        OSError: the archive cannot be reached, or there is no room.
    """
    mark, live = _both(archive, ask, pause)
    route = route_to(archive.contents(), mark.index)
    if route is None:
        raise NotArchived(f"revision {mark.revision} is in a gap of the archive")
    with (
        tempfile.TemporaryDirectory(prefix="zetcd-prove-", dir=scratch) as name,
        closing(replayed(archive, Point(route, mark.index), Path(name), progress)) as replay,
    ):
        reached = replay.state.current_revision
        if reached != mark.revision:
            raise CorruptArchive(
                f"entry {mark.index} leads to revision {reached}, and the member was at {mark.revision}"
            )
        replay.compact_to(live.compact_revision)
        found = hash_of(replay.backend, mark.revision).hash
    if found != live.hash:
        raise CorruptArchive(
            f"the restored store differs from the cluster at revision {mark.revision}: hash {found}, not {live.hash}"
        )
    return Proof(mark.revision, found)


def _both(
    archive: StoredArchive, ask: Ask, pause: Callable[[float], None]
) -> tuple[Mark, HashKVResponse]:
    """Return the newest place whose revision is known, and what the cluster has there."""
    reason = ""
    for left in reversed(range(_TRIES)):
        mark = _newest_known(archive)
        try:
            return mark, ask(mark.revision)
        except Compacted:
            reason = (
                f"the cluster has removed its history up to a later revision than {mark.revision}"
            )
        except FutureRev:
            reason = f"the member that answers is not yet at revision {mark.revision}"
        if left:
            pause(_PAUSE_SECONDS)
    raise NotArchived(f"{reason}, the last one in the archive: there is nothing to compare")


def _newest_known(archive: StoredArchive) -> Mark:
    pieces = archive.contents().pieces
    for piece in sorted(pieces, key=lambda each: each.last, reverse=True):
        for mark in reversed(archive.description(piece).marks):
            if mark.revision:
                return mark
    raise NotArchived("no revision in it is known: the member did not run while it was archived")


def write_metrics(file: Path, archive: StoredArchive, proof: Proof | None, now: float) -> None:
    """Write the outcome for node_exporter, all at once; None: archive and cluster differ.

    Raises:
        OSError: the file cannot be written.
    """
    summary = listed(archive).summary
    values = (
        *((0, 0) if proof is None else (int(now), proof.revision)),
        summary.window_start,
        summary.gaps,
    )
    lines = [
        f'# HELP {name} {text}\n# TYPE {name} gauge\n{name}{{cluster="{archive.cluster_id:016x}"}} {value}\n'
        for (name, text), value in zip(METRICS.items(), values, strict=True)
    ]
    partial = file.with_name(f".{file.name}.{os.getpid()}")
    try:
        partial.write_text("".join(lines))
        # Another user reads it.
        partial.chmod(0o644)
        partial.replace(file)
    finally:
        partial.unlink(missing_ok=True)
