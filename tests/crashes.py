"""Fails a test or a suite if an actor crashed or contained a defect, even if the member recovered.

Members report to a file that an inherited variable names. Machines and containers have their own environment, so their
logs are searched instead. ``conftest.py`` checks after each phase of a test. The other suites run through this module:

    python -m tests.crashes MODULE [ARGUMENT ...]
"""

import json
import os
import re
import runpy
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

from zetcd.runtime.processes.crash_log import CRASH_LOG_VARIABLE

_LOGGED = re.compile(
    r"actor crashed|after an unexpected error|peer connection failed|checking files for changes failed|"
    r"Fatal Python error|actor died.*SIG(SEGV|BUS|ABRT|ILL|FPE)"
)
#: Tests and the supervisor end actors with these signals.
_KILLED = r"died of SIG(KILL|TERM|INT|HUP)"
#: LMDB trusts its file, so a damaged or truncated page can end any process that reads it. The pattern matches both the
#: report and the log lines of such a crash.
DAMAGED_STORE = (
    r"died.*SIG(SEGV|BUS|ABRT|FPE)|Fatal Python error: (Segmentation|Bus|Aborted|Floating)"
)

_expected = []
#: Maps each function that returns a log to the crash lines that have already been found in it.
_followed = {}
_logged = []
#: The open crash log, while reports are being collected.
_readers = []


def expect(pattern):
    """Allow the crashes whose report matches a regular expression, until the current test or round ends."""
    _expected.append(pattern)


def follow(read_log):
    """Also search the text that ``read_log`` returns."""
    _followed[read_log] = set()


def unfollow(read_log):
    """Search a log for the last time, before it is deleted."""
    if read_log in _followed:
        _search(read_log, _followed.pop(read_log))


def _search(read_log, known):
    lines = [each for each in read_log().splitlines() if _LOGGED.search(each) and each not in known]
    known.update(lines)
    _logged.extend(lines)


def take_unexpected(*, is_last=True):
    """Return the new reports of unexpected crashes. The last call of a test or round also ends its expectations."""
    for read_log, known in list(_followed.items()):
        _search(read_log, known)
    reports = [*_logged, *_take_reports()]
    allowed = "|".join([_KILLED, *_expected])
    _logged.clear()
    if is_last:
        _expected.clear()
    return [each for each in reports if not re.search(allowed, each)]


def _take_reports():
    if not _readers:
        return []
    file = _readers[-1]
    *lines, unfinished = file.read().split(b"\n")
    file.seek(-len(unfinished), os.SEEK_CUR)
    return list(map(json.loads, lines))


@contextmanager
def collected():
    """Make the members that this process starts from now on report to it."""
    with tempfile.TemporaryDirectory(prefix="zetcd-crashes-") as folder:
        path = Path(folder, "crashes")
        path.touch()
        # Some members run as other users.
        path.parent.chmod(0o711)
        path.chmod(0o622)
        os.environ[CRASH_LOG_VARIABLE] = str(path)
        with path.open("rb", buffering=0) as file:
            _readers.append(file)
            yield
            _readers.pop()


def checked(report):
    """Return pytest's report of a test's phase, as a failure if an actor crashed in it."""
    if found := take_unexpected(is_last=report.when == "teardown"):
        report.longrepr = f"{report.longreprtext}\n{_summary(found)}".strip()
        report.outcome = "failed"
    return report


def _summary(reports):
    return "\n".join([f"unexpected crashes or defects in actors: {len(reports)}", *reports[:10]])


def run_suite():
    """Run the module that the command line names, and fail if an actor crashed."""
    del sys.argv[0]
    with collected():
        try:
            runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
        finally:
            if found := take_unexpected():
                sys.exit(_summary(found))


if __name__ == "__main__":
    # Share the state of the copy of this module that the suite imports.
    from tests import crashes

    crashes.run_suite()
