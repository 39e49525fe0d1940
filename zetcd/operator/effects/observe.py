"""Builds the `ObservedState` for a resource by querying Kubernetes and then the cluster members."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final

import httpx2
import msgspec
from msgspec.structs import replace

from zetcd.errors import ZetcdError
from zetcd.operator import manifests
from zetcd.operator.actions import CreatePod
from zetcd.operator.cluster import leader_of, verdict_of
from zetcd.operator.effects import facts, pki
from zetcd.operator.effects.admission import create_member_pod
from zetcd.operator.effects.kube import Kube, KubeError
from zetcd.operator.effects.members import (
    QUERY_SECONDS,
    Members,
    fetch_closed_report,
    problem_of_password,
    with_metrics,
)
from zetcd.operator.manifests import Owner
from zetcd.operator.member_config import problems_of
from zetcd.operator.names import CLUSTER_LABEL, MANAGED_BY, NATIVE_FILES, TLS_FILES, Names
from zetcd.operator.spec import Json, SecretName, Spec, digest_of, problem_of_version, template_of
from zetcd.operator.world import (
    Bundle,
    Claim,
    MemberReport,
    Node,
    ObservedState,
    Orphan,
    Pod,
    SpecRefusal,
    Timeouts,
)

#: Objects of these kinds are cached until they change. Caching them is safe because they never cause the operator to
#: stop or remove a member.
CACHED_KINDS: Final = ("Service", "PodDisruptionBudget", "Secret")


class Observer:
    """Reads the Kubernetes objects for one resource. The resource, its pods and its claims are never cached."""

    def __init__(self, kube: Kube, namespace: str, name: str) -> None:
        self._kube = kube
        self._namespace = namespace
        self._name = name
        self._cache: dict[str, dict[str, Json]] = {}
        self._changes = 0

    def invalidate(self) -> None:
        """Invalidate the cache."""
        self._cache.clear()
        self._changes += 1

    async def _all(self, kind: str) -> list[Json]:
        return await self._kube.select(kind, self._namespace, f"{CLUSTER_LABEL}={self._name}")

    async def cached(self, kind: str) -> dict[str, Json]:
        """Return the cluster's objects of the given kind, keyed by name. The kind must be in `CACHED_KINDS`."""
        if kind in self._cache:
            return self._cache[kind]
        changes = self._changes
        found = {each["metadata"]["name"]: each for each in await self._all(kind)}
        for each in found.values():
            each["metadata"].pop("managedFields", None)
        if changes == self._changes:
            self._cache[kind] = found
        return found

    async def secrets(self, names: Names) -> dict[str, Json]:
        """Return the Secrets that contain the cluster's certificates. User-provided Secrets are not watched."""
        if names.provided is None:
            return await self.cached("Secret")
        wanted = msgspec.structs.astuple(names.provided)
        found = await asyncio.gather(
            *(self._kube.get("Secret", self._namespace, each) for each in wanted)
        )
        return {name: each for name, each in zip(wanted, found, strict=True) if each is not None}

    async def objects(
        self, resource: Json, spec: Spec, owner: Owner, secrets: dict[str, Json], waits: Timeouts
    ) -> ObservedState:
        """Build a `ObservedState` from the cluster's Kubernetes objects, using the Secrets passed in ``secrets``."""
        names, record = owner.names, facts.record_of(resource)
        # Send the list requests concurrently, because each can take a second on a busy apiserver.
        listed_pods, listed_claims, services, budgets = await asyncio.gather(
            self._all("Pod"),
            self._all("PersistentVolumeClaim"),
            self.cached("Service"),
            self.cached("PodDisruptionBudget"),
        )
        pods, claims = (
            tuple(map(facts.pod_of, listed_pods)),
            tuple(map(facts.claim_of, listed_claims)),
        )
        objects = {("Service", name): each["spec"] for name, each in services.items()}
        objects |= {("PodDisruptionBudget", name): each["spec"] for name, each in budgets.items()}
        is_new = record is None or record.accepted != spec
        return ObservedState(
            now=int(time.time()),
            name=self._name,
            namespace=self._namespace,
            uid=owner.uid,
            spec=spec,
            waits=waits,
            is_deleted="deletionTimestamp" in resource["metadata"],
            refusal=await self._refusal(spec, owner, secrets) if is_new else None,
            record=record,
            annotation=facts.annotated_record_of(resource),
            key_digests=await self._key_digests([spec, *([record.accepted] if record else [])]),
            pods=tuple(each for each in pods if each.incarnation),
            claims=tuple(each for each in claims if each.member and each.incarnation),
            nodes=await self._nodes(spec, pods, claims),
            objects=objects,
            authority=pki.authority_of(secrets.get(names.authority_secret)),
            member_bundle=_member_bundle(names, secrets),
            client_bundle=pki.bundle_of(secrets.get(names.client_secret), is_of_members=False),
            orphans=(
                *_orphans("Pod", listed_pods),
                *_orphans("Service", services.values()),
                *_orphans("PodDisruptionBudget", budgets.values()),
                *_orphans("Secret", () if names.provided else secrets.values()),
            ),
        )

    async def _nodes(
        self, spec: Spec, pods: tuple[Pod, ...], claims: tuple[Claim, ...]
    ) -> dict[str, Node]:
        if len(pods) == spec.replicas and all(e.is_ready and not e.is_terminating for e in pods):
            return {}
        names = sorted(({e.node for e in pods} | {e.node for e in claims if not e.retired}) - {""})
        found = await asyncio.gather(*(self._kube.get("Node", "", each) for each in names))
        return dict(zip(names, map(facts.node_of, found), strict=True))

    async def root_password(self, spec: Spec) -> str:
        """Return the password from ``auth.rootPassword``, or an empty string if it is not set.

        The password is never stored in a `ObservedState`.
        """
        if spec.auth is None:
            return ""
        secret = spec.auth.root_password
        files = pki.files_of(await self._kube.get("Secret", self._namespace, secret.name))
        try:
            return files.get(secret.key, b"").decode()
        except UnicodeDecodeError:
            return ""

    async def _key_digests(self, specs: list[Spec]) -> dict[str, str]:
        digests = {}
        for name in sorted({each.encryption.keys.name for each in specs if each.encryption}):
            if keys := pki.files_of(await self._kube.get("Secret", self._namespace, name)).get(
                "keys"
            ):
                digests[name] = digest_of(keys)
        return digests

    async def _refusal(
        self, spec: Spec, owner: Owner, secrets: dict[str, Json]
    ) -> SpecRefusal | None:
        """Check the spec for problems that would otherwise not be discovered until a member had been stopped."""
        if problem := problem_of_version(spec):
            return SpecRefusal("VersionNotSupported", problem)
        template = template_of(spec)
        if problems := problems_of(owner.names, template):
            return SpecRefusal("ConfigInvalid", problems)
        for field, secret, key in _secrets_of(spec):
            found = await self._kube.get("Secret", self._namespace, secret.name)
            if found is None or (key and key not in found.get("data", {})):
                what = f"a Secret named {secret.name}" + (f" with the key {key}" if key else "")
                return SpecRefusal(
                    "SecretMissing", f"spec.{field} requires {what}; create it to continue"
                )
        if spec.auth and (problem := problem_of_password(await self.root_password(spec))):
            return SpecRefusal("SecretInvalid", problem)
        if problem := _provided_tls_problem(owner.names, secrets):
            return SpecRefusal("CertificateInvalid", problem)
        claim = spec.backup.claim if spec.backup else ""
        if claim and await self._kube.get("PersistentVolumeClaim", self._namespace, claim) is None:
            return SpecRefusal(
                "ClaimMissing",
                f"spec.backup.claim requires a PersistentVolumeClaim named {claim}; create it to continue",
            )
        trial = Claim(name="trial", member=f"{self._name}-trial", incarnation="trial")
        pod = manifests.member_pod(owner, CreatePod(trial, template, join=()))
        try:
            await create_member_pod(self._kube, self._namespace, pod, is_dry=True)
        except KubeError as error:
            # A ResourceQuota may reject this dry-run pod as an extra pod, even though it would admit a replacement for
            # an existing member's pod.
            is_invalid = error.code in (400, 403, 422) and "exceeded quota" not in str(error)
            # Raising an exception here would abort every reconcile pass before it could update the status, renew
            # certificates or retain volumes.
            if is_invalid or "failed calling webhook" in str(error):
                return SpecRefusal("PodInvalid", f"Kubernetes rejected the pod spec: {error}")
            if error.code != 403:
                raise
        return None


