"""Keeps the history file of an open log up to date.

Invariant: a state is durable when `HistoryWriter.write` returns, unless it differs from the previous one only in the
acknowledged indexes or the term starts. These hints change once a minute (`zetcd.core.raft.old_logs`) and after each
election, so a batch waits for one only if it changes the state again meanwhile. They are dropped if the disk is full.
"""

from __future__ import annotations

from concurrent.futures import Future
from contextlib import suppress

from zetcd.messages.raft import HistoryState
from zetcd.runtime.files.background import THREADS, TaskRunner
from zetcd.runtime.files.durable import FileSystem
from zetcd.runtime.files.history_file import renew_history, without_hints, write_history_state


class HistoryWriter:
    """Writes the states of one log in order, one at a time."""

    def __init__(self, filesystem: FileSystem, directory: str, *, is_synced: bool) -> None:
        self._filesystem = filesystem
        self._directory = directory
        self._is_synced = is_synced
        self._pending: Future[None] | None = None

    def write(
        self,
        log_id: int,
        state: HistoryState,
        previous: HistoryState | None,
        tasks: TaskRunner = THREADS,
    ) -> None:
        """Store ``state``. Without the ``previous`` state, no thread is used."""
        if self._pending is not None:
            self._pending.result()
        if previous is None or not _differs_in_hints(previous, state):
            self._write(log_id, state)
        else:
            self._pending = tasks.start(lambda: self._write(log_id, state, is_hint=True))

    def _write(self, log_id: int, state: HistoryState, *, is_hint: bool = False) -> None:
        files, directory = self._filesystem, self._directory
        files.make_directory(directory)
        write_history_state(
            files, directory, log_id, state, is_synced=self._is_synced, is_hint=is_hint
        )

    def check(self) -> None:
        """Raise the error of a background write that has failed."""
        if self._pending is not None and self._pending.done():
            self._pending.result()
            self._pending = None

    def rewrite_if_damaged(self, log_id: int, state: HistoryState) -> None:
        """Rewrite the file if it is damaged, unless `check` has yet to see a background write succeed."""
        if self._pending is None and state != HistoryState():
            with suppress(OSError):
                renew_history(self._filesystem, self._directory, log_id, state)

    def close(self) -> None:
        """Wait for a background write, which needs the log's lock."""
        if self._pending is not None:
            self._pending.exception()


def _differs_in_hints(old: HistoryState, new: HistoryState) -> bool:
    return new != old and without_hints(new) == without_hints(old)
