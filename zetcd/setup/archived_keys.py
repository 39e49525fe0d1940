"""Gives the backup commands the disk keys that the recovery file unlocks in the archive's ``setup/`` folder."""

from __future__ import annotations

from pathlib import Path

from zetcd.backup.stores.object_store import ObjectStore
from zetcd.errors import CorruptArchive, NotArchived
from zetcd.runtime.files.memory_file import create_memory_file
from zetcd.setup import recovery
from zetcd.setup.report import SetupError


def recovery_url(identity: Path) -> str:
    """Return the archive URL in an identity file, or an empty string if the file is not a recovery file."""
    try:
        return recovery.archive_named_in(identity)
    except SetupError:
        return ""


def disk_key_file(store: ObjectStore, cluster_id: int, recovery_file: Path) -> str:
    """Return the path of a file that holds the disk keys that ``zetcd init --restore`` would use.

    The file exists only in this process's memory.

    Raises:
        NotArchived: the archive does not contain the cluster's keys.
        CorruptArchive: the recovery file cannot decrypt the keys.
    """
    deposits = recovery.list_archived_secrets(store, cluster_id)
    if not deposits:
        raise NotArchived(
            f"the archive's {recovery.FOLDER} folder does not contain the keys of cluster {cluster_id:016x}, so "
            f"{recovery_file} cannot restore it. To store the keys, run this on a member: zetcd rotate archive"
        )
    try:
        secret = recovery.read_archived_secret(store, deposits[-1], recovery_file)
    except SetupError as error:
        raise CorruptArchive(str(error)) from None
    descriptor = create_memory_file("".join(f"{each}\n" for each in secret.disk_keys).encode())
    return f"/proc/self/fd/{descriptor}"
