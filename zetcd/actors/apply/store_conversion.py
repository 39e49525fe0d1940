"""Adds checksums to the store once the cluster's version allows them.

A small store is converted in a single transaction. A larger store is copied to a new file in slices, as during
defragmentation. An in-place conversion would split most pages as the values grow, and could push the store over its
quota.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import structlog

from zetcd.common.version import LOG_VERSION_CLUSTER
from zetcd.core.apply.tables import has_checksums
from zetcd.messages.cluster import ClusterVersion
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore

#: Stores up to this size are converted in a single transaction, which takes a few milliseconds.
SMALL_BYTES_MAX: Final = 256 * 1024
#: The initial retry delay after a copy is aborted, usually for lack of disk space. The delay doubles after each
#: failure.
_RETRY_SECONDS_MIN: Final = 10.0
_RETRY_SECONDS_MAX: Final = 600.0
_NEVER: Final = float("inf")


class StoreConversion:
    """Converts a store that lacks checksums."""

    def __init__(self, store: DefragmentableStore) -> None:
        """Read the store's current format. The caller must then call `set_version`."""
        self._store = store
        with store.read() as transaction:
            self._has_checksums = self._wants_checksums = has_checksums(transaction)
        self._is_copying = False
        self._next_at = _NEVER
        self._retry_seconds = _RETRY_SECONDS_MIN
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    def set_version(self, version: ClusterVersion) -> None:
        """Record the cluster's current version."""
        if version.log_version >= LOG_VERSION_CLUSTER and not self._wants_checksums:
            self._wants_checksums = True
            self._next_at = 0.0

    def wake_at(self) -> float:
        """Return the time at which `begin` should be called, or infinity if there is no need to call it."""
        return _NEVER if self._store.is_defragmenting else self._next_at

    def begin(self, begin_copy: Callable[[], None]) -> None:
        """Convert a small store in place, or call ``begin_copy`` to convert a larger one by defragmenting it."""
        self._next_at = _NEVER
        if self._store.size().used_bytes <= SMALL_BYTES_MAX:
            with self._store.write() as transaction:
                transaction.convert(has_checksums=True)
            # Every new store passes through here, so this is not worth a log line.
            self._has_checksums = True
        else:
            self._log.info("converting the store", checksums=True)
            self._is_copying = True
            self._store.next_has_checksums = True
            begin_copy()

    def defragmentation_ended(self, failure: str, now: float) -> None:
        """Handle the end of a defragmentation. ``failure`` is the error text, or empty on success."""
        if not self._is_copying:
            return
        self._is_copying = False
        if not failure:
            self._has_checksums = True
            self._log.info("store converted", checksums=True)
        else:
            self._log.warning(
                "the store was not converted", reason=failure, retry_seconds=self._retry_seconds
            )
            self._next_at = now + self._retry_seconds
            self._retry_seconds = min(2 * self._retry_seconds, _RETRY_SECONDS_MAX)

    def fact(self) -> tuple[str, str]:
        """Return the `zetcd status` field that shows whether stored values have checksums."""
        return "checksums", "converting" if self._has_checksums != self._wants_checksums else str(
            self._has_checksums
        ).lower()
