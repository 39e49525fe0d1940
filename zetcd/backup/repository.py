"""Writes and verifies one cluster's archive segments and base backups in an object store."""

from __future__ import annotations

import hashlib
import secrets
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import accumulate
from pathlib import Path
from threading import Event
from typing import Final, NamedTuple

import structlog

from zetcd.backup.member_files import disk_keys_of
from zetcd.backup.records import Records
from zetcd.backup.stores.object_store import ObjectStore, StoredFile, StoredObject
from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.common.scalars import Index, Revision
from zetcd.core.archive.cover import Contents, RestoreChain, is_broken, path_from
from zetcd.core.archive.joining import SEGMENTS_KEPT, joined_parts
from zetcd.core.archive.manifests import KeySet, Manifest, manifest_name
from zetcd.core.archive.named_points import (
    FOLDER,
    NamedPoint,
    decode_point,
    encode_point,
    name_of,
    object_of,
)
from zetcd.core.archive.object_names import (
    BaseName,
    SegmentName,
    folder_of,
    names_from,
    parse_folder,
    parse_segment_name,
    short_digest,
)
from zetcd.core.archive.ranks import FOLDER as RANKS_FOLDER
from zetcd.core.archive.ranks import RankedFolder, likely_suffixes, ranked_folder
from zetcd.core.archive.sealed_base import TRAILER_BYTES, decode_index, index_bytes, seal_base
from zetcd.core.archive.segment import (
    DESCRIPTION_READ_BYTES,
    NEEDS_KEY,
    ArchiveSegment,
    Cipher,
    SegmentDescription,
    Timestamp,
    decode_body,
    decode_description,
    decode_segment,
    description_end,
    encode_segment,
    extend_digest,
)
from zetcd.core.archive.summary import proof_name
from zetcd.core.checkpoint.checkpoint_format import CheckpointInfo, CheckpointName, encode_trailer
from zetcd.errors import ArchiveMismatch, CorruptArchive, CorruptCheckpoint, NotArchived
from zetcd.messages.raft import LogEntry
from zetcd.runtime.files.checkpoint_tables import write_store
from zetcd.runtime.files.checkpoints import CheckpointFiles, Verification, read_info
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb.checkpoint import store_factory
from zetcd.runtime.lmdb.file_names import TABLES_NAME

#: The number of bytes of a base backup to read per request.
_READ_BYTES: Final = 4 * 1024 * 1024
_CHECK_NAME: Final = "write-check"
#: A listing of the log's end first goes back this many base backups, and then that many times as far again.
_BASES_BACK: Final = 4
#: Such a listing must include the segments that are unmerged, due to be merged, and due to be removed after a merge.
_SEGMENTS_BACK: Final = 3 * SEGMENTS_KEPT + 2


class SealedFile:
    """Decrypts a base backup on the fly, so that it can be read as a checkpoint file."""

    def __init__(self, file: StoredFile, cluster_id: int, unseal: Cipher | None) -> None:
        """Read the index of ``file``.

        Raises:
            CorruptArchive: the file is damaged.
            ArchiveMismatch: the file was written by a different version of zetcd.
        """
        self._file = file
        self._unseal = unseal
        end = file.size() - TRAILER_BYTES
        trailer = file.pread(TRAILER_BYTES, max(0, end))
        begin = end - index_bytes(trailer)
        if begin < 0:
            raise CorruptArchive("the index is truncated")
        self.index = decode_index(file.pread(end - begin, begin), trailer, cluster_id)
        self._begins = (0, *accumulate(self.index.sizes))
        if self._begins[-1] != begin:
            raise CorruptArchive(f"only {begin} of {self._begins[-1]} encrypted bytes are present")
        self._slice = (-1, b"")

    def pread(self, size: int, offset: int) -> bytes:
        """Read ``size`` bytes at ``offset``. Fewer bytes are returned only at the end of the file.

        Raises:
            ArchiveMismatch: the key is missing or wrong.
        """
        found = bytearray()
        while len(found) < size and offset + len(found) < self.index.content_bytes:
            number, at = divmod(offset + len(found), self.index.slice_bytes)
            part = self._decrypt(number)[at : at + size - len(found)]
            if not part:
                break
            found += part
        return bytes(found)

    def _decrypt(self, number: int) -> bytes:
        if self._slice[0] != number:
            if self._unseal is None:
                raise ArchiveMismatch(NEEDS_KEY)
            packed = self._file.pread(self.index.sizes[number], self._begins[number])
            self._slice = (number, self._unseal(packed))
        return self._slice[1]

    def size(self) -> int:
        return self.index.content_bytes

    def close(self) -> None:
        """Do nothing, since there are no resources to release."""


