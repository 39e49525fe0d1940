"""Makes the synchronous half of the Python client from the asyncio half: one text, two clients.

``python -m tools`` writes it, and tests/tidy checks that it is current.
"""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

CLIENT = Path(__file__).parents[1] / "zetcd" / "client"
#: Each is made from the file with ``async_`` before its name.
MADE = ("base", "calls", "users", "watch", "cache", "registration", "update")

_RULES = (
    (r"^# ruff: noqa: ASYNC109.*\n\n", ""),
    (r"\basync (?=def|for|with)", ""),
    (r"\bawait ", ""),
    (r"\b__a(?=(?:enter|exit|iter|next)__)", "__"),
    (r"\bAsync(?=[A-Z])", ""),
    (r"\basync_(?=[a-z])", ""),
)
_TITLE = "# Made from async_{name}.py by tools/synchronous.py: change that file.\n\n"


def made(name: str) -> str:
    """Return the text of a synchronous module."""
    text = (CLIENT / f"async_{name}.py").read_text()
    for pattern, replacement in _RULES:
        text = re.sub(pattern, replacement, text, flags=re.MULTILINE)
    text = text.replace("from __future__", _TITLE.format(name=name) + "from __future__", 1)
    # Shorter names sort and wrap in another way, and only generators of this half may delegate.
    text = _ruff("check", "--select=I,UP028", "--fix", "--unsafe-fixes", text=text)
    return _ruff("format", text=text)


def _ruff(*arguments: str, text: str) -> str:
    program = Path(sys.executable).parent / "ruff"
    command = [program, *arguments, "--quiet", "--stdin-filename", CLIENT / "made.py", "-"]
    return subprocess.run(command, input=text, capture_output=True, text=True, check=True).stdout
