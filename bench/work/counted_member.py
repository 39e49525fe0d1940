"""Runs ``zetcd``, with a count of the Python calls in each of its processes.

SIGUSR2 makes a process write its counts to the file ``CALLS_DIRECTORY/PID``, and start again from zero.
"""

from __future__ import annotations

import collections
import json
import os
import signal
import sys
from pathlib import Path
from types import CodeType

from zetcd.commands.main import main

_calls: collections.Counter[CodeType] = collections.Counter()


def _count(code: CodeType, _offset: int) -> None:
    _calls[code] += 1


def _write(*_: object) -> None:
    counts = _calls.copy()
    path = Path(os.environ["CALLS_DIRECTORY"], str(os.getpid()))
    named = collections.Counter[str]()
    for code, count in counts.items():
        named[f"{'/'.join(code.co_filename.split('/')[-2:])} {code.co_qualname}"] += count
    path.with_suffix(".part").write_text(json.dumps(named))
    path.with_suffix(".part").rename(path)
    _calls.clear()


def _start_counting() -> None:
    signal.signal(signal.SIGUSR2, _write)
    monitoring = sys.monitoring
    if monitoring.get_tool(monitoring.PROFILER_ID) is None:
        monitoring.use_tool_id(monitoring.PROFILER_ID, "bench")
    monitoring.register_callback(monitoring.PROFILER_ID, monitoring.events.PY_START, _count)
    monitoring.set_events(monitoring.PROFILER_ID, monitoring.events.PY_START)


if __name__ == "__main__":
    os.register_at_fork(after_in_child=_start_counting)
    main()
