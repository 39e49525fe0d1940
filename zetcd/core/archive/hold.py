"""Format of the hold file, which prevents a member from deleting log entries before they are archived.

    zetcd-archive 1 <released> <archived> <checksum>

The hold file is stored next to the log. The member retains the entries after ``<released>``, up to the size limit in
``[backup] held-bytes-max`` (see `zetcd.actors.log_release`). If the file does not exist, no entries are retained for
archiving. If it is unreadable, all entries are retained, up to the same limit.
"""

from __future__ import annotations

from typing import Final, NamedTuple

import google_crc32c

from zetcd.common.scalars import Index

#: Name of the hold file in the log directory.
HOLD_NAME: Final = "archived"
FORMAT_VERSION: Final = 1

_MAGIC: Final = b"zetcd-archive"


class Hold(NamedTuple):
    """The archiver's progress, which limits how much of the log can be deleted."""

    #: The log may be deleted up to this index.
    released: Index
    #: The last archived index. This can be greater than ``released``, because the most recently archived entries are
    #: retained so that the archiver can compare the archive with the log.
    archived: Index


#: The value to assume if the hold file is unreadable.
NOTHING_ARCHIVED: Final = Hold(0, 0)


def encode_hold(hold: Hold) -> bytes:
    """Encode the contents of the hold file as a fixed-length line."""
    told = b"%s %d %020d %020d" % (_MAGIC, FORMAT_VERSION, *hold)
    return b"%s %08x\n" % (told, google_crc32c.value(told))


def decode_hold(line: bytes) -> Hold:
    """Decode the contents of the hold file.

    If the line is corrupt or uses a different format version, assume that nothing has been archived.
    """
    told, _, crc = line.rstrip(b"\n").rpartition(b" ")
    words = told.split(b" ")
    if crc != b"%08x" % google_crc32c.value(told) or words[:2] != [_MAGIC, b"%d" % FORMAT_VERSION]:
        return NOTHING_ARCHIVED
    return Hold(int(words[2]), int(words[3]))
