"""Chooses the size of an LMDB file's memory map. The map is always much larger than the file.

LMDB cannot write past the end of its map. The quota counts only the pages in use, but the file can grow larger than
that because large values require contiguous pages. Unused address space consumes neither memory nor disk space, so the
map is made very large. If address space is restricted (by ``ulimit -v``, ``LimitAS=`` or a CPU with few address bits),
the largest possible map is used, and the member relies on `BackendSize.free_bytes` to reject writes before the map
fills up.
"""

from __future__ import annotations

import resource
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final, TypedDict, Unpack

import lmdb
import lmdb._envid  # The first `lmdb.open` would otherwise read this module from a disk that may be stalled.

from zetcd.errors import ConfigError
from zetcd.runtime.lmdb.file_names import TABLES_NAME

#: py-lmdb provides two engines with different page layouts. zetcd parses pages in the LMDB 0.9 layout, so it always
#: selects that engine.
_ENGINE: Final = 0
_MIB: Final = 1024 * 1024
#: One eighth of the map is reserved for in-flight writes, and for writes that are allowed during an alarm.
_RESERVE_SHARE: Final = 8
#: The maximum amount of map space to reserve.
_RESERVE_BYTES_MAX: Final = 256 * _MIB


class EnvironmentOptions(TypedDict):
    """The arguments to pass to `lmdb.open`, apart from the path and the map size."""

    readonly: bool
    create: bool
    mode: int
    lock: bool
    subdir: bool
    sync: bool
    metasync: bool
    writemap: bool
    readahead: bool
    meminit: bool
    max_readers: int
    max_dbs: int
    max_spare_txns: int


def open_mapped(
    path: Path, map_bytes: int, **options: Unpack[EnvironmentOptions]
) -> lmdb.Environment:
    """Open an LMDB environment with a map size of ``map_bytes``, or as close to that size as possible.

    Raises:
        lmdb.Error: the file is too large to map at all, or is not an LMDB file.
        ConfigError: py-lmdb was built without the required engine.
    """
    _require_engine()
    if options["create"] and options["subdir"] and not options["readonly"]:
        # Create the directory here. LMDB would create it with the permissions meant for files, so only root could
        # access it. If mkdir fails, LMDB reports the error later.
        with suppress(OSError):
            path.mkdir(mode=0o700)
    file = path / TABLES_NAME if options["subdir"] else path
    # Leave room for growth even if the file is already larger than expected.
    size = min(max(map_bytes, 2 * _size_of(file)), _address_space())
    while True:
        size = -(-size // _MIB) * _MIB or _MIB
        try:
            return lmdb.open(str(path), map_size=size, lib_version=_ENGINE, **options)
        except lmdb.MemoryError:
            if size == _MIB:
                raise
            size //= 2


def _require_engine() -> None:
    try:
        lmdb.version(lib_version=_ENGINE)
    except lmdb.Error as error:
        raise ConfigError(
            f"zetcd requires LMDB 0.9; install the lmdb package with its bundled library ({error})"
        ) from error


def free_map_bytes(
    environment: lmdb.Environment, page_bytes: int, *, is_for_copy: bool = False
) -> int:
    """Return how many bytes the file can grow before writes are rejected.

    The result is negative if writes are already being rejected.

    If ``is_for_copy`` is set, return how much the file can grow before a copy in progress must be aborted. Copying
    itself grows the file, so this limit is lower than the one at which writes are rejected.
    """
    info = environment.info()
    map_bytes = info["map_size"]
    reserve = min(map_bytes // _RESERVE_SHARE, _RESERVE_BYTES_MAX)
    return map_bytes - reserve * (1 + is_for_copy) - (info["last_pgno"] + 1) * page_bytes


def _size_of(file: Path) -> int:
    """Return a file's size, or 0 if it is missing. It can be missing while the writer is replacing it."""
    try:
        return file.stat().st_size
    except FileNotFoundError:
        return 0


def _address_space() -> int:
    """Return how much address space a map may use. The result is the same in all of a member's processes."""
    limit, _ = resource.getrlimit(resource.RLIMIT_AS)
    return sys.maxsize if limit == resource.RLIM_INFINITY else limit // 4 * 3
