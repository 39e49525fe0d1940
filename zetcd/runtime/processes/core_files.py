"""Keeps memory out of core files: it holds passwords, tokens and keys."""

from __future__ import annotations

import contextlib
import resource
from pathlib import Path


def forbid_core_files() -> None:
    """Let neither this process nor its children leave their memory behind when they crash.

    The kernel ignores the limit where it hands core files to a program. The filter holds there, too (core(5)).
    """
    with contextlib.suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_CORE, (0, resource.getrlimit(resource.RLIMIT_CORE)[1]))
    with contextlib.suppress(OSError):
        Path("/proc/self/coredump_filter").write_text("0", encoding="ascii")
