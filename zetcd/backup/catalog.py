"""Lists the folders of an archive, and opens the one that a command asks for.

``--cluster`` narrows the candidates to one folder or to those of one cluster id, and a running cluster narrows them to
its own. `zetcd.core.archive.choice` decides among the rest.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Final, NamedTuple

from zetcd.backup.choice import read_folder
from zetcd.backup.listing import list_ranges, ranges_text
from zetcd.backup.repository import ArchiveKeys, StoredArchive
from zetcd.backup.stores.object_store import ObjectStore
from zetcd.client import Client
from zetcd.common.scalars import Revision
from zetcd.core.archive.choice import (
    Decision,
    Folder,
    FolderFacts,
    FolderReport,
    Reason,
    default_folder,
)
from zetcd.core.archive.object_names import exact_name_of, parse_folder
from zetcd.core.archive.times import time_text
from zetcd.errors import NotArchived, ZetcdError

_OBSTACLES: Final = {
    Reason.EMPTY: "none has anything to restore yet",
    Reason.UNCHOSEN: "none of them has been chosen",
    Reason.OVERTAKEN: "another one has been in use since {chosen} was chosen",
}


class NamedFolder(NamedTuple):
    """An archive paired with the ``--cluster`` value that selects it."""

    name: str
    archive: StoredArchive


def archives_in(store: ObjectStore, keys: ArchiveKeys | None = None) -> list[NamedFolder]:
    """Return all archives, sorted by cluster id and then from the oldest history to the newest."""
    clusters: dict[int, list[StoredArchive]] = {}
    for cluster_id, history in filter(None, map(parse_folder, store.folders())):
        archive = StoredArchive(store, cluster_id, keys, history)
        clusters.setdefault(cluster_id, []).append(archive)
    return [each for archives in clusters.values() for each in _histories(archives)]


def exact_name(archive: StoredArchive) -> str:
    """Return a name that uniquely identifies this archive, even if newer histories are added later."""
    return exact_name_of(archive.name)


def _histories(archives: list[StoredArchive]) -> list[NamedFolder]:
    if len(archives) == 1:
        return [NamedFolder(archives[0].name, archives[0])]
    return [
        NamedFolder(exact_name(each), each) for each in sorted(archives, key=StoredArchive.ranked)
    ]


def matching(there: Sequence[NamedFolder], cluster: str) -> list[NamedFolder]:
    """Return the folder whose full name is ``cluster``, or all folders of that cluster id, or all if it is empty."""
    wanted = cluster.lower().lstrip("0")
    return [
        each
        for each in there
        if not cluster
        or wanted in (exact_name(each.archive).lstrip("0"), f"{each.archive.cluster_id:x}")
    ]


def select_archives(there: list[NamedFolder], url: str, cluster: str) -> list[NamedFolder]:
    """Like `matching`, but raise `NotArchived` if nothing matches."""
    if not there:
        raise NotArchived(f"no archive found at {url}: use zetcd backup run to create one")
    if not (found := matching(there, cluster)):
        raise NotArchived(
            f"{url} contains no folder for cluster {cluster}. Select one of these:{_overview(there)}"
        )
    return found


def decide(found: Sequence[NamedFolder]) -> Decision:
    """Return the default among the given folders."""
    return default_folder(read_folder(each.archive) for each in found)


def open_default(
    found: Sequence[NamedFolder], url: str, note: Callable[[str], None], command: str = ""
) -> StoredArchive:
    """Return the default among the given folders, and tell ``note`` if there were others.

    Raises:
        NotArchived: there is no default. The message repeats ``command`` for each folder.
    """
    archive = found[0].archive
    if len(found) > 1:
        reason, default, chosen = decide(found)
        if not default:
            raise NotArchived(
                f"{url} has several folders, and {_OBSTACLES[reason].format(chosen=chosen)}. A restore, a drill, an "
                "old disk image and a start without data each begin a folder, so the latest may be the wrong one. "
                f"Select one with --cluster:{_overview(found, command)}"
            )
        why = "was chosen" if reason is Reason.CHOSEN else "is the only one with data"
        note(f"using the folder {default}, which {why}; --cluster selects another")
        archive = matching(found, default)[0].archive
    archive.note = note
    return archive


@contextmanager
def naming_other_folders(archive: StoredArchive) -> Iterator[None]:
    """If a point is not in ``archive``, add the folders that might contain it to the `NotArchived` error."""
    try:
        yield
    except NotArchived as error:
        others = []
        with suppress(OSError, ZetcdError):
            there = archives_in(archive.store)
            others = [exact_name(e.archive) for e in there if e.archive.name != archive.name]
        if not others:
            raise
        raise NotArchived(
            f"{error.detail}\nOnly the folder {exact_name(archive)} was searched. Select another with --cluster: "
            f"{', '.join(others)}"
        ) from None


def report_of(there: Sequence[NamedFolder], cluster: str) -> FolderReport:
    """Describe every folder that has data, and the default among those that ``cluster`` selects."""
    folders = {each: read_folder(each.archive) for each in there}
    reason, default, chosen = default_folder(folders[each] for each in matching(there, cluster))
    filled = sorted(
        (e for e in there if folders[e].last_entry), key=lambda e: folders[e].changed_ms
    )
    facts = tuple(_facts_of(each.archive, folders[each]) for each in filled)
    return FolderReport(default=default, reason=reason, chosen=chosen, omitted=0, folders=facts)


def _facts_of(archive: StoredArchive, folder: Folder) -> FolderFacts:
    listing = list_ranges(archive)
    ends = (each for each in listing.restorable if each.last_entry == folder.last_entry)
    return FolderFacts(
        name=folder.name,
        cluster_id=listing.cluster_id,
        history_id=listing.history_id,
        last_entry=folder.last_entry,
        last_revision=next((each.last_revision for each in ends), 0),
        began_time=listing.began_time,
        last_time=time_text(folder.changed_ms + 999) if folder.changed_ms else "",
    )


def highest_revision(
    found: list[NamedFolder], note: Callable[[str], None] | None = None
) -> Revision:
    """Return the highest known revision in the given archives. One that cannot be read does not block a recovery.

    Call ``note`` for each archive whose last revision is unknown.
    """
    highest = 0
    for name, archive in found:
        is_known = False
        with suppress(ZetcdError, PermissionError):
            ranges = list_ranges(archive).restorable
            is_known = not ranges or ranges[-1].last_revision > 0
            highest = max([highest, *(max(e.first_revision, e.last_revision) for e in ranges)])
        if note is not None and not is_known:
            note(
                f"the last revision of cluster {name} is unknown. Unless --bump-revision is greater than that "
                "revision, revisions may go backward after the restore"
            )
    return highest


def archive_of(
    client: Client, store: ObjectStore, url: str, keys: ArchiveKeys | None
) -> StoredArchive:
    """Return the running cluster's folder.

    Raises:
        NotArchived: the cluster has no folder, or it is unknown which of several is its own.
    """
    verdict = client.health()
    client.status()
    found = select_archives(archives_in(store, keys), url, f"{client.cluster_id:x}")
    histories = {each: each.archive.ranked().history for each in found}
    own = [each for each in found if verdict.history in ("", histories[each])]
    own = own or [each for each in found if not histories[each]]
    if not own:
        raise NotArchived(
            f"{url} has no folder for the running cluster, only for others with its id: check that its archiver "
            f"(zetcd backup run) is running, or select another folder with --cluster:{_overview(found)}"
        )
    # Copies of a disk share their history id, so only the cluster's archivers can tell these folders apart.
    own = matching(own, verdict.archive_folder) or own
    if len(own) > 1:
        raise NotArchived(
            f"{url} has several folders that may be the running cluster's, and the cluster does not report which "
            f"one it uses. Select one with --cluster:{_overview(own)}"
        )
    return own[0].archive


def _overview(found: Sequence[NamedFolder], command: str = "") -> str:
    """Return what each folder holds and how to select it, beginning with the least recently changed."""
    rows = [(list_ranges(each.archive), exact_name(each.archive)) for each in found]
    rows.sort(key=lambda row: max((each.last_time for each in row[0].restorable), default=""))
    start = f"{command} --cluster".lstrip()
    return "".join(f"\n  {start} {name}  # {ranges_text(listing)}" for listing, name in rows)
