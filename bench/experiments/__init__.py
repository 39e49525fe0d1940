"""Stand-alone benchmarks. Each answers one question, and runs as ``python -m bench NAME``.

To add one, put a module here that has a ``main()`` and parses ``sys.argv``. Begin its docstring with
"`python -m bench NAME`: what it measures."; ``python -m bench --help`` shows that line.
"""

from __future__ import annotations

import ast
import sys
from importlib import import_module
from pathlib import Path


def summaries() -> dict[str, str]:
    """Return what each experiment measures, by name. No experiment is imported."""
    found = {}
    for file in sorted(Path(__file__).parent.glob("[a-z]*.py")):
        first_line = (ast.get_docstring(ast.parse(file.read_text())) or "").partition("\n")[0]
        found[file.stem] = first_line.rpartition("`: ")[2].removesuffix(".")
    return found


def run(name: str, arguments: list[str]) -> int:
    """Run an experiment with its own command line, and return its exit code."""
    sys.argv = [f"python -m bench {name}", *arguments]
    return import_module(f"{__name__}.{name}").main() or 0
