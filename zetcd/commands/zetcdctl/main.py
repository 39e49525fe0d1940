"""The entry point of zetcdctl.

Imports account for most of the run time, so they are deferred until the command is known.
"""

from __future__ import annotations

import gc
import os
import sys
import time
from importlib import import_module

from zetcd.commands.output import finish_output, prepare_streams
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.quick_get import quick_get

# Avoid importing `typing`, which would add milliseconds to the fast path for reads.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from zetcd.commands.zetcdctl.command_line import root, run

__all__ = ["main", "root", "run"]


def __getattr__(name: str) -> object:
    """Import the command-line module on first use."""
    if name not in ("root", "run"):
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module("zetcd.commands.zetcdctl.command_line"), name)


def main() -> None:
    """Run zetcdctl with the arguments in ``sys.argv``."""
    arguments = sys.argv[1:]
    # Objects created during import live until the process exits, so garbage collection would be a waste of time here.
    gc.disable()
    prepare_streams()
    begun = time.monotonic()
    code = quick_get(arguments, os.environ)
    if code is None:
        spent_seconds = time.monotonic() - begun
        from zetcd.commands.zetcdctl.secrecy import hide_secrets  # noqa: PLC0415 - see the module

        hide_secrets(arguments)
        from zetcd.commands.zetcdctl.command_line import run  # noqa: PLC0415

        gc.freeze()
        gc.enable()
        code = run(arguments, spent_seconds)
    else:
        gc.freeze()  # The interpreter collects garbage at exit, even if collection is disabled.
    sys.exit(finish_output(code, Exit.IO))


if __name__ == "__main__":
    main()
