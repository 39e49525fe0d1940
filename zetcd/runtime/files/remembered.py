"""Persists a small value in a JSON file without blocking the event loop on disk I/O."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import Final

import msgspec
import structlog

from zetcd.runtime.files.background import in_background
from zetcd.runtime.files.durable import OSFileSystem

#: How long to wait before retrying a failed write.
_RETRY_SECONDS: Final = 60.0


def read_persisted[T](path: Path, decoder: msgspec.json.Decoder[T]) -> T:
    """Read a value from a JSON file. A missing or damaged file is treated as an empty JSON object."""
    try:
        return decoder.decode(path.read_bytes())
    except OSError, ValueError, msgspec.MsgspecError:
        return decoder.decode(b"{}")


def replace_durably(path: Path, content: bytes, mode: int = 0o600) -> None:
    """Write a small file so that a crash leaves either its old or its new content."""
    files, draft = OSFileSystem(), path.with_name(f"{path.name}.new")
    draft.unlink(missing_ok=True)
    with closing(files.open(str(draft), is_new=True)) as file:
        draft.chmod(mode)
        file.pwrite(content, 0)
        file.fdatasync()
    draft.replace(path)
    files.sync_directory(str(path.parent))


class PersistedValue[T]:
    """An immutable value that is persisted in a file. Only one thread at a time accesses the file."""

    def __init__(self, path: Path, decoder: msgspec.json.Decoder[T]) -> None:
        """Start reading the file in the background."""
        self._path = path
        self._decoder = decoder
        #: The current value, or None until the file has been read.
        self.value: T | None = None
        #: The value currently stored in the file.
        self.stored: T | None = None
        self._written_at = float("-inf")
        self._has_failed = False
        self._access = in_background(self._read)

    def update(self, value: T, now: float, pause_seconds: float = 0.0) -> None:
        """Set the value, writing it to disk at most once every ``pause_seconds``.

        Call this method periodically to ensure that deferred writes eventually happen.
        """
        self.value = value
        is_due = now >= self._written_at + (_RETRY_SECONDS if self._has_failed else pause_seconds)
        if is_due and self._access.done() and value != self.stored:
            self._written_at = now
            self._access = in_background(lambda: self._write(value))

    def _read(self) -> None:
        self.stored = self.value = read_persisted(self._path, self._decoder)

    def _write(self, value: T) -> None:
        try:
            replace_durably(self._path, msgspec.json.encode(value))
        except OSError as error:
            self._has_failed = True
            log = structlog.get_logger()
            log.warning("cannot write a file", file=str(self._path), error=str(error))
        else:
            self.stored = value
            self._has_failed = False
