"""Defines the ``EtcdCluster`` spec.

The CRD in charts/zetcd-crds documents and validates each field. A test checks that it matches this module.

There are no fields for other Service types, network policies or users, because each takes only one object or command,
and the pod labels are stable.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable
from typing import Any, Final, Literal

import msgspec
from msgspec import field

from zetcd.common.units import bytes_in
from zetcd.common.version import in_release_order

#: A Kubernetes object, or a part of one, as JSON.
Json = dict[str, Any]

_QUOTA_MAX: Final = 8 << 30

#: The oldest release that has the commands, flags and settings that the operator uses.
OLDEST_VERSION: Final = "0.14.0"


class SpecPart(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True):
    """Base class for the sections of the ``EtcdCluster`` spec."""


class SecretName(SpecPart, frozen=True):
    """A reference to a Secret in the resource's namespace."""

    name: str


class Storage(SpecPart, frozen=True):
    """The settings for each member's volume."""

    size: str
    class_name: str = ""
    when_deleted: Literal["Retain", "Delete"] = "Retain"
    keep_old_volumes: str = "24h"


class TlsSecrets(SpecPart, frozen=True):
    """User-provided TLS Secrets, each with ``ca.crt``, ``tls.crt`` and ``tls.key``."""

    peer: str
    server: str
    client: str


class Tls(SpecPart, frozen=True):
    """The cluster's TLS settings."""

    mode: Literal["Managed", "Provided", "Disabled"] = "Managed"
    authority: int = 1
    extra_names: tuple[str, ...] = ()
    #: The Secrets that contain the certificates. Required in ``Provided`` mode and not allowed in other modes.
    secrets: TlsSecrets | None = None
    #: Whether clients must present a certificate.
    client_auth: bool = True


class SecretKey(SpecPart, frozen=True):
    """A reference to one key of a Secret in the resource's namespace."""

    name: str
    key: str = "password"


class Auth(SpecPart, frozen=True):
    """The password authentication settings."""

    root_password: SecretKey


class Encryption(SpecPart, frozen=True):
    """The keys for encryption at rest."""

    keys: SecretName


class Native(SpecPart, frozen=True):
    """The keys used by the native protocol."""

    keys: SecretName


class PodSettings(SpecPart, frozen=True):
    """Settings that are copied into each pod. The fields have the same names and types as in Kubernetes."""

    labels: dict[str, str] = field(default_factory=dict)
    annotations: dict[str, str] = field(default_factory=dict)
    resources: Json = field(default_factory=dict)
    node_selector: dict[str, str] = field(default_factory=dict)
    tolerations: tuple[Json, ...] = ()
    priority_class_name: str = ""
    service_account_name: str = ""
    image_pull_secrets: tuple[SecretName, ...] = ()
    security_context: Json = field(default_factory=dict)
    affinity: Json = field(default_factory=dict)
    topology_spread_constraints: tuple[Json, ...] = ()
    volumes: tuple[Json, ...] = ()
    init_containers: tuple[Json, ...] = ()
    #: The volume mounts and environment variables apply to every zetcd container.
    volume_mounts: tuple[Json, ...] = ()
    env: tuple[Json, ...] = ()


class Service(SpecPart, frozen=True):
    """Settings that apply to both the client Service and the headless Service."""

    ip_family_policy: Literal["SingleStack", "PreferDualStack", "RequireDualStack"]


class Spread(SpecPart, frozen=True):
    """The anti-affinity settings that spread members across hosts and zones."""

    hosts: Literal["Required", "Preferred", "Disabled"] = "Required"
    zones: Literal["Required", "Preferred", "Disabled"] = "Preferred"


class Backup(SpecPart, frozen=True):
    """The options passed to ``zetcd backup run``."""

    to: str
    claim: str = ""
    credentials: SecretName | None = None
    metadata_credentials: bool = False
    recipients: tuple[str, ...] = ()
    identity: SecretName | None = None
    every: str = "10s"
    window: str = "168h"
    base_every: str = "24h"
    prove_every: str = "24h"
    #: Resource requests and limits for the archiver container.
    resources: Json = field(default_factory=dict)

    @property
    def can_prove(self) -> bool:
        """Whether the members can read their own archive, as required for a trial restore."""
        return not self.recipients or self.identity is not None


class Source(SpecPart, frozen=True):
    """The source to restore from. Defaults to the cluster's own archive."""

    archive: str = ""
    cluster: str = ""
    credentials: SecretName | None = None
    identity: SecretName | None = None
    snapshot: str = ""
    #: The claim that contains the snapshot file or the archive directory.
    claim: str = ""
    volumes: str = ""
    survivor: str = ""


class Point(SpecPart, frozen=True):
    """The point in an archive to restore to. Defaults to the end of the archive."""

    time: str = ""
    revision: int = 0
    mark: str = ""


