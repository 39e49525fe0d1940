"""Reports a member's crashes and contained defects to the test that started it (see ``tests/crashes.py``).

A member recovers from most of them, and its log can go anywhere, so a test would not otherwise notice.
"""

from __future__ import annotations

import json
import os
import sys
import traceback
from contextlib import suppress
from pathlib import Path
from typing import Final

#: Names the file that receives one JSON string for each report. Only tests set it.
CRASH_LOG_VARIABLE: Final = "ZETCD_TEST_CRASH_LOG"


def report_crash(what: str, error: BaseException | None = None) -> None:
    """Append a report to the crash log, if there is one."""
    path = os.environ.get(CRASH_LOG_VARIABLE)
    if path:
        details = "" if error is None else "".join(traceback.format_exception(error))
        report = f"{what}, in {' '.join(sys.argv)}\n{details}"
        with suppress(OSError), Path(path).open("ab", buffering=0) as file:
            file.write(json.dumps(report).encode() + b"\n")
