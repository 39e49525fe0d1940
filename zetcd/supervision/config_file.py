"""Notices that the member's configuration file no longer has the settings with which the member started."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from concurrent.futures import Future
from contextlib import suppress
from pathlib import Path
from stat import S_ISREG
from typing import Final

from zetcd.config.loading import read_text
from zetcd.config.shared import BOOTSTRAP_SETTINGS
from zetcd.runtime.files.background import in_background

_CHECK_SECONDS: Final = 10.0


class ConfigFile:
    """Compares a file's settings in a background thread, which reads the file only when it has been touched.

    Comments, layout and the settings for the first start do not count. A file that cannot be read counts as unchanged.
    """

    def __init__(self, path: Path, parse: Callable[[str], Mapping[str, object]]) -> None:
        """Read the settings that the member is starting with."""
        self._path = path.absolute()
        self._parse = parse
        self._stamp: tuple[int, ...] = ()
        self._original: dict[str, object] | None = None
        self._latest: dict[str, object] | None = None
        self._read()
        self._original = self._latest
        self._check: Future[None] | None = None
        self._check_at = 0.0

    def has_changed(self, now: float) -> bool:
        """Return the result of the latest check, and start another if one is due. This never waits."""
        if self._original is None:
            return False
        if now >= self._check_at and (self._check is None or self._check.done()):
            self._check_at = now + _CHECK_SECONDS
            self._check = in_background(self._read)
        return self._latest != self._original

    def _read(self) -> None:
        with suppress(OSError):
            found = self._path.stat()
            stamp = (found.st_ino, found.st_size, found.st_ctime_ns)
            # A pipe can be read only once.
            if stamp != self._stamp and S_ISREG(found.st_mode):
                self._latest, self._stamp = self._settings(), stamp

    def _settings(self) -> dict[str, object] | None:
        """Return the file's settings, or None if it is invalid."""
        text = read_text(self._path)
        try:
            table = self._parse(text)
        except Exception:  # noqa: BLE001 - each parser has its own errors
            return None
        return {key: value for key, value in table.items() if key not in BOOTSTRAP_SETTINGS}
