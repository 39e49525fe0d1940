"""Gives the snapshot actor access to the store, which the apply actor may replace at any time."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from zetcd.actors.actor import APPLY, RAFT
from zetcd.actors.parts import Part, handlers, on, on_timed_from
from zetcd.core.mvcc.backend import Backend
from zetcd.messages.node import MemberTable, StoreReplaced
from zetcd.runtime.files.checkpoint_tables import CheckpointSource
from zetcd.runtime.mailbox import Address


class OpenedStore(NamedTuple):
    """A store that has been opened for reading."""

    backend: Backend
    #: The same store, wrapped in the interface that the checkpointer uses.
    source: CheckpointSource
    close: Callable[[], None]


class StoreView:
    """Opens the store once the apply actor reports it ready, and closes it before its file is replaced."""

    def __init__(self, open_store: Callable[[], OpenedStore | None]) -> None:
        self._open_store = open_store
        self._store: OpenedStore | None = None
        #: Callbacks that stop any reads in progress before the store is closed.
        self.before_close: list[Callable[[], object]] = []

    @property
    def backend(self) -> Backend | None:
        return None if self._store is None else self._store.backend

    @property
    def source(self) -> CheckpointSource | None:
        return None if self._store is None else self._store.source

    def as_part(self) -> Part:
        return Part(
            handlers(
                on_timed_from(MemberTable, self._on_members), on(StoreReplaced, self._on_replaced)
            ),
            neighbour_started=self._neighbour_started,
            close=self._close,
        )

    def _neighbour_started(self, neighbour: Address) -> None:
        if neighbour == APPLY:
            self._close()

    def _on_members(self, sender: Address, table: MemberTable, now: float) -> None:
        # The apply actor only sends the member table after it has replaced any untrusted store file. If the store does
        # not exist yet, try again when the next table arrives.
        if sender != RAFT:
            self._store = self._store or self._open_store()

    def _on_replaced(self, message: StoreReplaced) -> None:
        self._close()
        self._store = self._open_store()

    def _close(self) -> None:
        if self._store is not None:
            for end_reading in self.before_close:
                end_reading()
            self._store.close()
            self._store = None
