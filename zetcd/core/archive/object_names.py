"""Builds and parses archive object names. The names alone are enough to determine what can be restored.

    <cluster id>/log/<first index>-<last index>-<digest before>-<digest after>.zlog
    <cluster id>/base/<index>-<term>-<digest>.checkpoint

All numbers are written as 16 hexadecimal digits, so names sort by index. Digests are truncated to their first 8 bytes.
Encrypted objects have the suffix ``.age``. Any later history with the same cluster id is stored in the folder
``<cluster id>-<history id>``.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final, NamedTuple

from zetcd.common.scalars import Index, Term

#: Number of hex digits of a digest to include in an object name.
SHORT_DIGITS: Final = 16

_HEX: Final = "([0-9a-f]{16})"
_SEGMENT: Final = re.compile(rf"log/{_HEX}-{_HEX}-{_HEX}-{_HEX}\.zlog(\.age)?", re.ASCII)
_BASE: Final = re.compile(
    rf"base/{_HEX}-{_HEX}-{_HEX}(?:-([0-9a-f]{{8}}))?\.checkpoint(\.age)?", re.ASCII
)
_FOLDER: Final = re.compile(f"{_HEX}(?:-{_HEX})?", re.ASCII)
_SEALED_SUFFIX: Final = ".age"


class SegmentName(NamedTuple):
    """The name of an archive segment, which contains consecutive log entries. Names sort by index."""

    first: Index
    last: Index
    #: The truncated running digests before the first entry and after the last one.
    before: str
    after: str
    #: Whether the segment's entries are encrypted.
    is_sealed: bool = False

    def __str__(self) -> str:
        """Return the object name, relative to the cluster's folder."""
        suffix = _SEALED_SUFFIX if self.is_sealed else ""
        return f"log/{self.first:016x}-{self.last:016x}-{self.before}-{self.after}.zlog{suffix}"


@dataclass(frozen=True, slots=True, order=True)
class BaseName:
    """The name of a base backup (an archived checkpoint). Names sort by index."""

    index: Index
    term: Term
    #: The checkpoint's truncated digest.
    digest: str
    #: Whether the base backup is encrypted.
    is_sealed: bool = False
    #: Distinguishes the encrypted uploads of the same checkpoint from each other.
    copy: str = ""

    def __str__(self) -> str:
        """Return the object name, relative to the cluster's folder."""
        suffix = _SEALED_SUFFIX if self.is_sealed else ""
        digest = f"{self.digest}-{self.copy}" if self.copy else self.digest
        return f"base/{self.index:016x}-{self.term:016x}-{digest}.checkpoint{suffix}"


def short_digest(digest: bytes) -> str:
    """Truncate a digest for use in an object name."""
    return digest.hex()[:SHORT_DIGITS]


def parse_segment_name(name: str) -> SegmentName | None:
    """Parse ``name`` as a segment name, or return None if it does not match."""
    match = _SEGMENT.fullmatch(name)
    if match is None:
        return None
    first, last = int(match[1], 16), int(match[2], 16)
    if not 0 < first <= last:
        return None
    return SegmentName(first, last, match[3], match[4], is_sealed=match[5] is not None)


def parse_base(name: str) -> BaseName | None:
    """Parse ``name`` as a base backup name, or return None if it does not match."""
    match = _BASE.fullmatch(name)
    if match is None:
        return None
    index, term = int(match[1], 16), int(match[2], 16)
    return BaseName(index, term, match[3], is_sealed=match[5] is not None, copy=match[4] or "")


def folder_of(cluster_id: int, history: str = "") -> str:
    """Return the name prefix for a cluster's objects.

    For any history other than the cluster's first, pass the history id as ``history``.
    """
    suffix = f"-{history[:SHORT_DIGITS]}" if history else ""
    return f"{cluster_id:016x}{suffix}/"


def parse_folder(name: str) -> tuple[int, str] | None:
    """Parse a folder name into `folder_of` arguments, or return None if it is not an archive folder."""
    match = _FOLDER.fullmatch(name)
    return (int(match[1], 16), match[2] or "") if match else None


def exact_name_of(folder: str) -> str:
    """Return the ``--cluster`` value that selects this specific folder.

    A bare cluster id would select whichever folder is current.
    """
    return folder if "-" in folder else f"{folder}-{'0' * SHORT_DIGITS}"


def names_from(first: Index) -> str:
    """Return the name prefix of the segments that start at entry ``first``."""
    return f"log/{first:016x}-"
