"""Suggests how to install the optional dependencies."""

from __future__ import annotations

import shlex
import sys
from importlib.util import find_spec
from pathlib import Path


def install_command(extra: str) -> str:
    """Return the command that adds an extra to this installation. A bare ``pip`` may belong to another one."""
    settings = Path(sys.prefix, "pyvenv.cfg")
    if find_spec("pip"):
        command = [sys.executable, "-m", "pip", "install"]
    elif settings.is_file() and b"\nuv = " in settings.read_bytes():
        command = ["uv", "pip", "install", "--python", sys.executable]
    else:
        command = ["pip", "--python", sys.executable, "install"]
    return shlex.join([*command, f"zetcd[{extra}]"])
