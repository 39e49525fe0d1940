"""Reports archiver errors to the member, so that they appear in its health verdict."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from zetcd.backup.continuity import MemberNotReady
from zetcd.errors import DataDirMismatch, ZetcdError
from zetcd.runtime.files.archive_hold import update_summary

_TEXT_MAX: Final = 300
_PATH: Final = re.compile(r"\S*/\S*")


def public_text(error: Exception) -> str:
    """Describe an error without revealing paths, URLs or object store responses, since the verdict is public."""
    if isinstance(error, ZetcdError | MemberNotReady):
        return _PATH.sub("…", str(error))[:_TEXT_MAX]
    if isinstance(error, OSError) and error.errno:
        return os.strerror(error.errno)
    return "the archive is unreachable or is rejecting requests"


def report_failure(wal_dir: Path, error: Exception, *, has_exited: bool = False) -> None:
    """Record an error in the log directory. The error is cleared after the archiver's next successful step."""
    with suppress(OSError):
        update_summary(wal_dir, error=public_text(error), has_exited=has_exited)


@contextmanager
def reporting_exit(wal_dir: Path) -> Iterator[None]:
    """Record any error that causes the archiver to exit."""
    try:
        yield
    except DataDirMismatch:
        # This process is not the active archiver for the log, so the error does not indicate a problem with the
        # archive.
        raise
    except (ZetcdError, OSError) as error:
        report_failure(wal_dir, error, has_exited=True)
        raise
