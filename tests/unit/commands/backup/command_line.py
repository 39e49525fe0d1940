"""Runs ``zetcd backup`` inside the test's process."""

from __future__ import annotations

from pathlib import Path

from click.testing import CliRunner, Result

from zetcd.commands.main import main


def run(*arguments: str | Path) -> Result:
    return CliRunner().invoke(main, ["backup", *map(str, arguments)])