def _orphans(kind: str, objects: Iterable[Json]) -> Iterator[Orphan]:
    """Yield the objects that were created by the operator but no longer have an owner reference."""
    for metadata in (each["metadata"] for each in objects):
        is_own = metadata["labels"].items() >= MANAGED_BY.items()
        if is_own and not (metadata.get("ownerReferences") or "deletionTimestamp" in metadata):
            yield Orphan(kind, metadata["name"], metadata["uid"])


def _member_bundle(names: Names, secrets: dict[str, Json]) -> Bundle | None:
    if names.provided is None:
        return pki.bundle_of(secrets.get(names.member_secret), is_of_members=True)
    return pki.provided_bundle(secrets.get(names.provided.peer), secrets.get(names.provided.server))


def _provided_tls_problem(names: Names, secrets: dict[str, Json]) -> str:
    """Check the user-provided certificates and describe any problem that would break connections to members."""
    if names.provided is None:
        return ""
    bundle, pods = _member_bundle(names, secrets), names.host("*")
    if bundle is not None and pods in bundle.names:
        return ""
    both = f"{names.provided.peer} and {names.provided.server}"
    return f"spec.tls.secrets: tls.crt in both {both} must contain a certificate that is valid for {pods}"


def _secrets_of(spec: Spec) -> Iterator[tuple[str, SecretName, str]]:
    """Yield the spec field, Secret name and key for each secret value that members require at startup."""
    provided = msgspec.structs.asdict(spec.tls.secrets) if spec.tls.secrets else {}
    for use, name in provided.items():
        yield from ((f"tls.secrets.{use}", SecretName(name), each) for each in TLS_FILES)
    if spec.auth:
        yield (
            "auth.rootPassword",
            SecretName(spec.auth.root_password.name),
            spec.auth.root_password.key,
        )
    if spec.encryption:
        yield "encryption.keys", spec.encryption.keys, "keys"
    if spec.native:
        yield from (("native.keys", spec.native.keys, each) for each in NATIVE_FILES)
    if spec.backup and spec.backup.credentials:
        yield "backup.credentials", spec.backup.credentials, ""
    if spec.backup and spec.backup.identity:
        yield "backup.identity", spec.backup.identity, "identity"


