"""Treats skipped tests as failures if ``ZETCD_NO_SKIPS`` is set.

`.ci/run` sets this variable because all dependencies should be installed in CI.
"""

from __future__ import annotations

import os

#: The skip reasons that are allowed in CI, either because installing a package would not help or because another
#: command runs the test.
ALLOWED = (
    "needs SeaweedFS: make test-s3",
    "needs KUBESPRAY and PIGSTY, which name checkouts of those projects",
    "needs the compiled wheel",
    "in the dependency group bench",
    "this system refuses perf_event_open",
    "OpenSSL is built into this Python",
    "this machine has no IPv6",
    "this system delegates no CPU cgroup",
    "this system delegates no memory cgroup",
    "this system delegates no pids cgroup",
    "these tests run under a policy of their own",
)


def checked(report):
    """Return the pytest report for a test or file, converting a disallowed skip into a failure."""
    if report.skipped and os.environ.get("ZETCD_NO_SKIPS") and not hasattr(report, "wasxfail"):
        _, _, reason = report.longrepr
        if not reason.endswith(ALLOWED):
            report.outcome = "failed"
            report.longrepr = (
                f"{reason}\nZETCD_NO_SKIPS is set, and tests/skips.py does not allow this reason"
            )
    return report
