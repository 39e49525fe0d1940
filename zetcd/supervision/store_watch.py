"""Detects changes to the store files that the actors do not report themselves."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from zetcd.common.presence import exists
from zetcd.config import Config
from zetcd.messages.damage import DamageFound, Part
from zetcd.runtime.lmdb.file_names import TABLES_NAME

_STORE_FILES: Final = (TABLES_NAME, "lock.mdb")
_INTERVAL_SECONDS: Final = 1.0


class StoreMonitor:
    """Monitors the store directory on behalf of the supervisor."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._next_check = 0.0
        self._was_missing = False

    def removal(self, now: float) -> DamageFound | None:
        """Check whether a store file has been deleted, since processes that have it open would not notice.

        The file must be missing in two consecutive checks, because it disappears briefly when defragmentation swaps the
        directory.
        """
        if now < self._next_check:
            return None
        self._next_check = now + _INTERVAL_SECONDS
        paths = (Path(self._config.store_dir(), name) for name in _STORE_FILES)
        try:
            missing = next((each for each in paths if not exists(each)), None)
        except OSError:
            # This is no removal. The actors report a store that they cannot read.
            missing = None
        is_confirmed = missing is not None and self._was_missing
        self._was_missing = missing is not None and not is_confirmed
        return DamageFound(Part.STORE, f"{missing} was removed") if is_confirmed else None
