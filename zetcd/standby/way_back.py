"""Checks, before two clusters swap roles, that the source will be able to replicate from this cluster."""

from __future__ import annotations

from collections.abc import Sequence
from time import monotonic, sleep
from typing import Final

from zetcd.health.verdict import Replicator, from_json
from zetcd.health.verdict.standby import ReplicationObstacle
from zetcd.messages.cluster import HealthRequest, HealthResponse
from zetcd.messages.request_text import printable
from zetcd.standby.source import SourceClient

#: How long to wait for a replicator to retry and for its report to show up in the verdict.
_TIMEOUT_SECONDS: Final = 4.0
UNCHECKED_WARNING: Final = (
    "Reverse replication was not checked, because the source does not appear to have a replicator. "
    "Without a replicator, the source will not replicate from this cluster."
)
_CAUSES: Final[dict[str, str]] = {
    ReplicationObstacle.UNREACHABLE: "cannot connect to this cluster",
    ReplicationObstacle.DENIED: "is denied access to this cluster",
}


def replicators_at(source: SourceClient, cluster_id: int) -> Sequence[Replicator]:
    """Fetch each source replicator's report on whether it can reach its ``--from`` URLs.

    May raise `SourceError`.
    """
    end = monotonic() + _TIMEOUT_SECONDS
    while True:
        found = from_json(source.call_zetcd(HealthRequest(), HealthResponse)[1].verdict).replicators
        if not problem_of(found, cluster_id) or monotonic() >= end:
            return found
        sleep(0.5)


def problem_of(replicators: Sequence[Replicator], cluster_id: int) -> str:
    """Explain why no source replicator can reach the given cluster, or return an empty string if one can."""
    if not replicators or any(each.reaches == f"{cluster_id:x}" for each in replicators):
        return ""
    causes = "; ".join(
        f"the replicator for {printable(each.member)} "
        + _CAUSES.get(each.obstacle, f"connects to cluster {printable(each.reaches)} instead")
        for each in replicators
    )
    return (
        f"The source would be unable to replicate from this cluster after the cutover: {causes}. Check the "
        "replicator's log and correct its URLs, certificate or password. If you do not need reverse "
        "replication, stop the source's replicators."
    )