class ArchiveKeys(NamedTuple):
    """The keys used to encrypt and decrypt an archive."""

    #: Encrypts new files. If None, they are written unencrypted.
    seal: Cipher | None = None
    #: Decrypts files. If None, only unencrypted files can be restored.
    unseal: Cipher | None = None
    #: The public keys of the recipients used by ``seal``, in sorted order.
    recipients: tuple[str, ...] = ()
    #: The members' ``encryption-key-file``. If empty, the file specified in the environment is used, if any.
    disk_key_file: str = ""


class StoredArchive:
    """Provides access to the archive for a single cluster history."""

    def __init__(
        self,
        store: ObjectStore,
        cluster_id: int,
        keys: ArchiveKeys | None = None,
        history: str = "",
    ) -> None:
        """Open an archive folder, which does not have to exist yet.

        ``history`` is empty for the cluster's first history.
        """
        self._store = store
        self.keys = keys or ArchiveKeys()
        self._folder = folder_of(cluster_id, history)
        self.cluster_id = cluster_id
        self.suffix = history
        self.is_later_history = bool(history)
        #: Called with a message when a restore works around a damaged file.
        self.note: Callable[[str], None] = structlog.get_logger().warning
        self.records = Records(store, self._folder)
        #: The permission error from the last call to `ranking`, or an empty string if all folders were accessible.
        self.denial = ""

    @property
    def name(self) -> str:
        """The name of the archive's folder."""
        return self._folder.removesuffix("/")

    @property
    def store(self) -> ObjectStore:
        """The object store, which also contains the folders of other clusters."""
        return self._store

    def of_history(self, history: str) -> StoredArchive:
        """Return the archive for a later history with the same cluster id."""
        return StoredArchive(self._store, self.cluster_id, self.keys, history)

    def ranking(self, history: str = "") -> list[RankedFolder]:
        """Return the `RankedFolder` record for each folder that has this cluster id. The current folder comes last.

        If the credentials do not allow listing all folders, set `denial` and fall back to looking folders up by name.
        The fallback finds the cluster's first folder and the folders for ``history``, which defaults to this folder's
        history.
        """
        try:
            folders = filter(None, map(parse_folder, self._store.folders()))
            own = (suffix for cluster_id, suffix in folders if cluster_id == self.cluster_id)
            found = [self.of_history(each).ranked() for each in own]
            self.denial = ""
        except PermissionError as error:
            found = self._ranking_by_name(history)
            self.denial = str(error)
        return sorted(found)

    def _ranking_by_name(self, history: str) -> list[RankedFolder]:
        own = self.ranked()
        found = [own]
        tried = {own.suffix}
        history = history or own.history
        while untried := set(likely_suffixes(found, history)) - tried:
            tried |= untried
            for folder in map(self.of_history, untried):
                with suppress(PermissionError):
                    if folder.records.history() is not None or not folder.suffix:
                        found.append(folder.ranked())
        return found

    def ranked(self) -> RankedFolder:
        """Return the `RankedFolder` record that describes which history or fork this folder contains."""
        listed = self._store.list_objects(self._folder + RANKS_FOLDER)
        names = (each.name.removeprefix(self._folder) for each in listed)
        return ranked_folder(self.suffix, self.records.history(), names)

    def check_store(self) -> None:
        """Verify that the object store accepts writes and actually stores them. Raise `OSError` otherwise."""
        self._store.check(self._folder + _CHECK_NAME)

    # --- reading -----------------------------------------------------------------------------------

    def sizes(self, prefix: str = "") -> dict[str, int]:
        """Return the size of each object under ``prefix``, keyed by its name relative to the cluster's folder."""
        return self._by_name(self._store.list_objects(self._folder + prefix))

    def _by_name(self, listed: list[StoredObject]) -> dict[str, int]:
        """Move a listing into a dictionary, so that a long one is never in memory twice."""
        listed.reverse()
        taken = (listed.pop() for _ in range(len(listed)))
        return {each.name.removeprefix(self._folder): each.size for each in taken}

    def recent_sizes(self, index: Index | None = None) -> dict[str, int]:
        """Like `sizes`, but for callers that need only the base backups, the key periods and the end of the log.

        The segments begin well before the last base backup at or before ``index``. If the archive is short or its
        end cannot be restored, everything is listed.
        """
        bases, back = self.sizes("base/"), _BASES_BACK
        starts = [e.index for e in Contents.of(bases).bases if index is None or e.index <= index]
        while back < len(starts):
            start = self._folder + names_from(starts[-back])
            sizes = bases | self._by_name(self._store.list_objects(f"{self._folder}log/", start))
            contents = Contents.of(sizes)
            if sum(each.first <= starts[-1] for each in contents.segments) >= _SEGMENTS_BACK:
                return self.sizes() if is_broken(contents) else sizes | self.sizes("keys/")
            back *= _BASES_BACK
        return self.sizes()

    def recent_contents(self, index: Index | None = None) -> Contents:
        """List the base backups and the segments of `recent_sizes`."""
        return Contents.of(self.recent_sizes(index))

    def contents(self) -> Contents:
        """List the current base backups and segments."""
        return Contents.of(self.sizes())

    def size(self, name: SegmentName | BaseName) -> int:
        """Return the size of an object in bytes."""
        return self._store.size(self._folder + str(name))

    def description(self, name: SegmentName) -> SegmentDescription:
        """Return a segment's description without reading its entries.

        Raises:
            CorruptArchive, ArchiveMismatch: the segment is unusable.
        """
        path = self._folder + str(name)
        beginning = self._store.read(path, DESCRIPTION_READ_BYTES)
        end = description_end(beginning, name)
        if end > len(beginning):
            beginning = self._store.read(path, end)
        return decode_description(beginning, name, self.cluster_id)

    def segment(self, name: SegmentName) -> ArchiveSegment:
        """Read and verify a segment.

        Raises:
            CorruptArchive, ArchiveMismatch: the segment is unusable.
        """
        return decode_segment(self._content(name), name, self.cluster_id, self.keys.unseal)

    def _content(self, name: SegmentName) -> bytes:
        return self._store.read(self._folder + str(name), self.size(name))

    def verify_segment(self, name: SegmentName) -> SegmentDescription:
        """Verify a segment as far as possible without a key, and return its description.

        Raises:
            CorruptArchive, ArchiveMismatch: the segment is unusable.
        """
        if name.is_sealed:
            return self.sealed_body(name)[0]
        return self.segment(name).description

    def sealed_body(self, name: SegmentName) -> tuple[SegmentDescription, bytes]:
        """Return a segment's description and still-encrypted entries. Raises the same errors as `verify_segment`."""
        return decode_body(self._content(name), name, self.cluster_id)

    def segments(self, route: RestoreChain, last: Index | None = None) -> Iterator[ArchiveSegment]:
        """Yield the segments in ``route``, verifying that each one is intact and contiguous with the previous one.

        Nothing is read beyond the segment that contains the entry ``last``.

        Raises:
            CorruptArchive, ArchiveMismatch: one of the segments is unusable.
        """
        before: ArchiveSegment | None = None
        waiting, at = deque(route.segments), route.first
        while waiting and (last is None or at < last):
            name = waiting.popleft()
            try:
                segment = self.segment(name)
            except FileNotFoundError:
                # The segment has been merged into a larger one since it was listed.
                now = path_from(self.recent_contents(at).segments, at)
                if not now or name in now:
                    raise
                waiting = deque(each for each in now if each.first <= route.last)
                continue
            if before is not None and not overlap_is_equal(before, segment):
                check_continues(before.description, segment)
            if before is None and route.base is not None:
                _check_base(route.base, segment)
            yield segment
            before, at = segment, name.last

    def info(self, base: BaseName) -> CheckpointInfo:
        """Return a base backup's metadata without reading its tables.

        Raises:
            CorruptArchive: the base backup is damaged.
        """
        try:
            info = read_info(
                self._file(base), CheckpointName(base.index, base.term), self.cluster_id
            )
        except CorruptCheckpoint as error:
            raise CorruptArchive(f"{base}: {error.detail}") from None
        if short_digest(info.digest) != base.digest:
            raise CorruptArchive(
                f"{base} was renamed: the digest in its name does not match its actual digest, "
                f"{short_digest(info.digest)}"
            )
        return info

    def _file(self, base: BaseName) -> StoredFile | SealedFile:
        file = StoredFile(self._store, self._folder + str(base))
        return self._sealed(base, file) if base.is_sealed else file

    def _sealed(self, base: BaseName, file: StoredFile) -> SealedFile:
        try:
            return SealedFile(file, self.cluster_id, self.keys.unseal)
        except CorruptArchive as error:
            raise CorruptArchive(f"{base}: {error.detail}") from None

    def revision_of(self, base: BaseName) -> Revision:
        """Return a base backup's revision. No decryption key is required.

        Raises:
            CorruptArchive, ArchiveMismatch: the base backup is unusable.
        """
        if base.is_sealed:
            file = StoredFile(self._store, self._folder + str(base))
            return self._sealed(base, file).index.revision
        return self.info(base).description.revision

    def base_slices(self, base: BaseName) -> Iterator[bytes]:
        """Yield a base backup's table data in slices. The data is not verified until the last slice has been read.

        Raises:
            CorruptArchive: the base backup is damaged.
        """
        info = self.info(base)
        try:
            yield from Verification(self._file(base), info, _READ_BYTES).tables()
        except CorruptCheckpoint as error:
            raise CorruptArchive(f"{base}: {error.detail}") from None

    def check_base(self, base: BaseName, progress: Callable[[Index], None]) -> None:
        """Verify a base backup by reading it.

        An encrypted backup is checked against the checksum in its manifest, so no key is required.

        If an encrypted backup has no manifest and no key is available, only its index and length can be checked.

        Raises:
            CorruptArchive: the base backup is damaged.
        """
        if (is_intact := self.matches_manifest(base, progress)) is not None:
            if not is_intact:
                raise CorruptArchive(
                    f"{base} does not match the checksum in its manifest: run zetcd backup verify"
                )
        elif base.is_sealed and self.keys.unseal is None:
            self.revision_of(base)
        else:
            for _ in self.base_slices(base):
                progress(0)

    def matches_manifest(self, base: BaseName, progress: Callable[[Index], None]) -> bool | None:
        """Return whether an encrypted base backup has the checksum in its manifest, or None if there is no checksum."""
        manifest = self.records.manifest(base) if base.is_sealed else None
        if manifest is None or not manifest.sha256:
            return None
        file, digest = StoredFile(self._store, self._folder + str(base)), hashlib.sha256()
        for offset in range(0, file.size(), _READ_BYTES):
            digest.update(file.pread(_READ_BYTES, offset))
            progress(0)
        return digest.hexdigest() == manifest.sha256

    def time_of(self, index: Index, contents: Contents) -> int:
        """Return an upper bound on an entry's commit time, in Unix milliseconds, or 0 if no segment records it."""
        for segment in contents.segments:
            if segment.first <= index <= segment.last:
                with suppress(CorruptArchive, FileNotFoundError):
                    timestamps = self.description(segment).marks
                    return next(each.wall_ms for each in timestamps if each.index >= index)
        return 0

    def write_tables(
        self,
        base: BaseName,
        directory: Path,
        keys: EncryptionKeys | None,
        progress: Callable[[Index], None],
    ) -> None:
        """Restore a base backup into an empty directory, using the given disk keys.

        Raises:
            CorruptArchive: the base backup is damaged, and any data already written is unusable.
            MissingEncryptionKey: the required disk key is unavailable.
        """

        def tables() -> Iterator[bytes]:
            for each in self.base_slices(base):
                yield each
                progress(0)

        info, path = self.info(base), str(directory / TABLES_NAME)
        try:
            write_store(info, tables(), OSFileSystem(), path, keys=keys, make_store=store_factory())
        except CorruptCheckpoint as error:
            raise CorruptArchive(f"{base}: {error.detail}") from None

    def next_segment(self, index: Index, digest: bytes) -> SegmentName | None:
        """Return the longest segment that another member has written directly after ``index``, or None."""
        listed = self._store.list_objects(self._folder + names_from(index + 1), is_hint=True)
        names = (parse_segment_name(each.name.removeprefix(self._folder)) for each in listed)
        fitting = (
            each for each in names if each is not None and each.before == short_digest(digest)
        )
        return max(fitting, default=None)

    def named_points(self) -> dict[str, NamedPoint]:
        """Return all named restore points, sorted by name."""
        listed = self._store.list_objects(self._folder + FOLDER)
        names = (name_of(each.name.removeprefix(self._folder)) for each in listed)
        return {each: self.named_point(each) for each in names if each is not None}

    def named_point(self, name: str) -> NamedPoint:
        """Return the restore point with the given name.

        Raises:
            InvalidArgument, NotArchived: there is no such mark.
            CorruptArchive: the mark's file is damaged.
        """
        path = self._folder + object_of(name)
        try:
            return decode_point(self._store.read(path, DESCRIPTION_READ_BYTES), name)
        except FileNotFoundError:
            raise NotArchived(
                f"the selected folder of the archive has no mark named {name}: run zetcd backup list to see the "
                "marks of each folder"
            ) from None

    # --- writing -----------------------------------------------------------------------------------

    def put_segment(
        self, entries: Sequence[LogEntry], before: bytes, timestamps: tuple[Timestamp, ...]
    ) -> tuple[SegmentDescription, int]:
        """Write an archive segment, unless another member has already written it.

        Returns:
            The segment's description and size.
        """
        seal = self.keys.seal
        description, content = encode_segment(self.cluster_id, entries, before, timestamps, seal)
        is_new = self._put_new(description.name, [content])
        return description, len(content) if is_new else self.size(description.name)

    def put_joined(self, segments: Sequence[tuple[SegmentDescription, bytes]]) -> None:
        """Write consecutive encrypted segments as a single segment."""
        description, content = joined_parts(segments)
        self._put_new(description.name, [content])

    def _put_new(
        self, name: SegmentName | BaseName, parts: Iterable[bytes], expected_bytes: int = 0
    ) -> bool:
        """Write a new object. Return False if it already exists.

        The stored size is verified, because the member deletes archived entries from its log.

        Raises:
            OSError: the object store rejected the write or did not store all of the data.
        """
        path, size = self._folder + str(name), 0

        def counted() -> Iterator[bytes]:
            nonlocal size
            for part in parts:
                size += len(part)
                yield part

        if not self._store.put(path, counted(), expected_bytes):
            return False
        try:
            found = self._store.size(path)
        except FileNotFoundError:
            found = 0
        if found == size:
            return True
        if found and isinstance(name, SegmentName) and self._was_replaced(name, found):
            return False
        # Delete the incomplete object, or the next attempt would mistake it for a successful write.
        self._store.delete(path)
        raise OSError(
            f"{path}: the object store accepted {size} bytes but stored {found}; the store may be full"
        )

    def _was_replaced(self, name: SegmentName, size: int) -> bool:
        """Return whether a segment that has an unexpected size is another archiver's version of the same entries."""
        try:
            self.verify_segment(name)
        except CorruptArchive:
            if self.size(name) == size:
                return False
            # A third archiver replaced the segment while it was being read.
            return self._was_replaced(name, self.size(name))
        return True

    def put_named_point(self, name: str, point: NamedPoint) -> bool:
        """Save a named restore point. If the name is already used by a different point, do nothing and return False.

        Raises:
            InvalidArgument: the name is invalid.
        """
        # Check for an existing mark first, because some object stores would overwrite it.
        with suppress(NotArchived):
            return self.named_point(name) == point
        is_new = self._store.put(self._folder + object_of(name), [encode_point(point)])
        # If the request was retried, the object may already have been written by the first attempt.
        return is_new or self.named_point(name) == point

    def put_proof(self, wall_ms: int, revision: Revision) -> None:
        """Record that a trial restore matched the cluster at a revision.

        Revision 0 means that the trial restore failed.
        """
        self._store.put(self._folder + proof_name(wall_ms, revision), [b"\n"])

    def put_claim(self, name: str) -> None:
        """Record that this folder's cluster disputes another folder (see `zetcd.core.archive.ranks`)."""
        self._store.put(self._folder + name, [b"\n"])

    def remove(self, name: SegmentName | BaseName | str) -> None:
        """Remove a damaged or unneeded object. Removing a base backup also removes its manifest."""
        self._store.delete(self._folder + str(name))
        if isinstance(name, BaseName):
            self._store.delete(self._folder + manifest_name(name))

    def put_base(
        self, files: CheckpointFiles, name: CheckpointName, stop: Event | None = None
    ) -> int:
        """Verify and upload a checkpoint, write its manifest, and return its size.

        Raises:
            CorruptCheckpoint: the checkpoint is damaged.
            OSError: the object store rejected the upload, the member removed the checkpoint, or ``stop`` was set.
        """
        info, contents = files.info(name), self.recent_contents(name.index)
        base, revision = self._name_for(info, contents), info.description.revision
        # Read the keys first, because the member may remove the checkpoint during the upload.
        keys = KeySet(disk_keys_of(files, name), self.keys.recipients)
        digest = hashlib.sha256()
        is_new = base not in contents.bases
        if is_new:
            content = _checkpoint_bytes(files, info, stop)
            if self.keys.seal is not None:
                content = seal_base(content, self.keys.seal, self.cluster_id, revision)
            # An encrypted backup has a unique name, so it can only already exist if its own request was retried.
            hashed = _hashed(content, digest.update)
            is_new = self._put_new(base, hashed, info.trailer.tables_bytes) or base.is_sealed
        if is_new or not base.is_sealed:
            times = self.time_of(name.index, contents), time.time_ns() // 1_000_000
            checksum = digest.hexdigest() if is_new else ""
            self.records.put_manifest(base, Manifest(revision, *times, keys, checksum))
        return self.size(base)

    def _name_for(self, info: CheckpointInfo, contents: Contents) -> BaseName:
        """Return the name of the existing base backup of a checkpoint, or a name for a new one.

        Encryption yields different bytes each time, and large uploads cannot be conditional. Each encrypted upload
        therefore gets a random name, so that it cannot replace a backup whose checksum is already in a manifest.
        """
        base = BaseName(
            info.name.index, info.name.term, short_digest(info.digest), bool(self.keys.seal)
        )
        if not base.is_sealed:
            return base
        copies = (each for each in contents.bases if replace(each, copy="") == base)
        for copy in copies:
            manifest = self.records.manifest(copy)
            if manifest is None:
                # This copy's keys are unknown. Before uploading another, check that the store accepts a manifest.
                times = self.time_of(copy.index, contents), time.time_ns() // 1_000_000
                self.records.put_manifest(copy, Manifest(info.description.revision, *times))
            elif manifest.keys and manifest.keys.recipients == self.keys.recipients:
                return copy
        return replace(base, copy=secrets.token_hex(4))


