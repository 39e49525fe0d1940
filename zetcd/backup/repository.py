"""Responsible for the objects of one cluster in a place for backups: pieces and bases, written and verified."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from threading import Event
from typing import NamedTuple

from zetcd.archive.cover import Contents, Route, path_from
from zetcd.archive.joining import joined_parts
from zetcd.archive.named_points import (
    FOLDER,
    NamedPoint,
    decode_point,
    encode_point,
    name_of,
    object_of,
)
from zetcd.archive.object_names import (
    BaseName,
    PieceName,
    cluster_of,
    folder_of,
    names_from,
    parse_piece,
    short,
)
from zetcd.archive.piece import (
    DESCRIPTION_READ_BYTES,
    Cipher,
    Description,
    Mark,
    Piece,
    decode_body,
    decode_description,
    decode_piece,
    description_end,
    encode_piece,
    extended,
)
from zetcd.archive.sealed_base import sealed
from zetcd.archive.summary import proof_name
from zetcd.backup.stores.object_store import ObjectStore, StoredFile
from zetcd.backup.stores.sealed_file import SealedFile
from zetcd.errors import CorruptArchive, CorruptCheckpoint, NotArchived
from zetcd.messages.raft import LogEntry
from zetcd.runtime.files.checkpoints import (
    TABLES_NAME,
    CheckpointFiles,
    Verification,
    read_info,
)
from zetcd.scalars import Index, Revision
from zetcd.snapshot.checkpoint_format import CheckpointInfo, CheckpointName, encode_trailer


class Keys(NamedTuple):
    """What is done about secrecy."""

    #: Encrypts what is written; None = it stays in clear.
    seal: Cipher | None = None
    #: Decrypts what is read; None = only what is in clear can be restored.
    unseal: Cipher | None = None


class StoredArchive:
    """The archive of one cluster."""

    def __init__(self, store: ObjectStore, cluster_id: int, keys: Keys | None = None) -> None:
        """Use a place, which may have nothing of the cluster yet."""
        self._store = store
        self.keys = keys or Keys()
        self._folder = folder_of(cluster_id)
        self.cluster_id = cluster_id

    # --- reading -----------------------------------------------------------------------------------

    def sizes(self) -> dict[str, int]:
        """Return the bytes of each object, by its name within the cluster's part."""
        listed = self._store.listed(self._folder)
        return {each.name.removeprefix(self._folder): each.size for each in listed}

    def contents(self) -> Contents:
        """Return what there is now."""
        return Contents.of(self.sizes())

    def size(self, name: PieceName | BaseName) -> int:
        """Return the bytes of an object."""
        return self._store.size(self._folder + str(name))

    def description(self, name: PieceName) -> Description:
        """Return what a piece says of itself, without reading its entries.

        Raises:
            CorruptArchive, ArchiveMismatch: it cannot be used.
        """
        path = self._folder + str(name)
        beginning = self._store.read(path, DESCRIPTION_READ_BYTES)
        end = description_end(beginning, name)
        if end > len(beginning):
            beginning = self._store.read(path, end)
        return decode_description(beginning, name, self.cluster_id)

    def piece(self, name: PieceName) -> Piece:
        """Return a piece, verified.

        Raises:
            CorruptArchive, ArchiveMismatch: it cannot be used.
        """
        return decode_piece(self._content(name), name, self.cluster_id, self.keys.unseal)

    def _content(self, name: PieceName) -> bytes:
        return self._store.read(self._folder + str(name), self.size(name))

    def checked(self, name: PieceName) -> Description:
        """Read a piece, and return what it says of itself; entries are verified as far as that needs no key.

        Raises:
            CorruptArchive, ArchiveMismatch: it cannot be used.
        """
        if name.is_sealed:
            return self.sealed_body(name)[0]
        return self.piece(name).description

    def sealed_body(self, name: PieceName) -> tuple[Description, bytes]:
        """Return a piece with its entries as they are stored; raises as `checked`."""
        return decode_body(self._content(name), name, self.cluster_id)

    def pieces(self, route: Route) -> Iterator[Piece]:
        """Yield the pieces of a route, each verified, and that it continues the one before it.

        Raises:
            CorruptArchive, ArchiveMismatch: one of them cannot be used.
        """
        before: Piece | None = None
        waiting = deque(route.pieces)
        while waiting:
            name = waiting.popleft()
            try:
                piece = self.piece(name)
            except FileNotFoundError:
                # It has been joined with others meanwhile.
                at = route.first if before is None else before.description.last
                now = path_from(self.contents().pieces, at)
                if not now or name in now:
                    raise
                waiting = deque(each for each in now if each.first <= route.last)
                continue
            if before is not None and not overlap_is_equal(before, piece):
                check_continues(before.description, piece)
            if before is None and route.base is not None:
                _check_base(route.base, piece)
            yield piece
            before = piece

    def info(self, base: BaseName) -> CheckpointInfo:
        """Return what a base says of itself, without reading its tables.

        Raises:
            CorruptArchive: it is damaged.
        """
        try:
            info = read_info(
                self._file(base), CheckpointName(base.index, base.term), self.cluster_id
            )
        except CorruptCheckpoint as error:
            raise CorruptArchive(f"{base}: {error.detail}") from None
        if short(info.digest) != base.digest:
            raise CorruptArchive(f"{base} was renamed, its digest is {short(info.digest)}")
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
        """Return the revision of a base, which needs no key.

        Raises:
            CorruptArchive, ArchiveMismatch: it cannot be used.
        """
        if base.is_sealed:
            file = StoredFile(self._store, self._folder + str(base))
            return self._sealed(base, file).index.revision
        return self.info(base).description.revision

    def base_slices(self, base: BaseName) -> Iterator[bytes]:
        """Yield the tables of a base in slices. They are verified only once all have been read.

        Raises:
            CorruptArchive: it is damaged.
        """
        info = self.info(base)
        left = info.trailer.tables_bytes
        verification = Verification(self._file(base), info)
        try:
            while chunk := verification.step():
                yield chunk[:left]
                left -= min(left, len(chunk))
        except CorruptCheckpoint as error:
            raise CorruptArchive(f"{base}: {error.detail}") from None

    def write_tables(self, base: BaseName, directory: Path) -> None:
        """Put the tables of a base into an empty directory.

        Raises:
            CorruptArchive: it is damaged; what has been written is of no use.
        """
        with (directory / TABLES_NAME).open("xb") as target:
            for each in self.base_slices(base):
                target.write(each)

    def following(self, index: Index, digest: bytes) -> PieceName | None:
        """Return the longest piece that another member has written behind ``index``; None: there is none."""
        listed = self._store.listed(self._folder + names_from(index + 1))
        names = (parse_piece(each.name.removeprefix(self._folder)) for each in listed)
        fitting = (each for each in names if each is not None and each.before == short(digest))
        return max(fitting, default=None)

    def named_points(self) -> dict[str, NamedPoint]:
        """Return the points that have a name, sorted by it."""
        listed = self._store.listed(self._folder + FOLDER)
        names = (name_of(each.name.removeprefix(self._folder)) for each in listed)
        return {each: self.named_point(each) for each in names if each is not None}

    def named_point(self, name: str) -> NamedPoint:
        """Return the point called ``name``.

        Raises:
            InvalidArgument, NotArchived: there is none.
            CorruptArchive: it is damaged.
        """
        path = self._folder + object_of(name)
        try:
            return decode_point(self._store.read(path, DESCRIPTION_READ_BYTES), name)
        except FileNotFoundError:
            raise NotArchived(f"it has no mark {name}") from None

    # --- writing -----------------------------------------------------------------------------------

    def put_piece(
        self, entries: Sequence[LogEntry], before: bytes, marks: tuple[Mark, ...]
    ) -> tuple[Description, int]:
        """Write a piece, unless another member has written the same one.

        Returns:
            What it says of itself, and its bytes.
        """
        seal = self.keys.seal
        description, content = encode_piece(self.cluster_id, entries, before, marks, seal)
        return description, self._put(description.name, [content])

    def put_joined(self, pieces: Sequence[tuple[Description, bytes]]) -> None:
        """Write consecutive pieces, which are encrypted, as one."""
        description, content = joined_parts(pieces)
        self._put(description.name, [content])

    def _put(self, name: PieceName | BaseName, parts: Iterable[bytes]) -> int:
        """Write an object, unless there is one, and return its bytes.

        Its size is asked for, because the log lets go of what the archive has.

        Raises:
            OSError: the place refuses, or has not kept what it took.
        """
        path, size = self._folder + str(name), 0

        def counted() -> Iterator[bytes]:
            nonlocal size
            for part in parts:
                size += len(part)
                yield part

        if not self._store.put(path, counted()):
            return self._store.size(path)
        try:
            found = self._store.size(path)
        except FileNotFoundError:
            found = 0
        if found != size:
            # Otherwise the next attempt would find it, and count it as written.
            self._store.delete(path)
            raise OSError(f"{path}: the store accepted {size} bytes, but kept {found}")
        return size

    def put_named_point(self, name: str, point: NamedPoint) -> bool:
        """Give a point a name; return False, and change nothing, if another one has it.

        Raises:
            InvalidArgument: this cannot be a name.
        """
        is_new = self._store.put(self._folder + object_of(name), [encode_point(point)])
        # A request that had to be repeated may find what it wrote itself.
        return is_new or self.named_point(name) == point

    def put_proof(self, wall_ms: int, revision: Revision) -> None:
        """Record that a restore equalled the cluster at a revision; 0 = the proof failed."""
        self._store.put(self._folder + proof_name(wall_ms, revision), [b"\n"])

    def remove(self, name: PieceName | BaseName) -> None:
        """Remove an object that is damaged, or that nobody needs."""
        self._store.delete(self._folder + str(name))

    def put_base(
        self, files: CheckpointFiles, name: CheckpointName, stop: Event | None = None
    ) -> int:
        """Write a checkpoint of the member, which is verified on the way; return its bytes.

        Raises:
            CorruptCheckpoint: it is damaged.
            OSError: the store refuses, the member has removed the checkpoint, or ``stop`` was set.
        """
        info = files.info(name)
        content, seal = _checkpoint_bytes(files, info, stop), self.keys.seal
        if seal is not None:
            content = sealed(content, seal, self.cluster_id, info.description.revision)
        base = BaseName(name.index, name.term, short(info.digest), is_sealed=seal is not None)
        return self._put(base, content)


