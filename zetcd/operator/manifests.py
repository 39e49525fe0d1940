"""Builds a cluster's Kubernetes manifests as JSON. All pods meet the "restricted" Pod Security Standard."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import Final, NamedTuple

import msgspec

from zetcd.common.durations import parse_duration
from zetcd.operator import names as paths
from zetcd.operator.actions import CreateCheck, CreateJob, CreatePod
from zetcd.operator.member_config import config_of
from zetcd.operator.names import (
    API_VERSION,
    CLUSTER_LABEL,
    MANAGED_BY,
    ROLE_LABEL,
    TLS_FILES,
    Names,
    key_of,
)
from zetcd.operator.placement import placement_of
from zetcd.operator.spec import Backup, Json, SecretName, Spec, Template
from zetcd.operator.world import ARCHIVE_CHECK, Claim

#: The fields of `Claim` that are stored as annotations.
CLAIM_MARKS: Final = Claim.__struct_fields__[Claim.__struct_fields__.index("owner") :]
MAIN_CONTAINER: Final = "zetcd"

_SECURITY: Final = {
    "runAsNonRoot": True,
    "runAsUser": 65532,
    "runAsGroup": 65532,
    "fsGroup": 65532,
    "fsGroupChangePolicy": "OnRootMismatch",
    "seccompProfile": {"type": "RuntimeDefault"},
}
#: The fields of ``spec.pod`` that are copied unchanged into a pod's spec.
_COPIED: Final = (
    "nodeSelector",
    "tolerations",
    "priorityClassName",
    "serviceAccountName",
    "imagePullSecrets",
)
_IDENTITY_PATH: Final = "/etc/zetcd/identity/identity"
_MEMORY_PATH: Final = "/dev/shm"  # noqa: S108 - the pod's own
_CLIENT_PATH: Final = "/etc/zetcd/client"
#: A wrapper script that prevents the pod from starting in a different namespace. A copied pod has the same ids, keys
#: and peers as the original, and would otherwise start without the operator's involvement.
_IN_OWN_NAMESPACE: Final = """\
test "$POD_NAMESPACE" = "$1" || { echo "Error: this is a copy of a pod in the namespace $1" >&2; exit 3; }
shift; exec "$@\""""
#: A wrapper script that deletes the archive hold file and then runs the given command. Without that file, the member no
#: longer retains its log for archiving.
_FORGET_ARCHIVE: Final = f'rm -f {paths.DATA_PATH}/wal/archived; exec "$@"'
#: A wrapper script that restarts the archiver without letting its container exit. An exited container would make the
#: pod unready, and archive problems must not take a member out of service. The first argument is a directory to create.
KEEP_ARCHIVING: Final = """\
trap 'stop=1; kill $! 2>/dev/null' TERM
mkdir -p "$1"; shift
until [ "$stop" ]; do "$@" & wait $!; [ "$stop" ] || { sleep 10 & wait $!; }; done
wait"""
#: A job can run more than once, so this script redoes an interrupted restore from scratch and skips one that has
#: already completed.
_RESTORE_ONCE: Final = (
    f"cd {paths.VOLUME_PATH} && test -e restored || "
    f'{{ rm -rf {paths.DATA_PATH} && "$@" && sync && touch restored; }}'
)
#: A wrapper script that then tells the archiver to make the new cluster's folder the archive's default.
_TAKE_OVER: Final = f'"$@" && zetcd backup take-over --data-dir={paths.DATA_PATH}'
#: The kubelet truncates a longer termination message.
_MESSAGE_BYTES_MAX: Final = 4096


class Owner(NamedTuple):
    """The EtcdCluster resource that owns the generated objects."""

    names: Names
    uid: str
    #: The image repository to use when the spec gives a version but no image.
    repository: str

    def metadata(self, name: str, labels: Json | None = None) -> Json:
        """Return metadata for an object that is owned by the resource and will be deleted along with it."""
        cluster = self.names.cluster
        owner = {"apiVersion": API_VERSION, "kind": "EtcdCluster", "name": cluster, "uid": self.uid}
        common = {"app.kubernetes.io/name": "zetcd", **MANAGED_BY, CLUSTER_LABEL: cluster}
        return {
            "name": name,
            "labels": (labels or {}) | common,
            "ownerReferences": [owner | {"controller": True}],
        }


