"""Executes the actions for a reconcile pass, updates the resource's status and emits events."""

from __future__ import annotations

import time
from typing import Final

import msgspec

from zetcd.health.words import timestamp
from zetcd.operator import actions as a
from zetcd.operator import manifests
from zetcd.operator.effects import pki
from zetcd.operator.effects.admission import create_member_pod
from zetcd.operator.effects.kube import Kube, KubeError
from zetcd.operator.effects.members import Members
from zetcd.operator.manifests import Owner, annotations_of
from zetcd.operator.member_config import config_of
from zetcd.operator.names import ROLE_LABEL
from zetcd.operator.spec import Json
from zetcd.operator.world import Claim, ObservedState, Pod

_CLAIM: Final = "PersistentVolumeClaim"
#: The member copies its whole store before it answers.
_DEFRAGMENT_SECONDS: Final = 120


class ActionExecutor:
    """Executes the actions of one reconcile pass."""

    def __init__(
        self,
        kube: Kube,
        members: Members,
        owner: Owner,
        observed: ObservedState,
        *,
        version: str,
        secrets: dict[str, Json],
    ) -> None:
        """Store the observed state, including the resourceVersion (``version``) and the Secrets (``secrets``)."""
        self._kube = kube
        self._members = members
        self._owner = owner
        self._world = observed
        self._version = version
        self._secrets = secrets
        self._namespace = observed.namespace

    async def perform(self, action: a.Action) -> None:
        """Execute a single action.

        Raises:
            KubeError, ZetcdError: the action was rejected, or its outcome is unknown.
        """
        kube = self._kube
        namespace = self._namespace
        owner = self._owner
        match action:
            case a.Save(record):
                await self._save(msgspec.json.encode(record).decode())
            case a.DropAnnotation():
                metadata = {"uid": owner.uid, "annotations": annotations_of({"record": ""})}
                await kube.patch("EtcdCluster", namespace, self._world.name, {"metadata": metadata})
            case a.WriteObject():
                await self._write_object(action)
            case a.Adopt(orphan):
                owned = {"uid": orphan.uid, "ownerReferences": await self._references()}
                await kube.patch(orphan.kind, namespace, orphan.name, {"metadata": owned})
            case a.NewAuthority() | a.WriteBundle():
                await self._write_certificates(action)
            case a.CreateClaim(claim):
                await kube.create(_CLAIM, namespace, manifests.claim(owner, claim))
            case a.MarkClaim(claim, fields):
                await self._patch(claim, {"annotations": annotations_of(fields)})
            case a.OwnClaim(claim, is_dependent):
                references = await self._references() if is_dependent else None
                await self._patch(claim, {"ownerReferences": references})
            case a.ResizeClaim(claim, size):
                await self._patch(
                    claim, {}, {"spec": {"resources": {"requests": {"storage": str(size)}}}}
                )
            case a.DeleteClaim(claim):
                await kube.delete(_CLAIM, namespace, claim.name, claim.uid)
            case a.CreatePod():
                await create_member_pod(kube, namespace, manifests.member_pod(owner, action))
            case a.CreateJob():
                await kube.create("Pod", namespace, manifests.job_pod(owner, action))
            case a.CreateCheck():
                await kube.create("Pod", namespace, manifests.check_pod(owner, action))
            case a.DisableBootstrap(pod, template):
                config = config_of(owner.names, pod.name, pod.incarnation, template, (pod.name,))
                await self._patch(
                    pod, {"annotations": annotations_of({"config": config, "founds": ""})}
                )
            case a.LabelPod(pod, is_voter):
                await self._patch(pod, {"labels": {ROLE_LABEL: "voter" if is_voter else "member"}})
            case a.RefreshPod(pod, certificates):
                await self._patch(
                    pod, {"annotations": annotations_of({"certificates": certificates})}
                )
            case a.DeletePod(pod):
                await kube.delete("Pod", namespace, pod.name, pod.uid)
            case a.EvictPod(pod):
                await kube.evict(namespace, pod.name, pod.uid)
            case _:
                await self._call_member(action)

    async def _references(self) -> list[Json]:
        """Return the owner references that make Kubernetes garbage-collect an object when the resource is deleted.

        Fetch the resource again. It was read before its dependent objects, and may since have been deleted with
        ``--cascade=orphan``.
        """
        found = await self._kube.get("EtcdCluster", self._namespace, self._world.name)
        metadata = found["metadata"] if found else {}
        if metadata.get("uid") != self._owner.uid or "deletionTimestamp" in metadata:
            raise KubeError("the resource has been deleted", 404)
        return list(self._owner.metadata("")["ownerReferences"])

    async def _save(self, record: str) -> None:
        patch = {"metadata": {"resourceVersion": self._version}, "status": {"record": record}}
        name = f"{self._world.name}/status"
        saved = await self._kube.patch("EtcdCluster", self._namespace, name, patch)
        # The apiserver silently prunes any field that is not defined in the installed CRD.
        if saved.get("status", {}).get("record") != record:
            raise KubeError(
                "the installed CRD does not define status.record; install the zetcd-crds version that matches "
                "the operator",
                422,
            )

    async def _call_member(self, action: a.Action) -> None:
        client = self._members.client
        match action:
            case a.AddLearner(via, member):
                await client(via).member_add([self._owner.names.peer_url(member)], is_learner=True)
            case a.Promote(via, member_id):
                await client(via).member_promote(member_id)
            case a.RemoveMember(via, member_id):
                await client(via).member_remove(member_id)
            case a.MoveLeader(via, member_id):
                await client(via).move_leader(member_id)
            case a.EnableAuth(via):
                await self._members.enable_authentication(via)
            case a.Disarm(via, alarm):
                await client(via).alarm_disarm(alarm)
            case a.Defragment(via):
                await client(via).defragment(timeout=_DEFRAGMENT_SECONDS)
            case _:
                raise AssertionError(action)

    async def _patch(self, target: Claim | Pod, metadata: Json, rest: Json | None = None) -> None:
        patch = {"metadata": metadata | {"uid": target.uid}} | (rest or {})
        kind = "Pod" if isinstance(target, Pod) else _CLAIM
        await self._kube.patch(kind, self._namespace, target.name, patch)

    async def _write_object(self, action: a.WriteObject) -> None:
        """Create or update an object. An existing object with the same name but a different owner is left untouched."""
        if (action.kind, action.name) in self._world.objects:
            patch = [
                {"op": "add", "path": f"/spec/{k}", "value": v} for k, v in action.spec.items()
            ]
            await self._kube.patch(action.kind, self._namespace, action.name, patch)
        else:
            body = {"metadata": self._owner.metadata(action.name), "spec": action.spec}
            await self._kube.create(action.kind, self._namespace, body)

    async def _write_certificates(self, action: a.NewAuthority | a.WriteBundle) -> None:
        names, observed = self._owner.names, self._world
        marks: Json
        if isinstance(action, a.NewAuthority):
            known = observed.member_bundle.trusted if observed.member_bundle else ()
            name, marks = names.authority_secret, {"generation": action.generation}
            files = pki.new_authority(names, observed.now, max(known, default=0))
        else:
            assert observed.authority is not None
            name, marks = action.secret, {"changed": observed.now}
            marks |= {"issuer": observed.authority.expires} if action.issues else {}
            sources = (self._secrets.get(e) for e in (names.authority_secret, names.member_secret))
            authority, members = map(pki.files_of, sources)
            files = pki.new_bundle(action, names, authority, members, observed.now)
        metadata = self._owner.metadata(name) | {"annotations": annotations_of(marks)}
        body = {"metadata": metadata, "type": "kubernetes.io/tls", "data": pki.encode_files(files)}
        if name in self._secrets:
            metadata["resourceVersion"] = self._secrets[name]["metadata"]["resourceVersion"]
            await self._kube.patch("Secret", self._namespace, name, body)
        else:
            await self._kube.create("Secret", self._namespace, body)


