"""Creates a member's pod, adapting its resource limits to the namespace's admission rules."""

from __future__ import annotations

from zetcd.operator.effects.kube import Kube, KubeError
from zetcd.operator.spec import Json


async def create_member_pod(kube: Kube, namespace: str, pod: Json, *, is_dry: bool = False) -> None:
    """Create a member's pod. If the pod is rejected, copy the member's resource limits to the archiver and retry.

    A ResourceQuota that covers limits requires every container to specify them, unless a LimitRange provides defaults.
    The limits are not copied to the archiver up front because that doubles the pod's total and could exceed a different
    quota.
    """
    try:
        await kube.create("Pod", namespace, pod, is_dry=is_dry)
    except KubeError as error:
        if error.code not in (403, 422) or (limited := _with_shared_limits(pod)) == pod:
            raise
        await kube.create("Pod", namespace, limited, is_dry=is_dry)


def _with_shared_limits(pod: Json) -> Json:
    spec = pod["spec"]
    limits = spec["containers"][0]["resources"].get("limits", {})
    shared = {each: limits[each] for each in ("cpu", "memory") if each in limits}
    containers = [
        each | {"resources": {"limits": shared} | each.get("resources", {})}
        if shared and each.get("name") == "backup"
        else each
        for each in spec["initContainers"]
    ]
    return pod | {"spec": spec | {"initContainers": containers}}
