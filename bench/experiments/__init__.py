"""Standalone benchmarks, each of which answers one question. Run them with ``python -m bench NAME``.

To add a benchmark, create a module in this package with a ``main()`` function that parses ``sys.argv``. Start its
docstring with "`python -m bench NAME`: what it measures." That line is shown by ``python -m bench --help``.
"""

from __future__ import annotations

import ast
import sys
from importlib import import_module
from pathlib import Path


def summaries() -> dict[str, str]:
    """Return each experiment's one-line summary, keyed by name, without importing the experiments."""
    found = {}
    for file in sorted(Path(__file__).parent.glob("[a-z]*.py")):
        first_line = (ast.get_docstring(ast.parse(file.read_text())) or "").partition("\n")[0]
        found[file.stem] = first_line.rpartition("`: ")[2].removesuffix(".")
    return found


def run(name: str, arguments: list[str]) -> int:
    """Run an experiment with the given command-line arguments and return its exit code."""
    sys.argv = [f"python -m bench {name}", *arguments]
    return import_module(f"{__name__}.{name}").main() or 0
