"""Reads and writes the ``history`` file, which records the cluster history that the log belongs to.

This state is stored in a separate file that versions 0.1.0 and 0.2.0 ignore, so it survives a rollback. An old version
might create a different log in the same directory, so the file includes the log id to prevent the state from being
applied to that log. The file also records facts that this member has promised to remember. They cannot be recovered
from any other member, so a second copy of the file is maintained in case the first is damaged or missing.
"""

from __future__ import annotations

from contextlib import closing, suppress
from typing import Final

import google_crc32c
from msgspec.structs import replace

from zetcd.errors import WalCorruption
from zetcd.messages.codec import INVALID_INPUT, decode_stored, decoder_of, encode
from zetcd.messages.raft import History, HistoryState
from zetcd.runtime.files.disk_errors import is_out_of_space
from zetcd.runtime.files.durable import FileSystem, ReadFailed
from zetcd.runtime.processes.shortage import NO_DESCRIPTOR

HISTORY_NAME: Final = "history"
HISTORY_TEMP_NAME: Final = "history.tmp"
_COPY_NAME: Final = "history.copy"
_NAMES: Final = (HISTORY_NAME, _COPY_NAME)
_TEMP_NAMES: Final = (HISTORY_TEMP_NAME, f"{_COPY_NAME}.tmp")
_MAGIC: Final = b"zetcdHI1"
_CRC_BYTES: Final = 4
_BYTES_MAX: Final = 1 << 16
_decode: Final = decoder_of(tuple[int, HistoryState]).decode


def read_history(filesystem: FileSystem, directory: str) -> History:
    """Return the cluster history that the log in ``directory`` belongs to.

    The history id is 0 if none is recorded. This is safe to call while the member is running.

    Raises:
        WalCorruption: the file is damaged.
    """
    return read_history_file(filesystem, directory)[1].history


def read_history_state(filesystem: FileSystem, directory: str, log_id: int) -> HistoryState:
    """Return the history state of the log with ``log_id``.

    Raises:
        WalCorruption: the file is damaged.
    """
    stored_log_id, state = read_history_file(filesystem, directory)
    return state if stored_log_id == log_id else HistoryState()


def read_history_file(filesystem: FileSystem, directory: str) -> tuple[int, HistoryState]:
    """Return the stored log id and history state. This raises the same exceptions as `read_history`."""
    path = f"{directory}/{HISTORY_NAME}"
    failures: list[ReadFailed] = []
    content = _content(filesystem, path, failures)
    if not _is_intact(content):
        copy = _content(filesystem, f"{directory}/{_COPY_NAME}", failures)
        if content is None and copy is None:
            return 0, HistoryState()
        content = copy
    if content is None or not _is_intact(content):
        if failures:
            raise failures[0]
        raise WalCorruption(
            f"neither {path} nor its copy is usable: each is missing or has an invalid checksum"
        )
    try:
        return decode_stored(_decode, content[len(_MAGIC) : -_CRC_BYTES])
    except INVALID_INPUT as error:
        raise WalCorruption(f"{path} cannot be decoded: {error}") from None


def has_equal_copies(filesystem: FileSystem, directory: str) -> bool:
    """Return whether the history file and its copy are identical. If not, both should be rewritten."""
    first, second = (_content(filesystem, f"{directory}/{name}", []) for name in _NAMES)
    return first == second


def write_history_state(
    filesystem: FileSystem,
    directory: str,
    log_id: int,
    state: HistoryState,
    *,
    is_synced: bool = True,
    is_hint: bool = False,
) -> None:
    """Replace the history file and its copy. Each replacement is atomic.

    If only a hint has changed (``is_hint``) and space or descriptors are short, the old files remain. The next write
    starts with new temporary files, so a failed sync is never retried.
    """
    try:
        _replace_files(filesystem, directory, _frame(encode((log_id, state))), is_synced=is_synced)
    except OSError as error:
        if is_hint and (is_out_of_space(error) or error.errno in NO_DESCRIPTOR):
            return
        raise
    if is_synced:
        filesystem.sync_directory(directory)


def _replace_files(
    filesystem: FileSystem, directory: str, content: bytes, *, is_synced: bool
) -> None:
    for name in filesystem.list_names(directory):
        if name in _TEMP_NAMES:
            filesystem.unlink(f"{directory}/{name}")
    drafts = [f"{directory}/{name}" for name in _TEMP_NAMES]
    with (
        closing(filesystem.open(drafts[0], is_new=True)) as file,
        closing(filesystem.open(drafts[1], is_new=True)) as copy,
    ):
        file.pwrite(content, 0)
        copy.pwrite(content, 0)
        if is_synced:
            # Start the copy's writeback first, so that both files share a journal commit.
            copy.drop_cache()
            file.fdatasync()
            copy.fdatasync()
    for draft, name in zip(drafts, _NAMES, strict=True):
        filesystem.rename(draft, f"{directory}/{name}")


def without_hints(state: HistoryState) -> HistoryState:
    """Return the part of ``state`` that the member has promised to remember.

    Acknowledged indexes and term starts are recorded after the fact, and only help to detect old copies.
    """
    return replace(state, known_logs=replace(state.known_logs, acknowledged=(), terms=()))


def renew_history(filesystem: FileSystem, directory: str, log_id: int, state: HistoryState) -> None:
    """Rewrite the history file and its copy, unless both contain the promises in ``state``."""
    with suppress(WalCorruption, ReadFailed):
        is_right = without_hints(read_history_file(filesystem, directory)[1]) == without_hints(
            state
        )
        if is_right and has_equal_copies(filesystem, directory):
            return
    write_history_state(filesystem, directory, log_id, state)


def remove_history(filesystem: FileSystem, directory: str) -> None:
    """Remove any history files left over from a previous log."""
    for name in filesystem.list_names(directory):
        if name in _NAMES:
            filesystem.unlink(f"{directory}/{name}")


def _content(filesystem: FileSystem, path: str, failures: list[ReadFailed]) -> bytes | None:
    try:
        with closing(filesystem.open(path, is_read_only=True)) as file:
            return file.pread(_BYTES_MAX, 0)
    except FileNotFoundError:
        return None
    except ReadFailed as error:
        failures.append(error)
        return b""


def _is_intact(content: bytes | None) -> bool:
    return content is not None and content == _frame(content[len(_MAGIC) : -_CRC_BYTES])


def _frame(body: bytes) -> bytes:
    return _MAGIC + body + int(google_crc32c.value(body)).to_bytes(_CRC_BYTES, "big")
