"""Builds messages that explain why a member is down and suggest a command to run."""

from __future__ import annotations

import json
import shlex
from collections.abc import Sequence
from typing import Final

from zetcd.common.durations import parse_duration
from zetcd.health.words import timestamp
from zetcd.operator.actions import State, Step, step
from zetcd.operator.cluster import Cluster, Replica
from zetcd.operator.names import path_in_pod
from zetcd.operator.rules.diagnosis import needs_intervention
from zetcd.operator.spec import Backup
from zetcd.operator.world import Node, Pod

#: The number of folders that get a command of their own in a message.
_COMMANDS_MAX: Final = 3


def diagnose_member(cluster: Cluster, replica: Replica) -> Step | None:
    """Return a step that explains why a member is not running, based on the information in Kubernetes."""
    name, pod = replica.name, replica.pod
    if pod is None or replica.is_healthy:
        return None
    if since := replica.node.unreachable_since:
        after = parse_duration(cluster.spec.replace_after)
        when = f"The member will be replaced at {timestamp(int(since + after))}. " if after else ""
        command = cluster.names.kubectl(f"annotate pod {name} zetcd.dev/replace=true")
        text = f"the node hosting {name} is unreachable"
        advice = f". {when}To replace the member now, which needs a spare node, run: {command}"
        return step(State.DEGRADED, text + advice if cluster.leader else text)
    if pod.obstacle:
        # Ignore short delays, since a pod is briefly blocked while its volume is being provisioned.
        is_lasting = cluster.is_stable_for(pod, cluster.waits.settle)
        return step(State.STUCK, f"{name} cannot start: {pod.obstacle}") if is_lasting else None
    if pod.exit_code and not (pod.is_ready or replica.is_reachable):
        text = f"{name} exited with code {pod.exit_code}: {pod.error}".removesuffix(": ")
        return step(State.STUCK if needs_intervention(pod) else State.DEGRADED, text)
    return None


def unreachable_advice(cluster: Cluster, pods: list[Pod]) -> str:
    """Return advice for pods on unreachable nodes, or an empty string if all their nodes are reachable."""
    cut_off = [e for e in pods if cluster.world.nodes.get(e.node, Node()).unreachable_since]
    if not cut_off:
        return ""
    where = ", ".join(f"{each.name} on {each.node}" for each in cut_off)
    command = cluster.names.kubectl(f"delete pod {' '.join(each.name for each in cut_off)} --force")
    return (
        f"the following members are unreachable but may still be running: {where}. Run this command only if "
        f"their nodes are powered off: {command}"
    )


def list_command(cluster: Cluster, backup: Backup, member: str) -> str:
    """Return a kubectl command that lists the archive from a running member's pod."""
    place = shlex.quote(path_in_pod(backup.to, backup.claim))
    return cluster.names.kubectl(f"exec {member} -c backup -- zetcd backup list {place}")


def restore_command(
    cluster: Cluster, source: dict[str, str], found_beside: Sequence[str] = ()
) -> str:
    """Return a kubectl command that requests a restore, using a restore id that has not been used before."""
    used = {*cluster.record.restores, cluster.spec.restore.id if cluster.spec.restore else ""}
    used.update(each for claim in cluster.world.claims for each in claim.restore_ids)
    ids = (f"restore-{number}" for number in range(1, len(used) + 2))
    order = {"id": next(each for each in ids if each not in used), "from": source}
    fields = {"restore": order, "foundBeside": found_beside}
    changes = [{"op": "add", "path": f"/spec/{k}", "value": v} for k, v in fields.items() if v]
    patch = json.dumps(changes, separators=(",", ":"))
    return cluster.names.kubectl(
        f"patch zetcd {cluster.world.name} --type json -p {shlex.quote(patch)}"
    )


def folder_commands(
    cluster: Cluster, names: Sequence[str], found_beside: Sequence[str] = ()
) -> str:
    """Return the commands that restore the last few of the given folders, each as a sentence."""
    return "".join(
        f" To restore {each}: {restore_command(cluster, {'cluster': each}, found_beside)}"
        for each in reversed(names[-_COMMANDS_MAX:])
    )
