"""Defines the keys shared by all machines in a cluster, and the ``join.secret`` file that stores them."""

from __future__ import annotations

import base64
import hashlib
import secrets
from enum import IntEnum
from pathlib import Path
from typing import Annotated, Final, Literal

import msgspec

from zetcd.common.keys import authority
from zetcd.common.keys.curve import KeyPair
from zetcd.common.presence import exists
from zetcd.common.saved_text import plain_text
from zetcd.config import load_config
from zetcd.errors import ExitCode
from zetcd.setup.host import FileMode, Host
from zetcd.setup.report import SetupError, print_line

DAY_SECONDS: Final = 86_400
#: CA certificates are long-lived so that expiry does not force a replacement. Replacing a CA requires distributing the
#: new certificate to applications.
_AUTHORITY_SECONDS: Final = 30 * 365 * DAY_SECONDS
FILE_BYTES_MAX: Final = 1024 * 1024


class _Confidential(msgspec.Struct, frozen=True):
    def __repr__(self) -> str:
        return f"{type(self).__name__}(hidden)"


class Authority(_Confidential, frozen=True):
    """A certificate authority's PEM-encoded certificate and private key."""

    certificate: str
    key: str

    def __post_init__(self) -> None:
        self.pair()

    def pair(self) -> authority.CertificatePair:
        """Load the CA's certificate and private key for signing."""
        return authority.load_pair(self.certificate.encode(), self.key.encode())


class Generation(_Confidential, frozen=True):
    """A set of keys that are rotated together."""

    number: int
    #: The CA for connections between members.
    members: Authority
    #: The CA for the client port. It signs client certificates and the members' server certificates.
    clients: Authority
    #: The key pair that members use for the native protocol. Each key is stored exactly as it appears in its key file.
    native_secret: str
    native_public: str
    #: The signing key for auth tokens. It replaces the default key, because the default key is kept in the store and
    #: cannot be rotated.
    token_key: str

    @property
    def fingerprint(self) -> str:
        """A non-secret fingerprint that identifies this generation."""
        return hashlib.sha256(self.members.certificate.encode()).hexdigest()[:16]


class Stage(IntEnum):
    """The stage that a machine has reached in switching to the newest generation of keys."""

    #: The machine trusts both the old and the new keys, but still authenticates with the old ones.
    BEGIN = 1
    #: The machine trusts both the old and the new keys, and authenticates with the new ones.
    SWITCH = 2
    #: The machine trusts and uses only the new keys.
    FINISH = 3


class ArchiveAccess(_Confidential, frozen=True):
    """The archive's location and the settings that allow a member to write to the archive."""

    url: str
    #: The public key that matches the private key in the recovery file.
    recipient: str
    #: The environment variables for accessing the object store, including credentials.
    variables: dict[str, str] = {}

    @property
    def directory(self) -> Path | None:
        """The archive's directory, or None if the archive is in a remote object store."""
        return Path(self.url) if self.url.startswith("/") else None


class ClusterSecret(_Confidential, frozen=True, kw_only=True):
    """All of the keys and settings that a machine needs to join the cluster."""

    format: Literal[1] = 1
    #: The prefix used in CA names. It is preserved across key rotations and restores.
    label: str
    #: The cluster id, or 0 until the first member's data has been fully initialized.
    cluster_id: int = 0
    #: The number of times the cluster has been restored.
    restores: int = 0
    #: The client URLs of the known members, with this machine's URL first. The list may be incomplete.
    endpoints: tuple[str, ...] = ()
    archive: ArchiveAccess
    #: The trusted key generations, newest first.
    generations: Annotated[tuple[Generation, ...], msgspec.Meta(min_length=1, max_length=2)]
    stage: Stage = Stage.FINISH
    #: All disk keys that the cluster has ever used, newest first. Old keys are retained so that old backups can be
    #: decrypted.
    disk_keys: Annotated[tuple[str, ...], msgspec.Meta(min_length=1)]
    #: Set if the newest CAs are known to have certified only new keys. Releases up to 0.8.0 certified the old keys
    #: again. They drop this field whenever they save the secret.
    has_new_keys: bool | msgspec.UnsetType = msgspec.UNSET

    @property
    def newest(self) -> Generation:
        """The newest key generation, which is the only one left once a rotation finishes."""
        return self.generations[0]

    @property
    def active_generation(self) -> Generation:
        """The key generation that this machine currently authenticates with."""
        return self.generations[-1] if self.stage is Stage.BEGIN else self.newest

    def text(self) -> str:
        """Serialize the secret in the ``join.secret`` file format."""
        return msgspec.json.format(msgspec.json.encode(self)).decode() + "\n"

    def save(self, host: Host) -> None:
        """Write the secret to this machine's ``join.secret``."""
        host.write(host.secret_file, self.text(), FileMode.ADMINISTRATOR)


