"""Rules for enabling authentication and for reporting members that reject the operator's credentials."""

from __future__ import annotations

from zetcd.operator.actions import EnableAuth, State, Step, notice, step
from zetcd.operator.cluster import Cluster


def enable_authentication(cluster: Cluster) -> Step | None:
    """Enable authentication if it is disabled, setting the root password from ``auth.rootPassword``."""
    if not (cluster.leader and cluster.spec.auth and cluster.world.lacks_authentication):
        return None
    return step(State.UPDATING, "enable authentication", EnableAuth(cluster.via()))


def denied(cluster: Cluster) -> Step | None:
    """Report that a member rejected the operator's login, and explain which credentials are required."""
    refusing = next((each for each in cluster.replicas if each.response.is_denied), None)
    if refusing is None:
        return None
    advice = "Set spec.auth.rootPassword to refer to a Secret that contains the root password"
    if auth := cluster.spec.auth:
        secret = auth.root_password
        advice = f"Store the root password under the key {secret.key} in the Secret {secret.name}"
    return notice(
        State.STUCK,
        f"{refusing.name} denied the operator access: {refusing.response.error}. {advice}",
    )