class Restore(SpecPart, frozen=True):
    """A restore request. A request with a given id runs only once."""

    id: str
    source: Source = field(default=Source(), name="from")
    at: Point = Point()
    #: The amount to add to the revision, or None to let the restore choose. With 0, history and leases stay too.
    bump_revision: int | None = None
    #: Whether a survivor may keep its leases renewable if its volume has no room to end them.
    accept_old_leases: bool = False


class Spec(SpecPart, frozen=True):
    """The desired state of a cluster."""

    version: str
    storage: Storage
    image: str = ""
    replicas: int = 3
    quota: str = ""
    config: str = ""
    tls: Tls = Tls()
    encryption: Encryption | None = None
    native: Native | None = None
    pod: PodSettings = field(default_factory=PodSettings)
    spread: Spread = Spread()
    replace_after: str = "15m"
    paused: bool = False
    hibernated: bool = False
    backup: Backup | None = None
    restore: Restore | None = None
    found_beside: tuple[str, ...] = ()
    service: Service | None = None
    auth: Auth | None = None


class Template(SpecPart, frozen=True):
    """The settings that define a member's pod.

    The template does not depend on the operator's version, so upgrading the operator does not restart any members.
    """

    version: str
    quota_bytes: int
    image: str = ""
    config: str = ""
    encryption: Encryption | None = None
    #: A digest of the contents of the Secret that ``encryption`` refers to.
    keys_digest: str = ""
    native: Native | None = None
    pod: PodSettings = field(default_factory=PodSettings)
    spread: Spread = Spread()
    backup: Backup | None = None
    client_auth: bool = True
    #: The login credentials for commands run in the pod, or None if the client certificate is sufficient or no password
    #: is configured.
    auth: Auth | None = None

    @property
    def digest(self) -> str:
        """A hash that identifies this template."""
        return digest_of(msgspec.json.encode(self, order="sorted"))


def template_of(spec: Spec, keys_digest: str = "") -> Template:
    """Return the settings in a spec that require a restart when they change."""
    quota = (
        bytes_of(spec.quota) if spec.quota else min(bytes_of(spec.storage.size) // 6, _QUOTA_MAX)
    )
    return Template(
        version=spec.version,
        quota_bytes=quota,
        image=spec.image,
        config=spec.config,
        encryption=spec.encryption,
        keys_digest=keys_digest if spec.encryption else "",
        native=spec.native,
        pod=spec.pod,
        spread=spec.spread,
        backup=spec.backup,
        client_auth=spec.tls.client_auth,
        auth=spec.auth if spec.tls.mode == "Disabled" or not spec.tls.client_auth else None,
    )


def digest_of(content: bytes) -> str:
    """Return a short hash that starts with a letter, so that YAML never parses it as a number."""
    return "z" + hashlib.sha256(content).hexdigest()[:9]


def bytes_of(quantity: str) -> int:
    """Convert a Kubernetes quantity such as ``48Gi`` to bytes. Return 0 if the format is not recognized."""
    # The API server rewrites a size that is not a whole number of bytes, such as 2.1Gi, in thousandths.
    scale = 1000 if quantity.endswith("m") else 1
    return (bytes_in(quantity.removesuffix("m")) or 0) // scale


def versions_among(marks: Iterable[str]) -> list[str]:
    """Return the annotation values that are valid versions, from the earliest release to the latest.

    An annotation can be invalid if it was edited manually.
    """
    return in_release_order(each for each in marks if re.match(r"\d{1,4}\.\d{1,4}\.", each))


def version_conflict(version: str, others: Iterable[str]) -> str:
    """Return the reason that the cluster cannot move from ``others`` to ``version``, or "" if it can."""
    for other in versions_among(others):
        text = f"version {version} cannot run alongside {other}"
        if skips_releases(other, version):
            return f"{text}; upgrade one minor version at a time, or change the version while spec.hibernated is true"
        if skips_releases(version, other):
            return f"{text}; downgrade one minor version at a time"
    return ""


def skips_releases(old: str, new: str) -> bool:
    """Return whether ``new`` is later than the release that follows ``old``, so that they cannot run together."""
    major, minor = release_of(old)
    return release_of(new) > (major, minor + 1) and release_of(new) != (major + 1, 0)


def problem_of_version(spec: Spec) -> str:
    """Return the reason that a new spec's version is refused, or "". An accepted spec keeps running."""
    if spec.hibernated or release_of(spec.version) >= release_of(OLDEST_VERSION):
        return ""
    return (
        f"version {spec.version} is too old; set spec.version to {OLDEST_VERSION} or later. To skip a release, "
        "first set spec.hibernated to true, and change the version once the pods have stopped"
    )


def release_of(version: str) -> tuple[int, int]:
    """Return the major and minor numbers of a version."""
    major, minor = version.split(".")[:2]
    return int(major), int(minor)
