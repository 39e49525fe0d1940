"""Has the checkpoints and log segments replaced that are unencrypted, or encrypted with a retired key.

    store re-encrypted ──► `ReplaceFiles` ──► snapshot ──► wal: new segment ──► checkpoint ──► old files deleted
    marker written ◄──────────────────────── snapshot ◄── `FilesReplaced` ◄──────────────────────────┘

**Invariant**: the marker (`zetcd.runtime.files.key_marker`) names a key only while no checkpoint and no applied entry
holds a secret that is not encrypted with it. Without a marker, any file may, so an interrupted replacement starts over.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import structlog

from zetcd.actors.parts import NEVER
from zetcd.common.keys.encryption import CLEAR, key_name, key_of
from zetcd.core.apply.encrypted_entries import exposes_secrets
from zetcd.core.mvcc.state import StoreState
from zetcd.messages.raft import LogEntry
from zetcd.messages.snapshot import FilesReplaced, ReplaceFiles
from zetcd.runtime.files.key_marker import KeyMarker

#: How often a request is repeated until it is answered.
_REPEAT_SECONDS: Final = 1.0
#: The pause between replacements doubles up to this limit, because members can prefer different keys for days.
_PAUSE_SECONDS_MAX: Final = 3600.0


class OldFiles:
    """Asks for the replacement of the member's checkpoints and log unless they use only the store's key."""

    def __init__(self, marker: KeyMarker, *, is_new: bool) -> None:
        """``is_new`` means that the member has no checkpoint and will apply its log from the first entry."""
        self._marker = marker
        self._key_id = marker.key_id
        self._is_new = is_new
        self._request: ReplaceFiles | None = None
        self._next_at = float("-inf")
        self._pause_seconds = _REPEAT_SECONDS
        #: See `FilesReplaced.set_aside`.
        self.set_aside: tuple[str, ...] = ()
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    @property
    def may_exist(self) -> bool:
        """Whether some file may be unencrypted or need another key. It is false if the store is unencrypted."""
        return self._marker.key_id != self._key_id

    def use_key(self, key_id: int, *, is_store_complete: bool) -> None:
        """Record the store's key, and whether all records already use it."""
        is_new, self._is_new = self._is_new, False
        if key_id != self._key_id or not is_store_complete:
            self._key_id = key_id
            self._request = None
            self._next_at = float("-inf")
            self._pause_seconds = _REPEAT_SECONDS
            self._marker.write(key_id if is_new and is_store_complete else CLEAR)

    def prepare_for(self, entries: Sequence[LogEntry], now: float) -> None:
        """Start over if an entry that is about to be applied does not use the store's key."""
        key_id = self._key_id
        if key_id == CLEAR or (self.may_exist and self._request is None):
            return
        for entry in entries:
            used = key_of(entry.data)
            if used != key_id and (used != CLEAR or exposes_secrets(entry)):
                self._marker.write(CLEAR)
                self._request = None
                self._next_at = now + self._pause_seconds
                self._pause_seconds = min(2 * self._pause_seconds, _PAUSE_SECONDS_MAX)
                return

    def wake_at(self) -> float:
        return self._next_at if self.may_exist else NEVER

    def request(self, state: StoreState, now: float) -> ReplaceFiles:
        """Return the request to send or repeat. Call this only while the store and new entries use the key."""
        if self._request is None:
            self._request = ReplaceFiles(state.consistent_index, state.applied_term)
        self._next_at = now + _REPEAT_SECONDS
        return self._request

    def replaced(self, replaced: FilesReplaced) -> None:
        """Write the marker, unless the answer is outdated or files that were set aside remain."""
        if self._request is None or replaced.index != self._request.index:
            return
        if replaced.set_aside and replaced.set_aside != self.set_aside:
            self._log.warning(
                "files that were set aside may be unencrypted or use a retired key",
                files=replaced.set_aside,
                advice="delete them with rm -r once the cluster is healthy",
            )
        self.set_aside = replaced.set_aside
        if not self.set_aside:
            self._request = None
            self._marker.write(self._key_id)
            self._log.info("all files are encrypted", key=key_name(self._key_id))
