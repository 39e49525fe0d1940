"""Logs the findings about a first start with the wrong settings, because the log is where people look first."""

from __future__ import annotations

from typing import Final

import structlog

from zetcd.health.verdict.first_start import first_start_findings
from zetcd.messages.health import ClusterView

_INTERVAL_SECONDS: Final = 30.0


class FirstStartLog:
    """Logs each finding when it appears, and again at intervals."""

    def __init__(self) -> None:
        self._log = structlog.get_logger()
        #: When each recently logged text may be logged again.
        self._due: dict[str, float] = {}

    def check(self, view: ClusterView, now: float) -> None:
        """Log the findings that are due."""
        self._due = {text: at for text, at in self._due.items() if at > now}
        for each in first_start_findings(view):
            if each.text not in self._due:
                self._due[each.text] = now + _INTERVAL_SECONDS
                steps = (step.text for step in each.steps)
                self._log.warning(each.text, finding=each.code, mend=" ".join(steps))
