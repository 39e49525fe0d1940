"""Remembers what lists have read, because most lists read what another one has just read; pure.

An index entry names one change, for ever. So what it stands for never changes, and the entry is all that must be read
of a key that is known. One object serves the readers of one store.
"""

from __future__ import annotations

from typing import Final

from zetcd.messages.kv import KeyValue

#: Bytes that are remembered at most, before all is forgotten.
_BYTES_MAX: Final = 8 * 1024 * 1024
#: What a key takes beside its own bytes and those of its value.
_KEY_COST_BYTES: Final = 250
#: Reading a larger value costs little beside copying it.
_VALUE_BYTES_MAX: Final = 4 * 1024


class RecentKeys:
    """Keys with their values, by index entry."""

    __slots__ = ("_bytes", "_kvs")

    def __init__(self) -> None:
        """Know nothing."""
        self._kvs: dict[bytes, KeyValue] = {}
        self._bytes = 0

    def known(self, entries: list[bytes]) -> list[KeyValue | None]:
        """Return what each entry stands for, None = not known."""
        get = self._kvs.get
        return [get(entry) for entry in entries]

    def note(self, entry: bytes, kv: KeyValue) -> None:
        """Remember what ``entry`` stands for."""
        if len(kv.value) > _VALUE_BYTES_MAX:
            return
        if self._bytes > _BYTES_MAX:
            self._kvs.clear()
            self._bytes = 0
        self._kvs[entry] = kv
        self._bytes += _KEY_COST_BYTES + len(kv.key) + len(kv.value)
