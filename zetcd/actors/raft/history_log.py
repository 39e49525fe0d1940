"""Logs the own history and the foreign ones that this member meets, and stops a member that must yield."""

from __future__ import annotations

from typing import Final

import structlog

from zetcd.actors.raft.history_text import describe, why_stopped
from zetcd.config import Config
from zetcd.errors import ForeignHistory
from zetcd.raft.raw_node import RawNode

#: A member that is merely behind takes a new member of an old version for foreign, for a moment.
_PATIENCE_SECONDS: Final = 2.0
_INTERVAL_SECONDS: Final = 30.0


class HistoryLog:
    """Watches the histories that a core knows."""

    def __init__(self, config: Config) -> None:
        """Start with nothing logged."""
        self._config = config
        self._log = structlog.get_logger()
        self._logged_id = 0
        #: None while no foreign member is heard.
        self._next_warning: float | None = None

    def check(self, core: RawNode, now: float) -> None:
        """Log what is due.

        Raises:
            ForeignHistory: this member's history was founded by accident.
        """
        state = core.history
        if core.must_stop and state.older is not None:
            raise ForeignHistory(
                why_stopped(self._config, state.history, core.committed, state.older)
            )
        if state.history.id != self._logged_id:
            self._logged_id = state.history.id
            self._log.info("belongs to a history", history=describe(state.history))
        if not core.foreign():
            self._next_warning = None
        elif self._next_warning is None:
            self._next_warning = now + _PATIENCE_SECONDS
        elif now >= self._next_warning:
            self._next_warning = now + _INTERVAL_SECONDS
            self._warn(core)

    def _warn(self, core: RawNode) -> None:
        for each in core.foreign():
            self._log.warning(
                "ignores a member of another history: the two have different data",
                member=f"{each.sender:016x}",
                its_history=describe(each.history),
                its_commit_index=each.commit,
                history=describe(core.history.history),
                commit_index=core.committed,
                mend="stop the member whose history you do not want, and keep its data directory",
            )
