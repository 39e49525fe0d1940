"""Ensures that the archiver of a cluster made by ``zetcd init`` writes what the recovery file can restore."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from zetcd.backup.continuity import MemberNotReady
from zetcd.backup.stores.directory import DirectoryStore, is_directory
from zetcd.backup.stores.object_store import ObjectStore
from zetcd.config.installation import KEYS_FOLDER, MOVED_SUFFIX, ArchiveTarget


class MountedArchive(DirectoryStore):
    """A directory that is used only while it contains ``setup/``, so that a bare mount point is never written to."""

    def _require_disk(self, name: str) -> None:
        if not is_directory(self._root / KEYS_FOLDER):
            raise MemberNotReady(
                f"the archive's setup folder is not in {self._root}: waiting for its disk to be mounted"
            )

    def check(self, name: str) -> None:
        self._require_disk(name)
        super().check(name)


def mounted_archive(url: str, target: ArchiveTarget | None) -> ObjectStore | None:
    """Return a `MountedArchive` if ``url`` is the cluster's own archive and is a directory."""
    is_own = target is not None and url == target.url and url.startswith("/")
    return MountedArchive(Path(url)) if is_own else None


def why_unrestorable(
    store: ObjectStore,
    used: tuple[str, tuple[str, ...]],
    target: ArchiveTarget | None,
    cluster_id: int,
) -> str:
    """Return why the recovery file cannot restore from ``store``, or "" if no reason is known.

    ``used`` contains the archiver's URL and public keys. The result is public, so it names neither.
    """
    url, recipients = used
    if target is not None and target.recipient not in recipients:
        return "it is not encrypted for this cluster's recovery file"
    try:
        names = [each.name for each in store.list_objects(KEYS_FOLDER)]
    except PermissionError:
        # If only root can list the folder, it exists, and nothing more is known.
        if _is_root_squashed(url):
            return (
                "its setup folder belongs to neither root nor the archiver's user. On NFS, first export it with "
                "no_root_squash"
            )
    else:
        if not any(f"-{cluster_id:016x}-" in each for each in names):
            return "its setup folder does not contain this cluster's keys"
        if any(each.endswith(MOVED_SUFFIX) for each in names):
            return "another member has moved the archive"
    if target is not None and url != target.url:
        return "it is not in the place that zetcd init or zetcd rotate archive recorded"
    return ""


def _is_root_squashed(url: str) -> bool:
    """Return whether the setup folder, which root has created, was given to a third user."""
    with suppress(OSError):
        return url.startswith("/") and Path(url, KEYS_FOLDER).stat().st_uid not in (0, os.geteuid())
    return False
