"""Reads a member's audit log."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from tests.integration.cluster import wait_until
from tests.logs import json_lines

Line = dict[str, Any]


def lines_of(log: Path) -> list[Line]:
    return json_lines(log) if log.exists() else []


def line_with(log: Path, **wanted: object) -> Line:
    """Wait for an audit log line with the given fields, and return the latest match."""

    def found() -> list[Line]:
        return [each for each in lines_of(log) if wanted.items() <= each.items()]

    wait_until(lambda: bool(found()), f"a line with {wanted}")
    return found()[-1]
