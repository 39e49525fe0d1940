"""Stores the cluster's keys in the archive, encrypted so that the recovery file is required to read them.

The recovery file contains the archive's URL and private key, and never changes. Each key rotation adds a copy of the
cluster secret to the ``setup/`` folder in the archive. Only the public key is required to write these copies.
"""

from __future__ import annotations

import hashlib
import os
import re
import shlex
import time
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import pyrage  # type: ignore[import-untyped]
from msgspec.structs import replace

from zetcd.backup import catalog
from zetcd.backup.stores.age_keys import Identities, encryptor_for, identity_lines
from zetcd.backup.stores.object_store import ObjectStore
from zetcd.backup.stores.opening import destination_of, open_store
from zetcd.common.presence import exists, is_dir
from zetcd.config.installation import KEYS_FOLDER, MOVED_SUFFIX
from zetcd.errors import ArchiveMismatch, ExitCode, InvalidArgument
from zetcd.messages.request_text import printable
from zetcd.setup.host import FileMode, Host
from zetcd.setup.report import SetupError, print_line
from zetcd.setup.secret import FILE_BYTES_MAX, ArchiveAccess, ClusterSecret, parse_secret

FOLDER: Final = KEYS_FOLDER
_NAME: Final = re.compile(FOLDER + r"(\d+)-([0-9a-f]{16})-(\d+)-(\d)-([0-9a-f]{16})\.age")
#: The suffix that marks an archived secret as abandoned. An administrator appends it to the file name after losing the
#: only member that had a rotation's new keys.
ABANDONED: Final = ".abandoned"
_ENDPOINT: Final = ".endpoint"
_AGE_HEADER: Final = b"age-encryption.org/"
_ARCHIVE_LINE: Final = "# archive: "
_METADATA: Final = "ZETCD_METADATA_CREDENTIALS"
_PREFIXES: Final = {"s3": "AWS_", "gs": "GOOGLE_", "az": "AZURE_"}
_COMMON_VARIABLES: Final = (_METADATA, "ZETCD_BACKUP_CA_FILE", "HTTPS_PROXY", "NO_PROXY")


class ArchivedSecret(NamedTuple):
    """Identifies an archived copy of the cluster secret. Instances sort from oldest to newest."""

    restores: int
    cluster_id: int
    generation: int
    stage: int
    fingerprint: str

    @classmethod
    def of(cls, secret: ClusterSecret) -> ArchivedSecret:
        """Return the name under which ``secret`` is stored in the archive."""
        new = secret.newest
        return cls(secret.restores, secret.cluster_id, new.number, secret.stage, new.fingerprint)

    def __str__(self) -> str:
        return FOLDER + "{}-{:016x}-{}-{:d}-{}.age".format(*self)


def access_from_environment(url: str, recipient: str = "") -> ArchiveAccess:
    """Return the archive access settings, with credentials from this process's environment."""
    if not url or not url.isprintable():
        text = f"invalid --archive value {url!r}: expected a directory or a URL such as s3://bucket/prod"
        raise SetupError(text, ExitCode.USAGE)
    variables = variables_for(url)
    open_archive(ArchiveAccess(url, recipient, variables))
    return ArchiveAccess(destination_of(url), recipient, variables)


def variables_for(url: str) -> dict[str, str]:
    """Return the variables in this process's environment that configure the object store at ``url``."""
    prefix = _PREFIXES.get(url.partition("://")[0])
    return {
        name: value
        for name, value in sorted(os.environ.items())
        if prefix and name.isidentifier() and (name.startswith(prefix) or name in _COMMON_VARIABLES)
    }


def open_archive(access: ArchiveAccess) -> ObjectStore:
    """Open the archive the same way as the archiver does.

    The stored environment variables are used in place of the administrator's own.
    """
    for name in variables_for(access.url):
        del os.environ[name]
    os.environ.update(access.variables)
    may_ask = access.variables.get(_METADATA, "").lower() in ("1", "true", "yes", "on")
    return open_store(access.url, "the archive", may_ask_metadata=may_ask)