def services(names: Names, spec: Spec) -> dict[tuple[str, str], Json]:
    """Return the specs for the client Service and for the headless Service that provides member DNS names."""

    def ports(**numbers: int) -> list[Json]:
        return [
            {"name": k, "port": v, "targetPort": v, "protocol": "TCP"} for k, v in numbers.items()
        ]

    native = ports(native=paths.NATIVE_PORT) if spec.native else []
    families = msgspec.to_builtins(spec.service) or {}
    clients = {
        "type": "ClusterIP",
        "selector": _voters(names),
        "ports": ports(client=paths.CLIENT_PORT) + native,
    }
    members = {
        "clusterIP": "None",
        "publishNotReadyAddresses": True,
        "selector": {CLUSTER_LABEL: names.cluster},
        "ports": ports(client=paths.CLIENT_PORT, peer=paths.PEER_PORT, metrics=paths.METRICS_PORT),
    }
    return {
        ("Service", names.headless): members | families,
        ("Service", names.cluster): clients | families,
    }


def budget(names: Names, needed: int) -> dict[tuple[str, str], Json]:
    """Return the spec of a PodDisruptionBudget that keeps the given number of voters available."""
    spec = {
        "minAvailable": needed,
        "selector": {"matchLabels": _voters(names)},
        "unhealthyPodEvictionPolicy": "AlwaysAllow",
    }
    return {("PodDisruptionBudget", names.cluster): spec}


def _voters(names: Names) -> Json:
    return {CLUSTER_LABEL: names.cluster, ROLE_LABEL: "voter"}


def annotations_of(fields: Json) -> Json:
    """Convert fields to annotations. Empty values become null so that a patch removes the annotation."""
    return {key_of(key): str(value) if value else None for key, value in fields.items()}


def claim(owner: Owner, wanted: Claim) -> Json:
    """Return a PersistentVolumeClaim manifest. It has no owner reference, so it outlives the resource."""
    labels = {key_of("member"): wanted.member, key_of("volumes"): wanted.incarnation}
    marks = {each: getattr(wanted, each) for each in CLAIM_MARKS if getattr(wanted, each)}
    metadata = owner.metadata(wanted.name, labels) | {"annotations": annotations_of(marks)}
    del metadata["ownerReferences"]
    spec: Json = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": str(wanted.size)}},
    }
    if wanted.class_name:
        spec["storageClassName"] = wanted.class_name
    return {"metadata": metadata, "spec": spec}


def member_pod(owner: Owner, order: CreatePod) -> Json:
    """Return the manifest for a member's pod.

    The member's configuration is stored in a pod annotation, so it cannot change independently of the pod.
    """
    names = owner.names
    template = order.template
    name = order.claim.member
    pod = _Pod(owner, template, order.claim)
    config = PurePosixPath(paths.CONFIG_PATH)
    source = {"fieldPath": f"metadata.annotations['{key_of('config')}']"}
    pod.mount(
        str(config.parent), {"downwardAPI": {"items": [{"path": config.name, "fieldRef": source}]}}
    )
    pod.configure_zetcdctl(name)
    command = ["zetcd", "supervise", paths.CONFIG_PATH]
    if template.backup is None:
        command = ["sh", "-c", _FORGET_ARCHIVE, "sh", *command]
    member = pod.container(MAIN_CONTAINER, command) | _ports_and_probes()
    if all(each.get("mountPath") != _MEMORY_PATH for each in template.pod.volume_mounts):
        # The volume does not need a size limit, because the member caps its store at a fraction of its memory limit.
        memory = pod.volume("zetcd-memory", {"emptyDir": {"medium": "Memory"}})
        member["volumeMounts"].append(memory | {"mountPath": _MEMORY_PATH})
    if names.has_tls:
        member["volumeMounts"].append(pod.volume(paths.TLS_PATH, _certificates(names)))
    if template.native is not None:
        keys = _secret(template.native.keys.name, is_optional=True)
        member["volumeMounts"].append(pod.volume(paths.NATIVE_PATH, keys))
    spec = {
        "hostname": name,
        "subdomain": names.headless,
        "containers": [member],
        "initContainers": [_sidecar(pod, template.backup)] if template.backup else [],
        **placement_of(names, template),
    }
    incarnation = order.claim.incarnation
    marks = {
        "config": config_of(
            names, name, incarnation, template, order.join, is_closed=order.is_closed
        ),
        "closed": "true" if order.is_closed else "",
        "founds": "" if order.join else "true",
    }
    return pod.manifest(name, "voter" if order.is_voter else "member", marks, spec)


