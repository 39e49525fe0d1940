"""The unencrypted JSON files that describe an archive's history, base backups and encryption keys.

    history.json                      the history that this folder belongs to
    base/<base backup>.json           a manifest: time, revision, keys and checksum
    keys/<first index>-<digest>.json  the keys needed to decrypt segments from that index onward

Version 0.2.0 neither writes nor reads these files, and they are not needed to restore a revision.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Sequence
from typing import Annotated, Final, NamedTuple, cast

import msgspec

from zetcd.common.scalars import Index, Revision
from zetcd.core.archive.object_names import BaseName
from zetcd.errors import CorruptArchive

HISTORY_NAME: Final = "history.json"
#: Maximum size of any of the JSON files.
FILE_BYTES_MAX: Final = 1024 * 1024

_PERIOD: Final = re.compile(r"keys/([0-9a-f]{16})-[0-9a-f]{16}\.json", re.ASCII)


class HistoryRecord(msgspec.Struct, frozen=True):
    """Identifies the history that is archived in a folder."""

    #: The history id in hexadecimal.
    history_id: Annotated[str, msgspec.Meta(pattern="^[0-9a-f]{16}$")]
    #: When the history was first archived, in milliseconds since 1970.
    began_ms: int
    #: Whether this history started from an empty store even though the archive already contained another history for
    #: the same cluster.
    began_empty: bool = False
    #: The commit index at which this folder forked from another folder with the same history id, or 0 if this is the
    #: original folder.
    fork_index: Index = 0


class ChoiceRecord(msgspec.Struct, frozen=True):
    """The contents of a choice (see `zetcd.core.archive.choice`)."""

    #: The last entry of each other folder when this one was chosen, by its full name.
    ends: dict[str, Index]


class KeySet(msgspec.Struct, frozen=True):
    """The keys used to encrypt a file."""

    #: The sorted ids of the ``encryption-key-file`` keys that were used. Decryption requires all of them.
    disk_keys: tuple[str, ...] = ()
    #: The sorted public keys used for ``age`` encryption, or empty if ``age`` is not used. Any one of the matching
    #: secret keys can decrypt the file.
    recipients: tuple[str, ...] = ()


class Manifest(msgspec.Struct, frozen=True):
    """Metadata for a base backup. Times are in milliseconds since 1970."""

    revision: Revision
    #: The point in time that the backup captures, or 0 if unknown. The backup contains exactly the changes committed up
    #: to that time.
    time_ms: int
    written_ms: int
    #: The base backup's encryption keys, or None if they are unknown because the backup was written by version 0.2.0.
    keys: KeySet | None = None
    #: Checksum of the stored file, or an empty string if unknown.
    sha256: str = ""

    @property
    def state_ms(self) -> int:
        """The earliest time by which all data in the backup is known to have been committed."""
        return self.time_ms or self.written_ms


class KeyPeriod(msgspec.Struct, frozen=True):
    """The keys that may be needed to decrypt segments from entry ``first`` until the next period starts."""

    first: Index
    #: The last known revision before entry ``first``, or 0 if there is none.
    revision: Revision
    keys: KeySet

    @property
    def name(self) -> str:
        """The file name for this key period."""
        digest = hashlib.sha256(encode_record(self)).hexdigest()[:16]
        return f"keys/{self.first:016x}-{digest}.json"


#: The decoders are created at import time, because msgspec can crash if two threads race to use a type for the first
#: time.
_DECODERS: Final[dict[type, msgspec.json.Decoder[object]]] = {
    each: msgspec.json.Decoder(each) for each in (HistoryRecord, ChoiceRecord, Manifest, KeyPeriod)
}


class NeededKeys(NamedTuple):
    """The encryption keys required to restore to a given point."""

    #: The disk encryption keys. All of them are required.
    disk_keys: tuple[str, ...] = ()
    #: Groups of recipients. The restore requires one secret key from each group.
    recipients: tuple[tuple[str, ...], ...] = ()
    #: Whether the required keys are known for every file involved.
    is_complete: bool = True

    def is_outdated(self, recipients: Sequence[str], disk_key: str | None) -> bool:
        """Return whether the restore would require keys other than the current ones.

        Args:
            recipients: the current age public keys. Each recipient must be able to restore independently.
            disk_key: the member's disk key, "" if it has none, or None if the key is unknown or being rotated.
        """
        if not self.is_complete:
            return bool(recipients or disk_key)
        if any(each not in group for group in self.recipients for each in recipients):
            return True
        return disk_key is not None and any(each != disk_key for each in self.disk_keys)


def needed_keys(
    base_index: Index, base: KeySet | None, periods: Sequence[KeyPeriod], index: Index
) -> NeededKeys:
    """Return the encryption keys required to restore to the entry at ``index``.

    ``base`` is the base backup's key set, or None if it is unknown.
    """
    used = [] if base is None else [base]
    is_complete = base is not None
    if index > base_index:
        start = max((each.first for each in periods if each.first <= base_index + 1), default=0)
        is_complete = is_complete and start > 0
        used += [each.keys for each in periods if start <= each.first <= index]
    return NeededKeys(
        tuple(sorted({key for each in used for key in each.disk_keys})),
        tuple(sorted({each.recipients for each in used if each.recipients})),
        is_complete,
    )


def next_keys(current: KeySet | None, used: KeySet, *, may_shrink: bool) -> KeySet | None:
    """Return the keys for a new key period, or None if the current period already covers ``used``.

    While a cluster is rotating its disk key, entries alternate between the old and new keys. For this reason, keys are
    removed from the set only when a base backup is about to be written (``may_shrink``).
    """
    if current is None or may_shrink or current.recipients != used.recipients:
        return None if used == current else used
    grown = KeySet(tuple(sorted({*current.disk_keys, *used.disk_keys})), used.recipients)
    return None if grown == current else grown


def manifest_name(base: BaseName) -> str:
    """Return the name of a base backup's manifest."""
    return f"{base}.json"


def periods_among(names: Iterable[str]) -> dict[str, Index]:
    """Return a map from each key period file in ``names`` to the index of its first entry."""
    found = filter(None, map(_PERIOD.fullmatch, names))
    return {each[0]: int(each[1], 16) for each in found}


def encode_record(record: msgspec.Struct) -> bytes:
    """Encode a record as the contents of a JSON file."""
    return msgspec.json.encode(record) + b"\n"


def decode_record[Record: msgspec.Struct](content: bytes, kind: type[Record], name: str) -> Record:
    """Decode a record that was read from the file ``name``.

    Raises:
        CorruptArchive: the file is damaged.
    """
    try:
        return cast(Record, _DECODERS[kind].decode(content))
    except (msgspec.MsgspecError, ValueError) as error:
        raise CorruptArchive(f"cannot decode {name}: {error}") from None
