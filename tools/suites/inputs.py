"""Decides which files can change the result of a suite in the gate.

A file counts for every suite, unless a rule here limits it. A missing rule therefore costs only time.
"""

from __future__ import annotations

import re
from pathlib import PurePosixPath

from tools.suites import commands

#: These suites can run any test, so every file counts for them.
_UNLIMITED = ("test-overlapping", "fresh")
_IMAGES = ("test-compose", "test-kubernetes", "test-vm")
#: These suites run the manual's commands or code.
_RUNBOOKS = (
    *("applications", "clients", "command-lines", "disasters", "failovers", "setup-sequences"),
    *("test-frameworks", "test-install", "test-migration", "test-recovery"),
    *("test-setup", "test-sources", *_IMAGES),
)
#: The suites that use the files whose paths begin with a pattern. The first match decides.
USERS = {
    r"[^/]*\.md$|(tests|bench)/(.*/)?README\.md$|\.github/|bench/results/|docs/images/": (),
    r"docs/(architecture|performance|internals/testing)\.md$|tests/ci_list\.py$": (),
    "docs/|deploy/|examples/": _RUNBOOKS,
    "charts/": ("test-kubernetes",),
    "clients/": ("clients", "test-install"),
    "tests/applications/": ("applications",),
    "tests/compose/": ("test-compose",),
    "tests/frameworks/": ("test-frameworks",),
    "tests/vm/": ("test-vm",),
}


def affects(path: str, suite: str) -> bool:
    """Return whether a change to a file can change the result of a suite."""
    if suite in _UNLIMITED:
        return True
    for pattern, users in USERS.items():
        if re.match(pattern, path):
            return suite in users
    # Nothing imports a test file, so it counts only where it runs. The mutants name their tests themselves.
    if PurePosixPath(path).full_match("tests/**/test_*.py") and suite != "mutants":
        named = re.findall(r"tests/[\w/.]*", " ".join(commands.scripts().get(suite, ())))
        return path.startswith(tuple(named))
    return True