def spec_of(resource: Json) -> Spec:
    """Parse and return a resource's spec.

    Raises:
        msgspec.ValidationError: the installed CRD does not match this version of the operator.
    """
    return msgspec.convert(resource.get("spec"), Spec)


def names_of(resource: Json, spec: Spec) -> Names:
    """Return the names of the Kubernetes objects that belong to a resource."""
    metadata = resource["metadata"]
    return Names.of(metadata["name"], metadata["namespace"], spec.tls)


async def with_reports(
    observed: ObservedState, members: Members, http: httpx2.AsyncClient
) -> ObservedState:
    """Query the members and add their responses to ``observed``."""
    if observed.record is None:
        return observed
    bundle, ids = observed.member_bundle, {each.name: each.member_id for each in observed.claims}
    spec, is_mixed = observed.record.accepted, len({each.template for each in observed.pods}) > 1
    is_updating = is_mixed or spec.version != observed.record.applied.version
    needs_metrics = spec.backup or is_updating or (bundle and len(bundle.trusted) > 1)

    async def ask(pod: Pod) -> tuple[str, MemberReport]:
        fetch = partial(fetch_closed_report, http) if pod.is_closed else members.fetch_report
        response = await fetch(pod, ids.get(pod.claim, ""))
        return pod.name, await with_metrics(
            response, http, pod.address
        ) if needs_metrics else response

    running = [
        each
        for each in observed.pods
        if each.incarnation == observed.record.incarnation and each.is_running and each.address
        if not (
            each.restore
            or each.is_terminating
            or observed.nodes.get(each.node, Node()).unreachable_since
        )
    ]
    responses = dict(await asyncio.gather(*map(ask, running)))
    return await _with_members(replace(observed, answers=responses), spec, members)


async def _with_members(observed: ObservedState, spec: Spec, members: Members) -> ObservedState:
    """Add the member list, alarms and auth status, which are available only from a member that has a quorum."""
    responses, leader = observed.answers, leader_of(verdict_of(observed.answers.values()))
    closed = {each.name for each in observed.pods if each.is_closed}
    reached = [
        name
        for name, each in responses.items()
        if leader_of(each.verdict) and not (each.is_denied or name in closed)
    ]
    if not leader or not reached:
        return observed
    via = leader if leader in reached else reached[0]
    try:
        listed = await members.client(via).member_list(timeout=QUERY_SECONDS)
        verdict = responses[via].verdict
        has_alarm = verdict is not None and any(
            e.code.startswith("alarm") for e in verdict.findings
        )
        alarms = (
            (await members.client(via).alarm_list(timeout=QUERY_SECONDS)).alarms
            if has_alarm
            else ()
        )
        auth = await members.client(via).auth_status(timeout=QUERY_SECONDS) if spec.auth else None
    except ZetcdError as error:
        return replace(
            observed, answers=responses | {via: replace(responses[via], error=str(error))}
        )
    return replace(
        observed,
        members=listed.members,
        alarms=alarms,
        lacks_authentication=auth is not None and not auth.is_enabled,
    )