def list_archived_secrets(store: ObjectStore, cluster_id: int = 0) -> list[ArchivedSecret]:
    """List the archived secrets for the given cluster (by default, all clusters), from oldest to newest."""
    matches = filter(None, (_NAME.fullmatch(each.name) for each in store.list_objects(FOLDER)))
    found = (ArchivedSecret(int(m[1]), int(m[2], 16), int(m[3]), int(m[4]), m[5]) for m in matches)
    return sorted(each for each in found if cluster_id in (0, each.cluster_id))


def archive_secret(host: Host, secret: ClusterSecret) -> None:
    """Store the secret in the archive unless it is already there. The archive's credentials are omitted."""
    store, name = open_archive(secret.archive), ArchivedSecret.of(secret)
    if name not in list_archived_secrets(store) and host.announce_change(
        f"store encrypted keys in {secret.archive.url}"
    ):
        content = replace(secret, archive=replace(secret.archive, variables={})).text()
        store.put(str(name), [encryptor_for([secret.archive.recipient])(content.encode())])
    if directory := secret.archive.directory:
        # The archiver lists the folder to check that the keys are there. Some network file systems have no owners.
        with suppress(OSError):
            is_locked_out = not host.can_member_run("test", "-r", str(directory / FOLDER))
            host.chown_to_member(directory / FOLDER, from_anyone=is_locked_out)


def move(host: Host, old: ArchiveAccess, secret: ClusterSecret) -> None:
    """Store the cluster's keys in ``secret.archive``, and leave a note in the old archive if it is reachable."""
    if not host.announce_change(f"copy {FOLDER} from {old.url}"):
        return
    archive_secret(host, secret)
    files = {}
    try:
        source = open_archive(old)
        files = {e.name: source.read(e.name, FILE_BYTES_MAX) for e in source.list_objects(FOLDER)}
        if files:
            note = encryptor_for([old.recipient])(secret.archive.url.encode())
            source.put(f"{FOLDER}{time.time_ns():020d}{MOVED_SUFFIX}", [note])
    except (OSError, InvalidArgument) as error:
        print_line(
            f"Warning: cannot leave a note in the old archive, so do not restore from it: {error}"
        )
    store = open_archive(secret.archive)
    for each in store.list_objects(FOLDER):
        # The folder may be a copy of the old archive, or the old archive itself under another URL.
        if each.name.endswith(MOVED_SUFFIX):
            store.delete(each.name)
    for name, content in files.items():
        # Copy only encrypted files, because the member's user could have linked a name to one of root's files.
        if content.startswith(_AGE_HEADER) and not name.endswith(MOVED_SUFFIX):
            store.put(name, [content])


def require_mounted(access: ArchiveAccess) -> None:
    """Raise `SetupError` if an archive that has been used is empty, as a bare mount point is."""
    store = open_archive(access)
    if not (list_archived_secrets(store) or catalog.archives_in(store)):
        raise SetupError(
            f"the archive at {access.url} is empty. Mount its disk or, if the archive is lost, start a new one "
            "with: zetcd rotate archive --to URL",
            ExitCode.DATA_DIR,
        )


def has_moved(store: ObjectStore) -> bool:
    """Return whether a member has moved the cluster from this archive to another one."""
    return any(each.name.endswith(MOVED_SUFFIX) for each in store.list_objects(FOLDER))


def require_not_moved(store: ObjectStore, recovery_file: Path) -> None:
    """Raise `SetupError` if the cluster has moved to another archive, so that this one lacks its latest changes."""
    if notes := _decrypt_files(store, MOVED_SUFFIX, recovery_file):
        url = shlex.quote(printable(notes[max(notes)].decode(errors="replace")))
        raise SetupError(
            f"this archive has been moved to {url}; restore with --archive {url}. To restore the state from before "
            f"the move, first delete the files {FOLDER}*{MOVED_SUFFIX} in this archive",
            ExitCode.DATA_DIR,
        )


