"""The finding about a replaced cluster that still accepts writes, which ``zetcd recover`` also prints."""

from __future__ import annotations

import shlex

from zetcd.health.verdict import Finding, Severity, Step, codes
from zetcd.messages.request_text import printable


def rivalry_finding(earlier: str, latest: str, own: str = "") -> Finding:
    """Describe two folders of an archive. ``own`` is this cluster's folder, if it is known."""
    old, new = (printable(each) + " (this cluster)" * (each == own) for each in (earlier, latest))
    text = (
        f"Two clusters may be serving. The archive shows that {old} has accepted writes in the last ten minutes, "
        f"although {new} has replaced it. Neither receives the other's writes."
    )
    steps = (
        Step(
            'Stop the members and archivers of the unwanted cluster. See "If the lost machines return" in '
            "`zetcd manual setup`."
        ),
        Step(
            "Only if you keep the replaced cluster, whose revisions are lower, restart the clients and run:",
            f"zetcd backup choose ARCHIVE {shlex.quote(printable(earlier))}",
        ),
    )
    return Finding(codes.REPLACED_CLUSTER_ACTIVE, Severity.WARNING, text, steps)
