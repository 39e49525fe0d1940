"""Turns a skipped test into a failed one where everything should be installed: `.ci/run` sets ``ZETCD_NO_SKIPS``."""

from __future__ import annotations

import os

#: Reasons for which CI may skip a test: no package can remove them, or another command runs the test.
ALLOWED = (
    "needs SeaweedFS: make test-s3",
    "needs the compiled wheel",
    "in the dependency group bench",
    "this system refuses perf_event_open",
    "OpenSSL is built into this Python",
    "this machine has no IPv6",
    "this system delegates no memory cgroup",
    "these tests run under a policy of their own",
)


def checked(report):
    """Return pytest's report of a test or a file, as a failure if it was skipped and must not be."""
    if report.skipped and os.environ.get("ZETCD_NO_SKIPS") and not hasattr(report, "wasxfail"):
        _, _, reason = report.longrepr
        if not reason.endswith(ALLOWED):
            report.outcome = "failed"
            report.longrepr = (
                f"{reason}\nZETCD_NO_SKIPS is set, and tests/skips.py does not allow this reason"
            )
    return report
