"""A pytest plugin that prints how long each test file took. `.ci/run` enables it with ``ZETCD_DURATIONS``."""

from __future__ import annotations

from collections import Counter


class FileDurations:
    """Adds up the setup, call and teardown of each file's tests, whichever worker ran them."""

    def __init__(self):
        self._seconds = Counter()

    def pytest_runtest_logreport(self, report):
        self._seconds[report.nodeid.partition("::")[0]] += report.duration

    def pytest_terminal_summary(self, terminalreporter):
        terminalreporter.section("seconds per file")
        for file, seconds in self._seconds.most_common():
            terminalreporter.line(f"{seconds:8.1f} {file}")
