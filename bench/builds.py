"""Lets a benchmark run other builds of zetcd, such as an earlier release, beside the current one."""

from __future__ import annotations

import argparse
from collections.abc import Iterable
from pathlib import Path


def add_argument(parser: argparse.ArgumentParser) -> None:
    """Add ``--build``."""
    parser.add_argument(
        "--build",
        action="append",
        default=[],
        metavar="SYSTEM=DIRECTORY",
        help="name another build of zetcd, such as 0.6.0=../old/build/release",
    )


def parse(texts: Iterable[str]) -> dict[str, Path]:
    """Return the directory of each build, keyed by its name.

    Raises:
        ValueError: a directory does not contain the package.
    """
    found = {}
    for text in texts:
        name, _, directory = text.partition("=")
        if not directory or not Path(directory, "zetcd/__init__.py").exists():
            raise ValueError(
                f"--build is {text!r}; it must be SYSTEM=DIRECTORY with the package zetcd"
            )
        found[name] = Path(directory).resolve()
    return found


def prefix(directory: Path) -> tuple[str, ...]:
    """Return the words that make a Python command import zetcd from ``directory``."""
    return ("env", "PYTHONSAFEPATH=1", f"PYTHONPATH={directory}")