def read_archived_secret(
    store: ObjectStore, name: ArchivedSecret, recovery_file: Path
) -> ClusterSecret:
    """Read a secret from the archive.

    The result includes the disk keys from abandoned rotations, because they may be required to decrypt archived values.
    """
    try:
        content = Identities(recovery_file).unseal(store.read(str(name), FILE_BYTES_MAX))
    except ArchiveMismatch:
        text = f"cannot decrypt {name} with {recovery_file}: the archive is damaged or belongs to another cluster"
        raise SetupError(text, ExitCode.DATA_DIR) from None
    secret = parse_secret(content, str(name))
    keys = list(secret.disk_keys)
    for source, abandoned in _decrypt_files(store, ABANDONED, recovery_file).items():
        keys += parse_secret(abandoned, source).disk_keys
    return replace(secret, disk_keys=tuple(dict.fromkeys(keys)))


def record_endpoint(host: Host, secret: ClusterSecret, endpoint: str) -> None:
    """Record a joining member's client URL in the archive.

    A later restore uses the URL to check whether the member is still running.
    """
    if host.announce_change(f"record this member's address in {secret.archive.url}"):
        digest = hashlib.sha256(f"{secret.label} {endpoint}".encode()).hexdigest()[:16]
        content = encryptor_for([secret.archive.recipient])(endpoint.encode())
        open_archive(secret.archive).put(
            f"{FOLDER}{digest}-{secret.cluster_id:016x}{_ENDPOINT}", [content]
        )


def known_endpoints(store: ObjectStore, secret: ClusterSecret, recovery_file: Path) -> list[str]:
    """Return the client URLs of an archived cluster's current and former members."""
    joined = _decrypt_files(store, f"{secret.cluster_id:016x}{_ENDPOINT}", recovery_file)
    return [*secret.endpoints, *(each.decode() for each in joined.values())]


def _decrypt_files(store: ObjectStore, suffix: str, recovery_file: Path) -> dict[str, bytes]:
    """Return the decrypted contents of all files with the given suffix, keyed by file name.

    Damaged files are skipped so that they do not block a restore.
    """
    unseal, found = Identities(recovery_file).unseal, {}
    for each in store.list_objects(FOLDER):
        if each.name.endswith(suffix):
            with suppress(ArchiveMismatch):
                found[each.name] = unseal(store.read(each.name, FILE_BYTES_MAX))
    return found


def archive_named_in(recovery_file: Path) -> str:
    """Return the archive's URL from a recovery file."""
    lines = identity_lines(recovery_file)
    # A line that is exactly as zetcd wrote it takes precedence over an indented one.
    for line in sorted(lines, key=lambda each: not each.startswith(_ARCHIVE_LINE)):
        if found := re.fullmatch(r"\s*#\sarchive:\s+(\S.*)", line):
            Identities(recovery_file)  # This refuses the rest of a URL that was wrapped.
            return _without_padding(found[1], [each for each in lines if each != line])
    raise SetupError(
        f"{recovery_file} is not a recovery file created by zetcd init: it lacks the line '{_ARCHIVE_LINE}URL'",
        ExitCode.CONFIG,
    )


def _without_padding(url: str, other_lines: list[str]) -> str:
    """Remove trailing white space, unless it appears to be part of the archive's name."""
    trimmed = url.rstrip()
    if url == trimmed or not url.isprintable():
        return trimmed
    if url.startswith("/"):
        return url if is_dir(Path(url)) else trimmed
    return trimmed if any(each != each.rstrip() for each in other_lines) else url


def make_recovery_file(host: Host, path: Path, url: str) -> str:
    """Create a recovery file, or reuse the one left by an interrupted run, and return its public key."""
    if exists(path):
        if archive_named_in(path) != url:
            text = f"{path} is the recovery file for a different archive; move it to a safe place first"
            raise SetupError(text, ExitCode.CONFIG)
        return Identities(path).recipients[0]
    key = pyrage.x25519.Identity.generate()
    head = "# Store this file outside the cluster. To restore, run: zetcd init --restore THIS-FILE"
    host.write(path, f"{head}\n{_ARCHIVE_LINE}{url}\n{key}\n", FileMode.ADMINISTRATOR)
    return str(key.to_public())
