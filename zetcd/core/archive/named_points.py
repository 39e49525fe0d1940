"""Defines marks, which are named restore points in an archive, such as ``before-upgrade``.

<cluster id>/marks/<name>.json      {"revision": 1234, "time": "2026-12-22T10:00:00Z", "index": 1300}
"""

from __future__ import annotations

import re
from typing import Final

import msgspec

from zetcd.common.scalars import Index, Revision
from zetcd.errors import CorruptArchive, InvalidArgument

#: The object name prefix under which marks are stored.
FOLDER: Final = "marks/"
_SUFFIX: Final = ".json"
_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9.-]{0,99}", re.ASCII)


class NamedPoint(msgspec.Struct, frozen=True):
    """The restore point that a mark refers to."""

    revision: Revision
    #: When the mark was created, in UTC.
    time: str
    #: The last log index when the mark was created, or 0 if unknown. The revision alone is ambiguous, because later
    #: entries can change users or leases without advancing it.
    index: Index = 0


_DECODER: Final = msgspec.json.Decoder(NamedPoint)


def object_of(name: str) -> str:
    """Return the object name of a mark, relative to the cluster's folder.

    Raises:
        InvalidArgument: the name is invalid.
    """
    if _NAME.fullmatch(name) is None:
        limit = "up to 100 letters, digits, hyphens and dots, such as before-upgrade"
        raise InvalidArgument(field="NAME", value=name, limit=limit)
    return f"{FOLDER}{name}{_SUFFIX}"


def name_of(stored: str) -> str | None:
    """Extract the mark name from an object name, or return None if the object is not a mark."""
    is_one = stored.startswith(FOLDER) and stored.endswith(_SUFFIX)
    return stored[len(FOLDER) : -len(_SUFFIX)] if is_one else None


def encode_point(point: NamedPoint) -> bytes:
    """Encode a mark for storage in the archive."""
    return msgspec.json.encode(point) + b"\n"


def decode_point(content: bytes, name: str) -> NamedPoint:
    """Decode the stored mark called ``name``.

    Raises:
        CorruptArchive: the object is damaged.
    """
    try:
        return _DECODER.decode(content)
    except msgspec.MsgspecError as error:
        raise CorruptArchive(f"cannot decode mark {name}: {error}") from None
