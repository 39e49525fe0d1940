"""The variables that make a process run the same build as the tests, and report its crashes to them."""

import os
from pathlib import Path

import zetcd
from zetcd.runtime.processes.crash_log import CRASH_LOG_VARIABLE

_IMPORT_PATH = (Path(zetcd.__file__).parents[1], Path(__file__).parents[1])


def build_variables(*first):
    """Return those variables, with the directories ``first`` at the start of the import path."""
    return {
        "PYTHONPATH": os.pathsep.join(map(str, dict.fromkeys([*first, *_IMPORT_PATH]))),
        # Otherwise, the sources in the working directory would shadow the compiled build.
        "PYTHONSAFEPATH": "1",
        CRASH_LOG_VARIABLE: os.environ.get(CRASH_LOG_VARIABLE, ""),
    }
