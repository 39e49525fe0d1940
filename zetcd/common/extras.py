"""Suggests how to install the optional dependencies."""

from __future__ import annotations

import shlex
import sys


def install_command(extra: str) -> str:
    """Return the command that adds an extra to this installation. A bare ``pip`` may belong to another one."""
    return shlex.join([sys.executable, "-m", "pip", "install", f"zetcd[{extra}]"])
