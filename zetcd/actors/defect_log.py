"""Logs recoverable exceptions in an actor, and identifies fatal ones."""

from __future__ import annotations

from traceback import format_tb
from typing import Final

import lmdb
import structlog

from zetcd.common.defects import Defects
from zetcd.runtime.processes.crash_log import report_crash

#: Exception messages are truncated to this length because they may include client input.
_TEXT_CHARACTERS_MAX: Final = 200


def logged_defects() -> Defects:
    """Return a `Defects` handler that logs exceptions, for an actor that serves connections."""
    return Defects(_report, _is_store_error)


def _report(what: str, error: Exception) -> None:
    report_crash(f"{what} failed", error)
    structlog.get_logger().error(
        "closed a connection or call after an unexpected error; repeats are only counted",
        during=what,
        error=f"{type(error).__name__}: {str(error)[:_TEXT_CHARACTERS_MAX]!r}",
        traceback="".join(format_tb(error.__traceback__)),
    )


def _is_store_error(error: Exception) -> bool:
    """Return whether an error requires reopening or rebuilding the store.

    An invalid key size affects only the request that caused it.
    """
    return isinstance(error, lmdb.Error) and not isinstance(error, lmdb.BadValsizeError)