def job_pod(owner: Owner, order: CreateJob) -> Json:
    """Return the manifest for a restore pod.

    The pod either restores data into a volume or forces a new single-member cluster from the volume's data.
    """
    source = order.restore.source
    member = order.claim.member
    backup = order.template.backup
    pod, url = _Pod(owner, order.template, order.claim), owner.names.peer_url(member)
    founder = [
        f"--data-dir={paths.DATA_PATH}",
        f"--name={member}",
        f"--initial-cluster={member}={url}",
        f"--initial-advertise-peer-urls={url}",
        f"--initial-cluster-token={order.claim.incarnation}",
        *_revision_flags(order),
    ]
    replacing = ["sh", "-c", _TAKE_OVER, "sh"] if backup and order.replaces else []
    once = ["sh", "-c", _RESTORE_ONCE, "sh", *replacing]
    if source.survivor:
        command = [
            *replacing,
            "zetcdutl",
            "force-new-cluster",
            f"--data-dir={paths.DATA_PATH}",
            *(["--min-index=1"] if order.accepts_loss else []),
            *_forcing_flags(order),
        ]
    elif source.snapshot:
        file = pod.mounted_path(source.snapshot, source.claim)
        command = [*once, "zetcdutl", "snapshot", "restore", file, *founder]
    else:
        at = order.restore.at
        options = {
            "from": pod.mounted_path(source.archive, source.claim),
            "cluster": source.cluster,
        }
        options |= {"to-time": at.time, "to-revision": str(at.revision or ""), "to-mark": at.mark}
        given = [f"--{key}={value}" for key, value in options.items() if value]
        pod.configure_backup(source.identity, backup)
        given += ["--above-archive"] if "--mark-compacted" in founder else []
        command = [*once, "zetcd", "backup", "restore", *given, *founder]
    job = pod.container(MAIN_CONTAINER, command, source.credentials)
    return pod.job(owner.names.job, order.restore.id, job)


def _revision_flags(order: CreateJob) -> list[str]:
    """Return the flags that decide the revision and the leases of a restore."""
    if (bump := order.restore.bump_revision) is None:
        return [f"--above-revision={order.above}"]
    return [f"--bump-revision={bump}", *(["--mark-compacted"] if bump else [])]


def _forcing_flags(order: CreateJob) -> list[str]:
    """Return the same for a forced cluster. Without ``--above-revision``, a lone member is left as it is."""
    bump = order.restore.bump_revision
    flags = [] if bump is None else [f"--bump-revision={bump}"]
    if order.above and bump != 0:
        flags.append(f"--above-revision={order.above}")
    if order.restore.accept_old_leases:
        flags.append("--accept-old-leases")
    return flags


def check_pod(owner: Owner, order: CreateCheck) -> Json:
    """Return the manifest for the pod that lists the archive's folders."""
    backup = order.template.backup
    assert backup is not None
    pod = _Pod(owner, order.template, Claim(name="", member="", incarnation=order.incarnation))
    place = pod.mounted_path(backup.to, backup.claim)
    pod.configure_backup(None, backup)
    command = ["zetcd", "backup", "folders", place, "--json", "--write-check", "--missing-ok"]
    command += ["--output=/dev/termination-log", f"--bytes-max={_MESSAGE_BYTES_MAX}"]
    job = pod.container(MAIN_CONTAINER, command, backup.credentials)
    return pod.job(owner.names.check, ARCHIVE_CHECK, job)


