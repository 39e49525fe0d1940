"""Lists the archives in an object store and resolves ``--cluster`` to one of them.

The cluster id is derived from the URLs and the cluster token, so a restored cluster can have the same id as an earlier
one. Each history has its own folder, as does each cluster started from cloned disks. A bare cluster id selects the
current folder (see `zetcd.core.archive.lines`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import NamedTuple

from zetcd.backup.lines import LastChange, has_forked, last_change
from zetcd.backup.listing import list_ranges, ranges_text
from zetcd.backup.repository import ArchiveKeys, StoredArchive
from zetcd.backup.stores.object_store import ObjectStore
from zetcd.client import Client
from zetcd.common.scalars import Revision
from zetcd.core.archive.lines import is_disputed
from zetcd.core.archive.object_names import exact_name_of, parse_folder
from zetcd.errors import NotArchived, ZetcdError


class NamedArchive(NamedTuple):
    """An archive paired with the ``--cluster`` value that selects it."""

    name: str
    archive: StoredArchive


def archives_in(store: ObjectStore, keys: ArchiveKeys | None = None) -> list[NamedArchive]:
    """Return all archives, sorted by cluster id and then from the oldest history to the newest."""
    clusters: dict[int, list[StoredArchive]] = {}
    for cluster_id, history in filter(None, map(parse_folder, store.folders())):
        archive = StoredArchive(store, cluster_id, keys, history)
        clusters.setdefault(cluster_id, []).append(archive)
    return [each for archives in clusters.values() for each in _histories(archives)]


def exact_name(archive: StoredArchive) -> str:
    """Return a name that uniquely identifies this archive, even if newer histories are added later."""
    return exact_name_of(archive.name)


def _histories(archives: list[StoredArchive]) -> list[NamedArchive]:
    if len(archives) == 1:
        return [NamedArchive(archives[0].name, archives[0])]
    return [
        NamedArchive(exact_name(each), each) for each in sorted(archives, key=StoredArchive.lineage)
    ]


def select_archives(there: list[NamedArchive], url: str, cluster: str) -> list[NamedArchive]:
    """Return the archives that match ``cluster``.

    ``cluster`` is either the name of a single history, or a cluster id, which matches all of that cluster's histories.
    An empty string matches every archive.

    Raises:
        NotArchived: no archive matches.
    """
    if not there:
        raise NotArchived(f"no archive found at {url}: use zetcd backup run to create one")
    wanted = cluster.lower().lstrip("0")
    found = [
        each
        for each in there
        if not cluster
        or wanted in (exact_name(each.archive).lstrip("0"), f"{each.archive.cluster_id:x}")
    ]
    if not found:
        raise NotArchived(
            f"{url} contains no archive for cluster {cluster}. Available archives:{_overview(there)}"
        )
    return found


def newest_history(
    found: list[NamedArchive], url: str, note: Callable[[str], None]
) -> StoredArchive:
    """Return a cluster's newest archive.

    ``note`` is called with informational messages about the selected archive and any older ones.

    Raises:
        NotArchived: there are multiple clusters, or the choice of history is ambiguous.
    """
    *older, newest = found
    if any(each.archive.cluster_id != newest.archive.cluster_id for each in older):
        raise NotArchived(
            f"{url} contains archives for multiple clusters: select one with --cluster{_overview(found)}"
        )
    if older:
        _check_undisputed(found, url)
        *ends, end = last_changes(found).values()
        line = newest.archive.lineage()
        since_ms = max(end.wall_ms, line.rank if line.is_chosen else 0)
        if end.exists and any(each.may_follow(since_ms) for each in ends):
            raise NotArchived(
                f"{url} contains multiple histories for this cluster, and the newest history may not be the most "
                f"recently updated: select one with --cluster{_overview(found)}"
            )
        which = "chosen" if line.is_chosen else "newest"
        note(
            f"using the {which} history, {newest.name}; use --cluster to select another:{_overview(found)}"
        )
    newest.archive.note = note
    return newest.archive


def last_changes(there: Sequence[NamedArchive]) -> dict[StoredArchive, LastChange]:
    """Return each folder's last change. A change is no longer uncertain if another folder was chosen later."""
    lines = {each.archive: each.archive.lineage() for each in there}
    changes = {}
    for folder in lines:
        change = last_change(folder)
        choices = (
            line.rank for each, line in lines.items() if line.is_chosen and each is not folder
        )
        is_settled = any(rank >= change.wall_ms for rank in choices)
        changes[folder] = change._replace(is_uncertain=False) if is_settled else change
    return changes