def new_secret(archive: ArchiveAccess, now: float) -> ClusterSecret:
    """Generate a secret with random keys for a new cluster."""
    label = f"zetcd {secrets.token_hex(4)}"
    first = _new_generation(label, 1, now)
    return ClusterSecret(
        label=label, archive=archive, generations=(first,), disk_keys=(_new_disk_key(),)
    )


def next_stage_secret(secret: ClusterSecret, now: float) -> ClusterSecret:
    """Return the secret for the next rotation stage, starting a new rotation if none is in progress."""
    replace = msgspec.structs.replace
    if secret.stage is Stage.BEGIN:
        return replace(secret, stage=Stage.SWITCH)
    if secret.stage is Stage.SWITCH:
        return replace(secret, stage=Stage.FINISH, generations=(secret.newest,))
    both = (_new_generation(secret.label, secret.newest.number + 1, now), secret.newest)
    disk_keys = (_new_disk_key(), *secret.disk_keys)
    return replace(
        secret, stage=Stage.BEGIN, generations=both, disk_keys=disk_keys, has_new_keys=True
    )


def _new_generation(label: str, number: int, now: float) -> Generation:
    def made(purpose: str) -> Authority:
        name = f"{label} {purpose} {number}"
        certificate, key = authority.new_authority(name, now, now + _AUTHORITY_SECONDS)
        return Authority(
            authority.certificate_pem(certificate).decode(), authority.key_pem(key).decode()
        )

    native, token_key = KeyPair.new("members"), authority.key_pem(authority.new_key()).decode()
    lines = native.secret_line(), native.public_line()
    return Generation(number, made("members"), made("clients"), *lines, token_key)


def _new_disk_key() -> str:
    return base64.b64encode(secrets.token_bytes(32)).decode()


def parse_secret(content: bytes, source: str) -> ClusterSecret:
    """Parse a cluster secret. Error messages never include any part of ``content``."""
    try:
        lines = plain_text(content, source).split("\n")
        return msgspec.json.decode("\n".join(map(str.strip, lines)), type=ClusterSecret)
    except msgspec.DecodeError, ValueError, RecursionError:
        raise SetupError(
            f"{source} is damaged, was written by a newer version, or is not a join secret; copy join.secret "
            "from an existing member",
            ExitCode.CONFIG,
        ) from None


def read_secret(path: Path) -> ClusterSecret:
    """Read a cluster secret from a file."""
    with path.open("rb") as file:
        return parse_secret(file.read(FILE_BYTES_MAX), str(path))


def own_secret(host: Host) -> ClusterSecret:
    """Load this machine's secret, which must exist, and warn if the recovery file is still on the machine.

    The member's own address is taken from ``config.toml``, because the administrator may have changed it there.
    """
    if exists(host.recovery_file):
        print_line(
            f"Warning: {host.recovery_file} can be used to decrypt the archive. Move it to a location outside "
            "the cluster."
        )
    if exists(host.secret_file) and (secret := read_secret(host.secret_file)).cluster_id:
        own = load_config(host.config_file).advertise_client_urls[:1]
        return msgspec.structs.replace(
            secret, endpoints=tuple(dict.fromkeys(own + secret.endpoints))
        )
    text = f"{host.directory} is not fully set up: neither zetcd init nor zetcd join has completed"
    raise SetupError(text, ExitCode.CONFIG)