class _Pod:
    """A pod manifest builder that accumulates volumes as containers are added."""

    def __init__(self, owner: Owner, template: Template, volume: Claim) -> None:
        self._owner = owner
        self._template = template
        self._claim = volume
        self._volumes: list[Json] = []
        self._mounts: list[Json] = []
        self._variables: dict[str, str] = {}
        self._secret_variables: list[Json] = []
        if volume.name:
            self.mount(paths.VOLUME_PATH, {"persistentVolumeClaim": {"claimName": volume.name}})
        self.mount("/tmp", {"emptyDir": {}})  # noqa: S108 - the pod's own
        if template.encryption is not None:
            self._variables["ZETCD_ENCRYPTION_KEY_FILE"] = paths.DISK_KEYS_PATH
            directory = str(PurePosixPath(paths.DISK_KEYS_PATH).parent)
            # If the Secret is missing, let the member start and exit with code 3, rather than leaving the pod unable to
            # start.
            self.mount(directory, _secret(template.encryption.keys.name, is_optional=True))

    def volume(self, path: str, source: Json) -> Json:
        """Add a volume to the pod and return the corresponding volume mount."""
        name = PurePosixPath(path).name
        self._volumes.append({"name": name} | source)
        return {"name": name, "mountPath": path}

    def mount(self, path: str, source: Json) -> None:
        """Add a volume and mount it in every container created after this call."""
        self._mounts.append(self.volume(path, source))

    def configure_zetcdctl(self, member: str) -> None:
        """Set up the environment so that ``kubectl exec POD -- zetcdctl`` works without any flags."""
        names = self._owner.names
        # Prefer localhost, because DNS records for new pods take time to appear. With a user-provided certificate, use
        # the DNS name instead, since the certificate may not cover localhost.
        host = names.host(member) if names.provided else "localhost"
        self._variables["ETCDCTL_ENDPOINTS"] = f"{names.scheme}://{host}:{paths.CLIENT_PORT}"
        if auth := self._template.auth:
            source = msgspec.structs.asdict(auth.root_password) | {"optional": True}
            self._secret_variables.append(
                {"name": "ZETCD_ROOT_PASSWORD", "valueFrom": {"secretKeyRef": source}}
            )
            self._variables["ETCDCTL_USER"] = "root:$(ZETCD_ROOT_PASSWORD)"
        if names.has_tls:
            self.mount(_CLIENT_PATH, _secret(names.client_secret, is_optional=True))
            files = {"CACERT": "ca.crt", "CERT": "tls.crt", "KEY": "tls.key"}
            self._variables |= {
                f"ETCDCTL_{key}": f"{_CLIENT_PATH}/{file}" for key, file in files.items()
            }

    def mounted_path(self, place: str, claim_name: str) -> str:
        """Return the location of ``place`` inside the next container, mounting the claim if there is one.

        URLs are returned unchanged.
        """
        if claim_name:
            self.mount(paths.BACKUP_PATH, {"persistentVolumeClaim": {"claimName": claim_name}})
        return paths.path_in_pod(place, claim_name)

    def configure_backup(self, identity: SecretName | None, backup: Backup | None) -> None:
        """Configure the next container so that ``zetcd backup`` can open the archive without any flags.

        The configuration also applies to commands that are run with ``kubectl exec``.
        """
        if backup and backup.metadata_credentials:
            self._variables["ZETCD_METADATA_CREDENTIALS"] = "1"
        if identity is not None:
            directory = str(PurePosixPath(_IDENTITY_PATH).parent)
            self.mount(directory, _secret(identity.name, is_optional=True))
            self._variables["ZETCD_IDENTITY_FILE"] = _IDENTITY_PATH

    def container(
        self, name: str, command: list[str], credentials: SecretName | None = None
    ) -> Json:
        """Return a container spec with all mounts that have been added so far."""
        template = self._template
        default = {"requests": {"cpu": "250m", "memory": "512Mi"}}
        command = ["sh", "-c", _IN_OWN_NAMESPACE, "sh", self._owner.names.namespace, *command]
        return {
            "name": name,
            "image": template.image or f"{self._owner.repository}:{template.version}",
            # Escape dollar signs, because the kubelet expands $(NAME) in commands.
            "command": [each.replace("$", "$$") for each in command],
            "env": [
                {
                    "name": "POD_NAMESPACE",
                    "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}},
                },
                *self._secret_variables,
                *({"name": k, "value": v} for k, v in self._variables.items()),
                *template.pod.env,
            ],
            "envFrom": [{"secretRef": {"name": credentials.name, "optional": True}}]
            if credentials
            else [],
            "resources": template.pod.resources or default,
            "volumeMounts": [*self._mounts, *template.pod.volume_mounts],
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "securityContext": {
                "allowPrivilegeEscalation": False,
                "readOnlyRootFilesystem": True,
                "capabilities": {"drop": ["ALL"]},
            },
        }

    def job(self, name: str, order: str, container: Json) -> Json:
        """Return the manifest for a one-shot pod."""
        placement = placement_of(self._owner.names, self._template, is_job=True)
        spec = {"containers": [container], "restartPolicy": "Never", **placement}
        return self.manifest(name, "job", {"restore": order}, spec)

    def manifest(self, name: str, role: str, marks: Json, spec: Json) -> Json:
        """Return the complete pod manifest."""
        template, settings = self._template, self._template.pod
        labels = {ROLE_LABEL: role, key_of("volumes"): self._claim.incarnation}
        marks = marks | {"template": template.digest, "version": template.version}
        annotations = {key_of(key): value for key, value in marks.items() if value}
        annotations["kubectl.kubernetes.io/default-container"] = MAIN_CONTAINER
        metadata = self._owner.metadata(name, _without_reserved_keys(settings.labels) | labels)
        copied = {k: v for k, v in msgspec.to_builtins(settings).items() if k in _COPIED}
        common = {
            # The first volume claim in this list is assumed to be the member's data volume.
            "volumes": [*self._volumes, *settings.volumes],
            # The archiver may depend on the user's sidecars, so they must start before it and stop after it.
            "initContainers": [*settings.init_containers, *spec.get("initContainers", ())],
            "automountServiceAccountToken": False,
            "enableServiceLinks": False,
            "securityContext": settings.security_context or _SECURITY,
        }
        metadata["annotations"] = _without_reserved_keys(settings.annotations) | annotations
        return {"metadata": metadata, "spec": copied | spec | common}