def overlap_is_equal(before: Piece, piece: Piece) -> bool:
    """Say whether two pieces overlap and have the same entries there.

    Their digests may differ all the same: two members may have begun to archive at different checkpoints.
    """
    one, other = before.description, piece.description
    low = max(one.first, other.first)
    shared = before.entries[low - one.first :]
    return bool(shared) and shared == piece.entries[low - other.first : one.last + 1 - other.first]


def check_continues(before: Description | None, piece: Piece) -> None:
    """Check that a piece goes on where the one before it ends, or overlaps it; None = there is none.

    Raises:
        CorruptArchive: entries differ, or are missing.
    """
    if before is not None:
        description = piece.description
        overlap = piece.entries[: before.last + 1 - description.first]
        if extended(description.before, overlap) != before.after:
            raise CorruptArchive(
                f"{description.name} does not continue {before.name}: entries differ"
            )


def _check_base(base: BaseName, piece: Piece) -> None:
    """Check that entries follow a base, as far as the first piece can tell.

    Raises:
        CorruptArchive: they are of another history.
    """
    at = base.index - piece.description.first
    term = piece.entries[at].term if at >= 0 else base.term
    if term != base.term or piece.entries[at + 1].term < base.term:
        raise CorruptArchive(f"{piece.description.name} does not continue {base}: terms differ")


