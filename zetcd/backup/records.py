"""Reads and writes an archive's JSON metadata files: the history record, choices, manifests and key periods."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

import msgspec

from zetcd.backup.stores.object_store import ObjectStore
from zetcd.core.archive.manifests import (
    FILE_BYTES_MAX,
    HISTORY_NAME,
    ChoiceRecord,
    HistoryRecord,
    KeyPeriod,
    Manifest,
    decode_record,
    encode_record,
    manifest_name,
    periods_among,
)
from zetcd.core.archive.object_names import BaseName
from zetcd.errors import CorruptArchive

#: The maximum number of files to cache. The files are immutable.
_CACHED_MAX = 10_000


class Records:
    """Provides access to the metadata files defined in `zetcd.core.archive.manifests`.

    Damaged manifests and key periods are treated as missing.
    """

    def __init__(self, store: ObjectStore, folder: str) -> None:
        self._store = store
        self._folder = folder
        self._cache: dict[str, bytes] = {}
        #: The error for each damaged file found so far, keyed by file name.
        self.damage: dict[str, str] = {}

    def _read[Record: msgspec.Struct](self, name: str, kind: type[Record]) -> Record | None:
        content = self._cache.get(name)
        try:
            content = content or self._store.read(self._folder + name, FILE_BYTES_MAX)
            record = decode_record(content, kind, name)
        except FileNotFoundError:
            return None
        except CorruptArchive as error:
            self.damage[name] = error.detail
            return None
        if len(self._cache) >= _CACHED_MAX:
            self._cache.clear()
        self._cache[name] = content
        return record

    def _put(self, name: str, record: msgspec.Struct) -> None:
        """Write a file if it does not exist yet, and verify that it was actually stored."""
        path, content = self._folder + name, encode_record(record)
        self._cache.pop(name, None)
        if not self._store.put(path, [content]):
            return
        # The stored file may be the version of a concurrent writer, which must not be deleted.
        with suppress(FileNotFoundError, CorruptArchive):
            decode_record(self._store.read(path, FILE_BYTES_MAX), type(record), name)
            return
        self._store.delete(path)
        raise OSError(
            f"{path}: the object store accepted the file but did not store it; the store may be full"
        )

    def history(self) -> HistoryRecord | None:
        """Return the archive's history record.

        Return None if the record is damaged, or if the archive is empty or was written by version 0.2.0.
        """
        self._cache.pop(HISTORY_NAME, None)
        return self._read(HISTORY_NAME, HistoryRecord)

    def claim(self, record: HistoryRecord) -> bool:
        """Write the history record if there is none yet, and return whether the archive belongs to that history."""
        if (found := self.history()) is None:
            if self.damage.pop(HISTORY_NAME, None):
                self._store.delete(self._folder + HISTORY_NAME)
            self._put(HISTORY_NAME, record)
            found = self.history()
        if found is None:
            raise OSError(
                f"the object store accepted {HISTORY_NAME}, but the file cannot be read back"
            )
        return found.history_id == record.history_id

    def choice(self, name: str) -> ChoiceRecord | None:
        """Return a choice, or None if it has no contents, as in 0.13.0. A damaged choice knows no other folder."""
        content = self._store.read(self._folder + name, FILE_BYTES_MAX)
        try:
            return None if content == b"\n" else decode_record(content, ChoiceRecord, name)
        except CorruptArchive:
            return ChoiceRecord({})

    def put_choice(self, name: str, record: ChoiceRecord) -> None:
        self._put(name, record)

    def manifest(self, base: BaseName) -> Manifest | None:
        """Return a base backup's manifest, or None if it has none."""
        return self._read(manifest_name(base), Manifest)

    def manifests(self, bases: Iterable[BaseName]) -> dict[BaseName, Manifest]:
        """Return the manifests for the given base backups, skipping any that are missing."""
        found = ((each, self.manifest(each)) for each in bases)
        return {base: manifest for base, manifest in found if manifest is not None}

    def put_manifest(self, base: BaseName, manifest: Manifest) -> None:
        """Write a manifest unless one already exists."""
        self._put(manifest_name(base), manifest)

    def periods(self, names: Iterable[str]) -> list[KeyPeriod]:
        """Read the objects in ``names`` that contain a `KeyPeriod`, and return the periods in ascending order."""
        found = (self._read(each, KeyPeriod) for each in sorted(periods_among(names)))
        return [each for each in found if each is not None]

    def put_period(self, period: KeyPeriod) -> None:
        self._put(period.name, period)