def _hashed(parts: Iterable[bytes], update: Callable[[bytes], None]) -> Iterator[bytes]:
    for part in parts:
        update(part)
        yield part


def overlap_is_equal(before: ArchiveSegment, segment: ArchiveSegment) -> bool:
    """Return whether two segments overlap and the overlapping entries are identical.

    Segments with identical entries can still have different digests, because two members may have started archiving
    from different checkpoints.
    """
    one, other = before.description, segment.description
    low = max(one.first, other.first)
    shared = before.entries[low - one.first :]
    return (
        bool(shared) and shared == segment.entries[low - other.first : one.last + 1 - other.first]
    )


def check_continues(before: SegmentDescription | None, segment: ArchiveSegment) -> None:
    """Check that a segment directly follows or overlaps the previous segment, if any.

    Raises:
        CorruptArchive: entries are missing or do not match.
    """
    if before is not None:
        description = segment.description
        overlap = segment.entries[: before.last + 1 - description.first]
        if extend_digest(description.before, overlap) != before.after:
            raise CorruptArchive(
                f"{description.name} is not a continuation of {before.name}: the entries differ"
            )


def _check_base(base: BaseName, segment: ArchiveSegment) -> None:
    """Check that the first segment's entries are consistent with the base backup.

    Raises:
        CorruptArchive: the entries belong to a different history.
    """
    at = base.index - segment.description.first
    term = segment.entries[at].term if at >= 0 else base.term
    if term != base.term or segment.entries[at + 1].term < base.term:
        raise CorruptArchive(
            f"{segment.description.name} is not a continuation of {base}: the Raft terms differ"
        )


def _checkpoint_bytes(
    files: CheckpointFiles, info: CheckpointInfo, stop: Event | None
) -> Iterator[bytes]:
    verification = files.verification(info.name)
    try:
        while chunk := verification.step():
            if stop is not None and stop.is_set():
                raise InterruptedError("the upload was canceled")
            yield chunk
    finally:
        verification.close()
    yield encode_trailer(info.trailer)
