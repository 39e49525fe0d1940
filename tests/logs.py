"""Reading a file to which another process appends."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any


def whole_lines(path: Path) -> str:
    """Return the file without its unfinished line: Linux shows a write to readers page by page."""
    written = path.read_bytes()
    return written[: written.rfind(b"\n") + 1].decode()


def json_lines(path: Path) -> list[Any]:
    """Return the whole lines, each of which must be JSON."""
    return [json.loads(line) for line in whole_lines(path).split("\n")[:-1]]
