"""Determines which releases can use a cluster's data, based on member responses and volume claims."""

from __future__ import annotations

from typing import Final

from zetcd.common.version import LOG_VERSION, first_release_with
from zetcd.errors import ExitCode
from zetcd.operator.cluster import Cluster, Replica
from zetcd.operator.spec import release_of, versions_among
from zetcd.operator.world import Claim

#: A member exits with one of these codes if its data is in a format from a newer release.
_REFUSALS: Final = (ExitCode.CORRUPTION, ExitCode.DATA_DIR)


def formats_of(version: str) -> int:
    """Return the log format version that this operator expects of a release, or 0 if ``version`` is invalid."""
    if not versions_among([version]):
        return 0
    known = range(LOG_VERSION + 1)
    return max(
        (e for e in known if release_of(first_release_with(e)) <= release_of(version)), default=0
    )


def cluster_formats(cluster: Cluster) -> int:
    """Return the log format version that every member must support, or 0 if it is unknown.

    A cluster switches to a release's data formats as soon as all of its members are running that release.
    """
    members = (each for each in cluster.health.values() if each.version or not each.is_learner)
    return min((formats_of(each.version) for each in members), default=0)


def _latest(*versions: str) -> str:
    """Return the version with the highest major and minor numbers. If there is a tie, return the first."""
    return max((each for each in versions if versions_among([each])), key=release_of, default="")


def later_version_on(cluster: Cluster, claim: Claim) -> str:
    """Return the value of `Claim.later_version`, which is recorded before a pod starts with that version."""
    applied, versions = cluster.record.applied.version, [claim.later_version]
    for each in cluster.replicas:
        if each.claim == claim and (pod := each.pod) is not None:
            # A member that is serving must be running a version that can read its data.
            versions = [pod.version, *([] if each.is_healthy else versions)]
    latest = _latest(applied, cluster.template_for(claim).version, *versions)
    return "" if latest == applied else latest


def rejected_by_on(cluster: Cluster, claim: Claim) -> str:
    """Return the value of `Claim.rejected_by`, which lasts until the member serves or another version is tried."""
    later = later_version_on(cluster, claim)
    for each in cluster.replicas:
        if each.claim == claim and (pod := each.pod) is not None:
            if each.is_healthy:
                return ""
            if pod.version == later and pod.exit_code == ExitCode.CORRUPTION and not pod.is_running:
                return later
    return later if claim.rejected_by == later else ""


def can_revert(cluster: Cluster) -> bool:
    """Return whether the version from before the current update can still use the cluster's formats."""
    return formats_of(cluster.record.applied.version) >= cluster_formats(cluster)


def version_needed(cluster: Cluster, replica: Replica) -> str:
    """Return the newer release that a member's data requires.

    Return an empty string unless the member's pod is failing because its version is too old.
    """
    pod, claim = replica.pod, replica.claim
    if pod is None or claim is None or not pod.exit_code or pod.is_ready:
        return ""
    later = "" if claim.rejected_by == claim.later_version else claim.later_version
    latest = _latest(pod.version, cluster.record.applied.version, later)
    if pod.exit_code in _REFUSALS and latest != pod.version:
        return latest
    formats = cluster_formats(cluster)
    is_refused = pod.exit_code in (*_REFUSALS, ExitCode.JOIN) and formats_of(pod.version) < formats
    return first_release_with(formats) if is_refused else ""
