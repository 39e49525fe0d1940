"""Keeps process memory out of core dumps, because it contains passwords, tokens and keys."""

from __future__ import annotations

import contextlib
import resource
from pathlib import Path


def forbid_core_files() -> None:
    """Prevent this process and its children from dumping their memory when they crash.

    The kernel ignores the core size limit when it pipes core dumps to a program, so the dump filter is cleared as well.
    See core(5).
    """
    with contextlib.suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_CORE, (0, resource.getrlimit(resource.RLIMIT_CORE)[1]))
    with contextlib.suppress(OSError):
        Path("/proc/self/coredump_filter").write_text("0", encoding="ascii")