def _checkpoint_bytes(
    files: CheckpointFiles, info: CheckpointInfo, stop: Event | None
) -> Iterator[bytes]:
    verification = files.verification(info.name)
    try:
        while chunk := verification.step():
            if stop is not None and stop.is_set():
                raise InterruptedError("the upload was abandoned")
            yield chunk
    finally:
        verification.close()
    yield encode_trailer(info.trailer)


def clusters_in(store: ObjectStore) -> tuple[int, ...]:
    """Return the clusters that have an archive in a place."""
    found = (cluster_of(f"{each}/-") for each in store.folders())
    return tuple(each for each in found if each is not None)


def opened(store: ObjectStore, url: str, cluster: str, keys: Keys | None = None) -> StoredArchive:
    """Return the archive of a cluster, given its id in hexadecimal, or of the only one that there is.

    Raises:
        NotArchived: there is none, or there are several.
    """
    there = {f"{each:x}": each for each in clusters_in(store)}
    wanted = cluster.lower().lstrip("0")
    if not there:
        raise NotArchived(f"{url} has no archive: zetcd backup run writes one")
    if wanted in there:
        return StoredArchive(store, there[wanted], keys)
    if cluster or len(there) > 1:
        raise NotArchived(f"{url} has clusters {', '.join(there)}: name one of them with --cluster")
    (only,) = there.values()
    return StoredArchive(store, only, keys)
