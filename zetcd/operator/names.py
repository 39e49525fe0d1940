"""Defines the object names, labels, paths and URLs used for a cluster."""

from __future__ import annotations

from ipaddress import ip_address
from typing import Final, NamedTuple

from zetcd.operator.spec import Tls, TlsSecrets

GROUP: Final = "zetcd.dev"
API_VERSION: Final = f"{GROUP}/v1alpha1"
CLUSTER_LABEL: Final = f"{GROUP}/cluster"
#: The label that indicates a pod's role: ``voter``, ``member`` (not known to be a voter) or ``job``.
ROLE_LABEL: Final = f"{GROUP}/role"
MANAGED_BY: Final = {"app.kubernetes.io/managed-by": "zetcd-operator"}

CLIENT_PORT: Final = 2379
PEER_PORT: Final = 2380
METRICS_PORT: Final = 2381
NATIVE_PORT: Final = 2382
#: The client port of a closed member, on loopback. No client, sidecar or forwarded port expects a member there.
CLOSED_PORT: Final = 2383

VOLUME_PATH: Final = "/var/lib/zetcd"
DATA_PATH: Final = f"{VOLUME_PATH}/data"
CONFIG_PATH: Final = "/etc/zetcd/config/member.toml"
TLS_PATH: Final = "/etc/zetcd/tls"
DISK_KEYS_PATH: Final = "/etc/zetcd/encryption/keys"
NATIVE_PATH: Final = "/etc/zetcd/native"
BACKUP_PATH: Final = "/backup"
#: The file names in the ``spec.native`` Secret. The first file contains the members' secret key, and the second
#: contains the clients' public keys.
NATIVE_FILES: Final = ("members.key", "clients.pub")
#: The data keys in a TLS Secret.
TLS_FILES: Final = ("ca.crt", "tls.crt", "tls.key")


def key_of(field: str) -> str:
    """Return the label or annotation key under which a field is stored."""
    return f"{GROUP}/{field.replace('_', '-')}"


def path_in_pod(place: str, claim: str) -> str:
    """Translate a path within ``claim`` to its mounted location in the pod. URLs are returned unchanged."""
    return f"{BACKUP_PATH}/{place}" if claim else place


def number_of(member: str) -> int:
    """Return the numeric suffix of a member's name, or -1 if it has none."""
    digits = member.rpartition("-")[2]
    return int(digits) if digits.isascii() and digits.isdigit() else -1


def _normalize_host(host: str) -> str:
    """Normalize a host to the form used in certificates, since an IPv6 address can be written in several ways.

    >>> _normalize_host("fd00:0:0::07"), _normalize_host("example.org")
    ('fd00::7', 'example.org')
    """
    try:
        return str(ip_address(host))
    except ValueError:
        return host


class Names(NamedTuple):
    """Derives all object names and URLs from the resource's name."""

    cluster: str
    namespace: str
    has_tls: bool = True
    #: The user-provided Secrets, or None if the operator issues the certificates or TLS is disabled.
    provided: TlsSecrets | None = None

    @classmethod
    def of(cls, cluster: str, namespace: str, tls: Tls) -> Names:
        """Return the names for a resource with the given ``spec.tls`` settings."""
        return cls(cluster, namespace, tls.mode != "Disabled", tls.secrets)

    @property
    def headless(self) -> str:
        """The name of the headless Service that provides a DNS name for each member."""
        return f"{self.cluster}-members"

    @property
    def authority_secret(self) -> str:
        """The name of the Secret that contains the CA keys."""
        return f"{self.cluster}-ca"

    @property
    def member_secret(self) -> str:
        """The name of the certificate Secret that is mounted in member pods."""
        return f"{self.cluster}-members"

    @property
    def client_secret(self) -> str:
        """The name of the Secret that contains the root user's client certificate."""
        return self.provided.client if self.provided else f"{self.cluster}-client"

    @property
    def job(self) -> str:
        """The name of the restore pod."""
        return f"{self.cluster}-restore"

    @property
    def check(self) -> str:
        """The name of the pod that lists the archive's contents before a cluster is bootstrapped."""
        return f"{self.cluster}-archive"

    @property
    def scheme(self) -> str:
        """The scheme used in client and peer URLs."""
        return "https" if self.has_tls else "http"

    @property
    def endpoint(self) -> str:
        """The URL of the client Service."""
        return f"{self.scheme}://{self.cluster}.{self.namespace}.svc:{CLIENT_PORT}"

    def host(self, member: str) -> str:
        """Return a member's DNS name, without the Kubernetes cluster domain suffix."""
        return f"{member}.{self.headless}.{self.namespace}.svc"

    def peer_url(self, member: str) -> str:
        """Return the URL that peers use to connect to a member."""
        return f"{self.scheme}://{self.host(member)}:{PEER_PORT}"

    def client_url(self, member: str) -> str:
        """Return the URL that clients use to connect to a member."""
        return f"{self.scheme}://{self.host(member)}:{CLIENT_PORT}"

    def server_names(self, extra: tuple[str, ...]) -> tuple[str, ...]:
        """Return the host names to include in the members' server certificate."""
        service = f"{self.cluster}.{self.namespace}"
        hosts = (f"{service}.svc", self.host("*"))
        own = (self.cluster, service, *hosts, *(f"{each}.cluster.local" for each in hosts))
        return tuple(sorted({*own, "localhost", "127.0.0.1", "::1", *map(_normalize_host, extra)}))

    def kubectl(self, arguments: str) -> str:
        """Return a kubectl command line that targets this cluster's namespace."""
        return f"kubectl -n {self.namespace} {arguments}"
