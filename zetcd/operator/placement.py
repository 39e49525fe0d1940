"""Builds pod scheduling rules from ``spec.spread`` and from the affinity and constraints in ``spec.pod``."""

from __future__ import annotations

from typing import Final

from zetcd.operator.names import CLUSTER_LABEL, ROLE_LABEL, Names
from zetcd.operator.spec import Json, Spread, Template

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"


def placement_of(names: Names, template: Template, *, is_job: bool = False) -> Json:
    """Return the pod spec fields that control where the pod is scheduled.

    Running a job binds its volume to a node, so jobs are restricted to nodes on which a member can run. The
    anti-affinity rules for members do not apply to jobs.
    """
    affinity = dict(template.pod.affinity)
    avoided = affinity.pop("podAntiAffinity", None)
    if is_job:
        return {"affinity": affinity}
    members = {
        "matchLabels": {CLUSTER_LABEL: names.cluster},
        "matchExpressions": [{"key": ROLE_LABEL, "operator": "NotIn", "values": ["job"]}],
    }
    terms = _anti_affinity(members, template.spread)
    for key, more in (avoided or {}).items():
        terms[key] = [*terms.get(key, ()), *more]
    constraints = template.pod.topology_spread_constraints
    return {
        "affinity": affinity | {"podAntiAffinity": terms},
        "topologySpreadConstraints": [{"labelSelector": members} | each for each in constraints],
    }


def _anti_affinity(members: Json, spread: Spread) -> Json:
    modes = {"kubernetes.io/hostname": spread.hosts, "topology.kubernetes.io/zone": spread.zones}
    terms = [(mode, {"labelSelector": members, "topologyKey": key}) for key, mode in modes.items()]
    return {
        _REQUIRED: [term for mode, term in terms if mode == "Required"],
        _PREFERRED: [
            {"weight": 100, "podAffinityTerm": term} for mode, term in terms if mode == "Preferred"
        ],
    }
