"""Responsible for getting one member's log into one archive, a step at a time.

    log on disk ──► committed entries ──► pieces ──► a line in the file beside the log: so far it may go
                                     checkpoints ──► bases

The archive itself says where to go on, so a crash costs nothing. Before that, its newest entries are compared with
those of the log: a cluster that was made from a backup may have the same id, and must not go on there.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

import structlog
from msgspec.structs import replace

from zetcd.archive.committed import Said, committed_index
from zetcd.archive.cover import Contents, is_broken, whole_from
from zetcd.archive.hold import Hold
from zetcd.archive.joining import PIECES_KEPT
from zetcd.archive.object_names import PieceName, short
from zetcd.archive.piece import DIGEST_AT_START, Description, Mark
from zetcd.archive.schedule import PIECE_BYTES, SinceBase, Waiting, is_base_due, is_piece_due
from zetcd.archive.sightings import Applied, Sightings
from zetcd.backup.base_upload import BaseUpload
from zetcd.backup.join import Joiner
from zetcd.backup.listing import Listed, listed
from zetcd.backup.repair import digest_of, mend
from zetcd.backup.repository import StoredArchive
from zetcd.errors import ArchiveMismatch, CorruptArchive, NothingToRestore, WalCorruption
from zetcd.messages.raft import LogEntry
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.owner import as_owner_of
from zetcd.runtime.files.archive_hold import ArchiveHold, write_summary
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_tail import LogTail
from zetcd.scalars import Index, Revision
from zetcd.snapshot.checkpoint_format import CheckpointName


class Seen(NamedTuple):
    """What a member says of itself; None = nothing."""

    said: Said | None = None
    applied: Applied | None = None


class Archiver:
    """Follows one log.

    Invariant: what is at or below ``index`` is in the archive, durably.
    """

    def __init__(
        self,
        paths: MemberPaths,
        archive: StoredArchive,
        look: Callable[[], Seen],
        *,
        seconds_max: float,
        pieces_kept: int = PIECES_KEPT,
        waits_for_bases: bool = True,
    ) -> None:
        """Find out where to go on; from then on the log waits for the archive.

        Args:
            paths: of the member.
            archive: of its cluster.
            look: asks the member how far it is.
            seconds_max: longest time that an entry waits to be written.
            pieces_kept: newest pieces that are not joined yet.
            waits_for_bases: False = a step returns while a base is being uploaded.

        Raises:
            DataDirMismatch: another process archives this log.
            ArchiveMismatch: the archive has another history, or another format.
            NothingToRestore: the member has no checkpoint yet from which its log goes on.
            OSError: log or archive cannot be reached.
        """
        self._paths = paths
        self._archive = archive
        self._look = look
        self._seconds_max = seconds_max
        self._joiner = Joiner(archive, pieces_kept)
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()
        self._checkpoints = CheckpointFiles(
            OSFileSystem(), str(paths.checkpoint_dir), archive.cluster_id
        )
        self._upload = BaseUpload(archive, self._checkpoints)
        self._waits_for_bases = waits_for_bases
        #: Before the next piece, look for another member that has begun its own running digest.
        self._looks_for_others = False
        self.index: Index = 0
        #: The last revision that is known to be archived; 0 = none is known.
        self.revision: Revision = 0
        self._digest = DIGEST_AT_START
        self._sightings = Sightings()
        self._since = SinceBase(0, 0, 0, 0, 0)
        #: When the first entry that waits was seen; None = none waits.
        self._waits_since: float | None = None
        #: The member has nothing under way, as far as it says anything.
        self.is_settled = False
        #: How much of the log had been read when nothing waited.
        self._done_bytes = 0
        # Any segment will do: `_begin` opens the right one.
        self._tail = LogTail(OSFileSystem(), str(paths.wal_dir), 2**64)
        try:
            with as_owner_of(min(paths.wal_dir.glob("*.wal"))):
                self._hold = ArchiveHold(paths.wal_dir)
        except BaseException:
            self._tail.close()
            raise
        try:
            self._begin()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Close all files; the log goes on waiting."""
        self._upload.close()
        self._tail.close()
        self._hold.close()

    # --- where to go on ------------------------------------------------------------------------------

    def _opened(self, low: Index) -> LogTail:
        tail = LogTail(OSFileSystem(), str(self._paths.wal_dir), low)
        tail.advance()
        return tail

    def _begin(self) -> None:
        """Go on where the archive ends, or begin anew behind a base."""
        mend(self._archive, self._paths.wal_dir)
        sizes = self._archive.sizes()
        contents = Contents.of(sizes)
        last = self._end_of(contents)
        base = contents.bases[-1] if contents.bases else None
        self._done_bytes = 0
        index = 0 if base is None else base.index
        behind = [sizes[str(each)] for each in contents.pieces if each.last > index]
        self._since = SinceBase(
            index,
            0 if base is None else sizes[str(base)],
            0 if last is None else last.last,
            len(behind),
            sum(behind),
        )
        if is_broken(contents):
            self._log.error(
                "something is missing in the archive; the next checkpoint becomes a base"
            )
            # Only one from there on leads to the end.
            self._since = self._since._replace(base_index=whole_from(contents) - 1, is_broken=True)
        if last is not None and last.parts:
            self._compare_digest(last)
        elif last is not None:
            self._compare(contents, last.last)
        if last is not None and last.last + 1 >= self._tail.index.first_index:
            self._go_on(last.last, last.after, last.marks[-1], held_from=last.first - 1)
        else:
            self._begin_anew(last)

    def _end_of(self, contents: Contents) -> Description | None:
        """Return the newest piece, and open the log there; None: there is none that could be gone on from.

        Damaged ones are removed if the log has their entries: they are written again.
        """
        for piece in sorted(
            contents.pieces, key=lambda each: (each.last, each.first), reverse=True
        ):
            self._tail.close()
            self._tail = self._opened(piece.first)
            try:
                return self._archive.checked(piece)
            except CorruptArchive as error:
                self._log.error("the archive is damaged at its end", error=str(error))
            if piece.first < self._tail.index.first_index:
                return None
            self._archive.remove(piece)
        self._tail.close()
        self._tail = self._opened(1)
        return None

    def _begin_anew(self, before: Description | None) -> None:
        """Write a base from which the log goes on, unless it has everything from the first entry on."""
        first = self._tail.index.first_index
        if before is not None:
            self._log.error(
                "the archive has a gap", first_entry=before.last + 1, last_entry=first - 1
            )
        mark = None if before is None else before.marks[-1]
        if first == 1:
            self._go_on(0, DIGEST_AT_START, mark, held_from=0)
            return
        committed = self._committed(self._look())
        names = self._checkpoints.names()
        fitting = [each for each in names if first - 1 <= each.index <= committed]
        if not fitting:
            raise NothingToRestore(
                f"no checkpoint in {self._checkpoints.directory} leads up to entry {first}"
            )
        self._note_base(fitting[0], self._archive.put_base(self._checkpoints, fitting[0]))
        index = fitting[0].index
        self._go_on(index, DIGEST_AT_START, mark, held_from=index)

    def _go_on(self, index: Index, digest: bytes, last: Mark | None, *, held_from: Index) -> None:
        self.index, self._digest = index, digest
        self._sightings = Sightings(None if last is None else replace(last, index=index))
        self.revision = 0 if last is None else last.revision
        self._hold.write(Hold(held_from, index))
        self._log.info("archiving", from_entry=index + 1)

    def _compare(self, contents: Contents, last: Index) -> None:
        """Compare the newest entries that both have, up to ``last``.

        Raises:
            ArchiveMismatch: they differ.
        """
        index = self._tail.index
        at = min(self._committed(self._look()), last)
        in_clear = (each for each in contents.pieces if not each.is_sealed)
        covering = [each for each in in_clear if each.first <= at <= each.last]
        if not covering or at < index.first_index:
            return
        try:
            first, entries = covering[-1].first, self._archive.piece(covering[-1]).entries
        except CorruptArchive as error:
            self._log.error("the archive is damaged", error=str(error))
            return
        low = max(first, index.first_index)
        while low <= at:
            own = self._tail.entries(low, at + 1, PIECE_BYTES)
            if own != entries[low - first : low - first + len(own)]:
                raise self._mismatch(low)
            low += len(own)

    def _compare_digest(self, last: Description) -> None:
        """Compare the newest piece, whose entries are encrypted, with those of the log.

        Raises:
            ArchiveMismatch: they differ, or nothing says how to encrypt what follows.
            OSError: the member does not have all of them yet.
        """
        if self._archive.keys.seal is None:
            raise ArchiveMismatch("it is encrypted: give its public key with --recipient KEY")
        committed = self._committed(self._look())
        if committed < last.last:
            raise OSError(
                f"the archive has entries up to {last.last}, and this member up to {committed} so far"
            )
        if last.first >= self._tail.index.first_index:
            digest = digest_of(self._tail, last.first, last.last, last.before)
            if digest != last.after:
                raise self._mismatch(last.first)

    def _mismatch(self, index: Index) -> ArchiveMismatch:
        return ArchiveMismatch(
            f"it has another history of cluster {self._archive.cluster_id:016x}, from entry {index} on or before: one "
            "of the two was restored from a backup. Name a new directory"
        )

    # --- following -----------------------------------------------------------------------------------

    def step(self, now: float, wall_ms: int | None = None, *, is_last: bool = False) -> None:
        """Look at the log, and write what is due.

        Args:
            now: monotonic time in seconds.
            wall_ms: milliseconds since 1970; None = read the clock.
            is_last: write everything that is committed.

        Raises:
            OSError: log or archive cannot be reached; the next step tries again.
            ArchiveMismatch, NothingToRestore: as when it was made.
        """
        seen = self._look()
        self._follow()
        committed = self._committed(seen)
        if wall_ms is None:
            # After the look, which may be slow: a mark must not be older than its entries.
            wall_ms = time.time_ns() // 1_000_000
        self._sightings.note(wall_ms, committed, seen.applied)
        if committed > self.index:
            if self._waits_since is None:
                self._waits_since = now
            log_bytes = self._tail.read_bytes - self._done_bytes
            waiting = Waiting(committed - self.index, log_bytes, now - self._waits_since)
            if is_piece_due(waiting, 0.0 if is_last else self._seconds_max):
                self._write_up_to(committed if is_last else self._with_revision(committed, seen))
                self._waits_since, self._done_bytes = now, self._tail.read_bytes
        if committed <= self.index:
            self._waits_since = None
            self._done_bytes = self._tail.read_bytes
        self.is_settled = seen.said is None or (
            seen.applied is not None
            and seen.applied.index >= committed == self._tail.index.last_index
        )
        self._renew_base(now)
        if not is_last:
            self.join()

    def review(self) -> Listed:
        """List the archive, mend it if files have gone, and write its summary for the member; raises as `step`."""
        found = listed(self._archive)
        reached = max((each.last_entry for each in found.restorable), default=0)
        if reached < self.index and not self._since.is_broken:
            self._begin()
            found = listed(self._archive)
        self._looks_for_others = True
        write_summary(self._paths.wal_dir, found.summary)
        return found

    def join(self) -> bool:
        """Join some small pieces, if there are enough of them; return whether more is to be done."""
        return self._joiner.step()

    def _with_revision(self, committed: Index, seen: Seen) -> Index:
        """Return where to end a piece: where the revision is known, unless the store does not get on."""
        if seen.applied is None or seen.applied.index <= self.index:
            return committed
        return min(committed, seen.applied.index)

    def _committed(self, seen: Seen) -> Index:
        return committed_index(self._tail.index, seen.said)

    def _follow(self) -> None:
        """Read what is new; begin again if the log has lost what was to come next."""
        try:
            self._tail.advance()
        except (FileNotFoundError, WalCorruption):
            # The member has removed what was being read, or has cut its log after a crash.
            self._begin()
        if self._tail.index.first_index > self.index + 1:
            self._begin()

    def _write_up_to(self, committed: Index) -> None:
        try:
            if self._looks_for_others:
                self._looks_for_others = False
                self._share_digest(committed)
            while self.index < committed:
                # Another member may archive, too. What it has written need not be written again.
                written = self._archive.following(self.index, self._digest)
                if written is None:
                    self._write(self._tail.entries(self.index + 1, committed + 1, PIECE_BYTES))
                elif written.last <= committed:
                    self._adopt(written)
                else:
                    return
        except FileNotFoundError:
            # The log did not wait any longer.
            self._begin()

    def _share_digest(self, committed: Index) -> None:
        """Go on behind another member's piece that has this log's entries, whatever its running digest is.

        Members that began at different checkpoints have different digests. Each would write every entry.
        """
        low = self._tail.index.first_index
        for piece in self._archive.contents().pieces:
            if low <= piece.first <= self.index + 1 <= piece.last <= committed:
                with suppress(CorruptArchive):
                    found = self._archive.checked(piece)
                    if digest_of(self._tail, piece.first, piece.last, found.before) == found.after:
                        self._advance(piece, found.after, self._archive.size(piece))

    def _write(self, entries: tuple[LogEntry, ...]) -> None:
        marks = self._sightings.up_to(entries[-1].index)
        description, size = self._archive.put_piece(entries, self._digest, marks)
        self._advance(description.name, description.after, size)

    def _adopt(self, piece: PieceName) -> None:
        """Go on behind a piece of another member, whose entries must be those of this log.

        A damaged one is removed: it is written again.

        Raises:
            ArchiveMismatch: they are not.
        """
        try:
            self._archive.checked(piece)
        except CorruptArchive as error:
            self._log.error("the archive is damaged, and mended from the log", error=str(error))
            self._archive.remove(piece)
            return
        digest = digest_of(self._tail, piece.first, piece.last, self._digest)
        if short(digest) != piece.after:
            raise self._mismatch(piece.first)
        self._advance(piece, digest, self._archive.size(piece))

    def _advance(self, piece: PieceName, digest: bytes, size: int) -> None:
        """Note that a piece is in the archive."""
        self._joiner.grown()
        marks = self._sightings.up_to(piece.last)
        self._sightings.forget(piece.last)
        self.index, self._digest = piece.last, digest
        self.revision = max(self.revision, *(each.revision for each in marks))
        since = self._since
        self._since = since._replace(
            last=piece.last, pieces=since.pieces + 1, pieces_bytes=since.pieces_bytes + size
        )
        # The newest piece stays in the log, too: it shows later that both have the same history.
        self._hold.write(Hold(piece.first - 1, piece.last))
        self._tail.forget(piece.first - 1)

    def _renew_base(self, now: float) -> None:
        """Write the newest checkpoint if a restore would take much longer without it."""
        if is_base_due(self._since):
            names, since = self._checkpoints.names(), self._since
            fitting = [each for each in names if since.base_index < each.index <= self.index]
            if fitting:
                self._upload.offer(fitting[-1], now)
        if written := self._upload.finished(now, waits=self._waits_for_bases):
            self._note_base(*written)

    def _note_base(self, name: CheckpointName, size: int) -> None:
        self._since = SinceBase(name.index, size, max(name.index, self._since.last), 0, 0)
        self._log.info("base written", entry=name.index, bytes=size)