def _without_reserved_keys(marks: dict[str, str]) -> dict[str, str]:
    """Filter out any label or annotation keys that are reserved for the operator."""
    return {key: value for key, value in marks.items() if not key.startswith(key_of(""))}


def _secret(name: str, *, is_optional: bool = False) -> Json:
    return {"secret": {"secretName": name, "defaultMode": 0o440, "optional": is_optional}}


def _certificates(names: Names) -> Json:
    """Return the volume that contains a member's certificates.

    The file names are the same for user-provided and operator-issued certificates.
    """
    if names.provided is None:
        return _secret(names.member_secret)

    def source(secret: str, *files: str) -> Json:
        items = [{"key": key, "path": path} for key, path in zip(TLS_FILES, files, strict=True)]
        return {"secret": {"name": secret, "items": items}}

    peer = source(names.provided.peer, "peer-ca.crt", "peer.crt", "peer.key")
    sources = [source(names.provided.server, *TLS_FILES), peer]
    return {"projected": {"sources": sources, "defaultMode": 0o440}}


def _sidecar(pod: _Pod, backup: Backup) -> Json:
    """Return the spec for the archiver container.

    The archiver runs as a sidecar, so it stops after the member and can archive the member's final write.
    """
    durations = {"keep": backup.window, "base-every": backup.base_every}
    if backup.can_prove:
        durations["prove-every"] = backup.prove_every
    place = pod.mounted_path(backup.to, backup.claim)
    command = [
        *("sh", "-c", KEEP_ARCHIVING, "sh", place if backup.claim else paths.VOLUME_PATH),
        *("zetcd", "backup", "run", paths.CONFIG_PATH, f"--to={place}"),
        f"--every={parse_duration(backup.every):g}",
        *(f"--{key}={parse_duration(value):.0f}s" for key, value in durations.items()),
        *(f"--recipient={each}" for each in backup.recipients),
    ]
    pod.configure_backup(backup.identity, backup)
    container = pod.container("backup", command, backup.credentials)
    resources = {"requests": {"cpu": "50m", "memory": "128Mi"}}
    return container | {"restartPolicy": "Always", "resources": backup.resources or resources}


def _ports_and_probes() -> Json:
    def probe(path: str, period: int, failures: int) -> Json:
        request = {"path": path, "port": paths.METRICS_PORT}
        return {
            "httpGet": request,
            "periodSeconds": period,
            "failureThreshold": failures,
            "timeoutSeconds": 5,
        }

    ports = {"client": paths.CLIENT_PORT, "peer": paths.PEER_PORT, "metrics": paths.METRICS_PORT}
    return {
        "ports": [{"name": name, "containerPort": port} for name, port in ports.items()],
        "startupProbe": probe("/livez", 2, 300),
        "livenessProbe": probe("/livez", 10, 12),
        "readinessProbe": probe("/readyz", 3, 5),
    }
