"""Detects whether this is a compiled build of zetcd."""

from __future__ import annotations

from importlib.util import find_spec


def is_compiled() -> bool:
    """Return whether the performance-critical modules are compiled. They are always compiled as a group."""
    found = find_spec("zetcd.core.raft.raft")
    assert found is not None
    assert found.origin is not None
    return not found.origin.endswith(".py")


def kind_of_modules() -> str:
    """Return "compiled" or "interpreted", depending on how the performance-critical modules were built."""
    return "compiled" if is_compiled() else "interpreted"
