"""The entry point of zetcdctl.

Imports account for most of the run time, so they are deferred until the command is known.
"""

from __future__ import annotations

import gc
import os
import sys
import time

from zetcd.commands.output import finish_output, prepare_streams
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.quick_path import run_quickly
lazy from zetcd.commands.zetcdctl.command_line import root, run
lazy from zetcd.commands.zetcdctl.secrecy import hide_secrets
lazy from zetcd.common.deferred import DEFERRED

__all__ = ["main", "root", "run"]


def main() -> None:
    """Run zetcdctl with the arguments in ``sys.argv``."""
    arguments = sys.argv[1:]
    # Objects created during import live until the process exits, so garbage collection would be a waste of time here.
    gc.disable()
    prepare_streams()
    begun = time.monotonic()
    outcome = run_quickly(arguments, os.environ)
    if isinstance(outcome, int):
        gc.freeze()  # The interpreter collects garbage at exit, even if collection is disabled.
        code = outcome
    else:
        spent_seconds = time.monotonic() - begun
        hide_secrets(arguments)
        DEFERRED.update(("ssl", "zetcd.client.transport", "zetcd.common.client_tls", "zmq"))
        run_imported = (
            run  # The first use imports the module, while the collector is still disabled.
        )
        gc.freeze()
        gc.enable()
        code = run_imported(arguments, spent_seconds, outcome)
    sys.exit(finish_output(code, Exit.IO))


if __name__ == "__main__":
    main()
