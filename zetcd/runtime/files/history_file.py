"""Reads and writes ``history``, the file beside the log that says which history the log belongs to.

It is a file of its own because versions 0.1.0 and 0.2.0 leave it alone: a roll-back neither refuses nor loses it.
It names the log id, so it says nothing about another log that an old version began in the same directory.
"""

from __future__ import annotations

from contextlib import closing
from typing import Final

import google_crc32c

from zetcd.errors import WalCorruption
from zetcd.messages.codec import DECODE_ERRORS, decoder_of, encode
from zetcd.messages.raft import History, HistoryState
from zetcd.runtime.files.durable import FileSystem

HISTORY_NAME: Final = "history"
HISTORY_DRAFT_NAME: Final = "history.tmp"
_MAGIC: Final = b"zetcdHI1"
_CRC_BYTES: Final = 4
_BYTES_MAX: Final = 1 << 16
_decode: Final = decoder_of(tuple[int, HistoryState]).decode


def read_history(filesystem: FileSystem, directory: str) -> History:
    """Return the history of the log in ``directory``, whose member may be running; its id is 0 if it has none.

    Raises:
        WalCorruption: the file is damaged.
    """
    return read_history_file(filesystem, directory)[1].history


def read_history_state(filesystem: FileSystem, directory: str, log_id: int) -> HistoryState:
    """Return what is stored for the log with ``log_id``.

    Raises:
        WalCorruption: the file is damaged.
    """
    stored_log_id, state = read_history_file(filesystem, directory)
    return state if stored_log_id == log_id else HistoryState()


def read_history_file(filesystem: FileSystem, directory: str) -> tuple[int, HistoryState]:
    """Return the log id and what is stored for it; raises as `read_history`."""
    path = f"{directory}/{HISTORY_NAME}"
    try:
        file = filesystem.open(path, is_read_only=True)
    except FileNotFoundError:
        return 0, HistoryState()
    with closing(file):
        content = file.pread(_BYTES_MAX, 0)
    body = content[len(_MAGIC) : -_CRC_BYTES]
    if content != _framed(body):
        raise WalCorruption(f"{path} fails its checksum")
    try:
        return _decode(body)
    except DECODE_ERRORS as error:
        raise WalCorruption(f"{path} does not decode: {error}") from None


def write_history_state(
    filesystem: FileSystem,
    directory: str,
    log_id: int,
    state: HistoryState,
    *,
    is_synced: bool = True,
) -> None:
    """Replace the file: after a crash it is the old one or the new one."""
    draft = f"{directory}/{HISTORY_DRAFT_NAME}"
    if HISTORY_DRAFT_NAME in filesystem.list_names(directory):
        filesystem.unlink(draft)
    with closing(filesystem.open(draft, is_new=True)) as file:
        file.pwrite(_framed(encode((log_id, state))), 0)
        if is_synced:
            file.fdatasync()
    filesystem.rename(draft, f"{directory}/{HISTORY_NAME}")
    if is_synced:
        filesystem.sync_directory(directory)


def remove_history(filesystem: FileSystem, directory: str) -> None:
    """Remove what an earlier log has left."""
    if HISTORY_NAME in filesystem.list_names(directory):
        filesystem.unlink(f"{directory}/{HISTORY_NAME}")


def _framed(body: bytes) -> bytes:
    return _MAGIC + body + int(google_crc32c.value(body)).to_bytes(_CRC_BYTES, "big")
