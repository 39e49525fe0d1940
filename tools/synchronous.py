"""Generates the synchronous Python client from the asyncio client, so that both share a single source.

``python -m tools`` regenerates the synchronous client, and tests/tidy checks that it is up to date.
"""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

CLIENT = Path(__file__).parents[1] / "zetcd" / "client"
#: Each of these modules is generated from the file of the same name with an ``async_`` prefix.
MADE = ("base", "calls", "users", "watch", "cache", "registration", "update")

_RULES = (
    (r"^# ruff: noqa: ASYNC109.*\n\n", ""),
    (r"\basync (?=def|for|with)", ""),
    (r"\bawait ", ""),
    (r"\bAwaitable(?:, |\[(\w+)\])", r"\1"),
    (r"\b__a(?=(?:enter|exit|iter|next)__)", "__"),
    (r"\bAsync(?=[A-Z])", ""),
    (r"\basync_(?=[a-z])", ""),
)
_TITLE = "# Made from async_{name}.py by tools/synchronous.py: change that file.\n\n"


def made(name: str) -> str:
    """Return the source code of a synchronous module."""
    text = (CLIENT / f"async_{name}.py").read_text()
    for pattern, replacement in _RULES:
        text = re.sub(pattern, replacement, text, flags=re.MULTILINE)
    text = text.replace("from __future__", _TITLE.format(name=name) + "from __future__", 1)
    # Rerun ruff, because the shorter names sort and wrap differently, and only synchronous generators can use "yield
    # from".
    text = _ruff("check", "--select=I,UP028", "--fix", "--unsafe-fixes", text=text)
    return _ruff("format", text=text)


def _ruff(*arguments: str, text: str) -> str:
    program = Path(sys.executable).parent / "ruff"
    command = [program, *arguments, "--quiet", "--stdin-filename", CLIENT / "made.py", "-"]
    return subprocess.run(command, input=text, capture_output=True, text=True, check=True).stdout