def standing_choice(there: Sequence[NamedArchive]) -> StoredArchive | None:
    """Return the folder of ``zetcd backup choose``, unless another has been chosen or has changed since."""
    lines = {each.archive: each.archive.lineage() for each in there}
    chosen = max(lines, key=lines.__getitem__, default=None)
    if chosen is None or not lines[chosen].is_chosen:
        return None
    ends = (last_change(each).wall_ms for each in lines if each is not chosen)
    is_overtaken = any(each > lines[chosen].rank for each in ends)
    return None if is_overtaken else chosen


def _check_undisputed(found: list[NamedArchive], url: str) -> None:
    if is_disputed(found[0].archive.lineages()):
        raise NotArchived(
            f"{url} has been used by two clones of the cluster at the same time: select one with --cluster, or "
            f"resolve the conflict with zetcd backup choose{_overview(found)}"
        )


def reject_empty_start(found: list[NamedArchive], url: str) -> None:
    """Do not default to a history that may have been started by accident, for example after all disks were lost.

    Raises:
        NotArchived: there are multiple histories, and the newest one started from an empty store.
    """
    *older, newest = found
    record = newest.archive.records.history()
    if (
        older
        and record is not None
        and record.began_empty
        and not newest.archive.lineage().is_chosen
    ):
        raise NotArchived(
            f"{url} contains multiple histories for this cluster, and the newest one started from an empty "
            f"store: select one with --cluster{_overview(found)}"
        )


def reject_unchosen_fork(found: list[NamedArchive], url: str) -> None:
    """Do not default to a history that old copies of the disks have started, because it lacks archived entries.

    Raises:
        NotArchived: there are multiple histories, and the newest one is a fork that nobody has chosen.
    """
    line = found[-1].archive.lineage()
    if len(found) > 1 and line.fork_index and not line.is_chosen:
        raise NotArchived(
            f"the newest history in {url}, {found[-1].name}, was started from another copy of the cluster's disks, "
            "such as old images, and lacks the writes made after that copy was taken. Histories cannot be merged, "
            f"so run the command again with one of these options:{_overview(found, '--cluster ')}"
        )


def highest_revision(
    found: list[NamedArchive], note: Callable[[str], None] | None = None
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
    """Return the archive for the running cluster's current history.

    Raises:
        NotArchived: the cluster's current history has not been archived.
    """
    history = client.health().history
    client.status()
    found = select_archives(archives_in(store, keys), url, f"{client.cluster_id:x}")
    if not history and len(found) > 1:
        raise NotArchived(
            f"{url} contains multiple histories for this cluster, and the cluster does not report which one it "
            f"is using: select one with --cluster{_overview(found)}"
        )
    if has_forked(found[0].archive.lineages(), history):
        _check_undisputed(found, url)
    for _, archive in reversed(found):
        record = archive.records.history()
        if not history or record is None or record.history_id == history:
            return archive
    raise NotArchived(
        f"the running cluster was restored, but {url} only contains histories from before that restore: check "
        "that the archiver (zetcd backup run) is running for the restored cluster. Available "
        f"archives:{_overview(found)}"
    )


def _overview(found: list[NamedArchive], prefix: str = "") -> str:
    """Return a one-line summary of each archive, sorted by when it was last updated."""
    rows = [(list_ranges(each.archive), each.name) for each in found]
    rows.sort(key=lambda row: max((each.last_time for each in row[0].restorable), default=""))
    lines = "".join(f"\n  {prefix}{name}  {ranges_text(contents)}" for contents, name in rows)
    return lines + ", most recently updated" * (len(found) > 1)