async def write_status(kube: Kube, resource: Json, status: Json) -> None:
    """Update the status if it has changed. A condition's transition time is updated only when its value changes.

    Conditions carried over from the previous status retain their observed generation.
    """
    metadata, before = resource["metadata"], resource.get("status", {})
    since = {
        (e["type"], e["status"]): e["lastTransitionTime"] for e in before.get("conditions", ())
    }
    now, generation = timestamp(int(time.time())), {"observedGeneration": metadata["generation"]}
    conditions = [
        generation | each | {"lastTransitionTime": since.get((each["type"], each["status"]), now)}
        for each in status["conditions"]
    ]
    status = status | generation | {"conditions": conditions}
    if changes := status_patch(resource, status):
        await kube.patch(
            "EtcdCluster", metadata["namespace"], f"{metadata['name']}/status", changes
        )


def status_patch(resource: Json, status: Json) -> list[Json]:
    """Return a JSON patch that updates every status field except the operator's record.

    The record is excluded because it may have been saved since the resource was read.
    """
    metadata, before = resource["metadata"], resource.get("status")
    if before is None:
        unchanged = {
            "op": "test",
            "path": "/metadata/resourceVersion",
            "value": metadata["resourceVersion"],
        }
        return [unchanged, {"op": "add", "path": "/status", "value": status}]
    changes = [
        {"op": "add", "path": f"/status/{key}", "value": status[key]}
        if key in status
        else {"op": "remove", "path": f"/status/{key}"}
        for key in sorted({*before, *status} - {"record"})
        if before.get(key) != status.get(key)
    ]
    return changes and [{"op": "test", "path": "/metadata/uid", "value": metadata["uid"]}, *changes]


async def write_event(
    kube: Kube, resource: Json, rule: str, text: str, *, is_warning: bool
) -> None:
    """Emit a Kubernetes event that appears in the output of ``kubectl describe``."""
    metadata, now = resource["metadata"], timestamp(int(time.time()))
    subject = {key: metadata[key] for key in ("name", "namespace", "uid")}
    event = {
        "metadata": {"name": f"{metadata['name']}.{time.time_ns():x}"},
        "involvedObject": subject | {key: resource[key] for key in ("apiVersion", "kind")},
        "type": "Warning" if is_warning else "Normal",
        "reason": rule.title().replace("_", ""),
        "message": text,
        "source": {"component": "zetcd-operator"},
        "firstTimestamp": now,
        "lastTimestamp": now,
        "count": 1,
    }
    await kube.create("Event", metadata["namespace"], event)
