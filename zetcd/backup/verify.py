"""``zetcd backup verify``: reads an entire archive and replays it in a temporary directory."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing, suppress
from itertools import dropwhile, pairwise
from pathlib import Path
from typing import NamedTuple

from zetcd.backup.replay import ArchiveReplay, Progress
from zetcd.backup.repository import StoredArchive
from zetcd.backup.restore import annotate_last_good, open_initial_store
from zetcd.common.scalars import Index, Revision
from zetcd.core.archive.cover import Contents, RestoreChain, is_broken, restore_chains
from zetcd.core.archive.manifests import manifest_name
from zetcd.core.archive.segment import SegmentDescription
from zetcd.errors import CorruptArchive, InvariantViolation, NotArchived
from zetcd.messages.raft import LogEntry
from zetcd.offline.scratch import scratch_directory


class VerifiedRange(NamedTuple):
    """A range of archived entries that has been verified as restorable."""

    first: Index
    last: Index
    revision: Revision
    #: The number of points at which the replayed revision matched the revision recorded by the member.
    compared: int


def verify(
    archive: StoredArchive, scratch: Path | None, progress: Progress
) -> tuple[VerifiedRange, ...]:
    """Read every base backup and segment, and run a trial restore of the entire archive.

    Raises:
        CorruptArchive, ArchiveMismatch: the archive is damaged. The message identifies the damaged part.
        NotArchived: there is nothing to restore.
        OSError: the archive is unreachable, or there is not enough disk space.
    """
    _read_unreplayed(archive, progress)
    # Reading a week of base backups can take hours, during which the archivers prune the oldest files.
    contents = archive.contents()
    wanted = _covering_chains(contents)
    if not wanted:
        raise NotArchived("the archive does not contain any restorable data yet")
    proved = tuple(_verify_route(archive, route, scratch, progress) for route in wanted)
    archive.records.history()
    archive.records.manifests(contents.bases)
    archive.records.periods(archive.sizes())
    archive.named_points()
    damages = [*archive.records.damage.values()]
    # Every base backup has been decrypted and verified by now, so a mismatch is the fault of the manifest.
    damages += (
        f"{manifest_name(base)} has the wrong checksum, which prevents pruning"
        for base in contents.bases
        if archive.matches_manifest(base, progress) is False
    )
    for damage in damages:
        raise CorruptArchive(f"{damage}. Remove this file; it is not required for restores")
    if is_broken(contents):
        last = proved[-1]
        raise CorruptArchive(
            f"the segment after entry {last.last} is missing, so later entries cannot be restored. The last "
            f"restorable point before the gap is revision {last.revision}: use --to-revision {last.revision}"
        )
    return proved


def _read_unreplayed(archive: StoredArchive, progress: Progress) -> None:
    """Read the files that the replay will not read. Skip those that are pruned or merged in the meantime."""
    contents = archive.contents()
    replayed = {name for each in _covering_chains(contents) for name in (each.base, *each.segments)}
    for base in contents.bases:
        if base not in replayed:
            with suppress(FileNotFoundError):
                for _ in archive.base_slices(base):
                    progress(0)
    for name in contents.segments if replayed else ():
        if name not in replayed:
            with suppress(FileNotFoundError):
                archive.segment(name)
            progress(name.last)


def gaps_between(proved: Sequence[VerifiedRange]) -> list[tuple[Index, Index]]:
    """Return the first and last entry of each gap in the archive.

    Pruned entries that follow a daily or weekly base backup do not count as a gap.
    """
    ranges = dropwhile(lambda each: each.first == each.last, proved)
    return [(a.last + 1, b.first) for a, b in pairwise(ranges) if a.last + 1 < b.first]


def _covering_chains(contents: Contents) -> list[RestoreChain]:
    """Return restore routes that together cover the entire archive, in ascending order.

    Each restore route starts from the oldest possible base backup.
    """
    found: list[RestoreChain] = []
    for route in sorted(restore_chains(contents), key=lambda each: each.first):
        if not found or route.last > found[-1].last:
            found.append(route)
    return found


def _verify_route(
    archive: StoredArchive, route: RestoreChain, scratch: Path | None, progress: Progress
) -> VerifiedRange:
    with scratch_directory("verify", scratch) as directory:
        replay = open_initial_store(archive, route, directory, None, progress)
        with closing(replay), annotate_last_good(replay):
            compared = 0
            for segment in archive.segments(route):
                compared += _execute(replay, segment.description, segment.entries, progress)
            return VerifiedRange(route.first, route.last, replay.state.current_revision, compared)


def _execute(
    replay: ArchiveReplay,
    description: SegmentDescription,
    entries: Sequence[LogEntry],
    progress: Progress,
) -> int:
    """Replay a segment and verify the revision recorded at each timestamp.

    Return the number of revisions that were checked.

    Raises:
        CorruptArchive: a replayed revision does not match the recorded one.
    """
    compared = 0
    for timestamp in description.marks:
        last, revision = timestamp.index, timestamp.revision
        if last <= replay.state.consistent_index:
            continue
        try:
            replay.advance([entries], last, progress)
        except InvariantViolation as error:
            raise CorruptArchive(f"{description.name} cannot be replayed: {error}") from error
        reached = replay.state.current_revision
        if revision and reached != revision:
            raise CorruptArchive(
                f"{description.name}: replaying entry {last} results in revision {reached}, but the member was "
                f"at revision {revision}"
            )
        compared += bool(revision)
    return compared
