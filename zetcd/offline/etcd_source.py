"""Checks whether an import from etcd would omit cluster members, v2 keys or writes that are still in etcd's WAL."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from zetcd.common.presence import is_dir, matching
from zetcd.config import Config
from zetcd.config.urls import parse_initial_cluster
from zetcd.core.etcd_snapshot import etcd_log, v2_keys
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.core.etcd_snapshot.members import initial_cluster_of, voters_of


def default_wal_dir(file: Path) -> Path | None:
    """Return the default location of etcd's WAL if ``file`` is the database file in an etcd data directory."""
    file = file.absolute()
    return file.parents[1] / "wal" if file.match("member/snap/db") else None


def has_log(directory: Path) -> bool:
    """Return whether ``directory`` contains etcd WAL files."""
    return is_dir(directory) and bool(etcd_log.files_after(_names(directory), 0))


def missing_writes(reader: BoltReader, directory: Path) -> str:
    """Explain why etcd's store may be missing acknowledged writes, or return an empty string if it is complete."""
    index = etcd_log.consistent_index(reader)
    found = etcd_log.unapplied(_files(directory, index), index)
    if found.is_behind_snapshot or found.changes:
        what = "a newer snapshot" if found.is_behind_snapshot else f"{found.changes} more writes"
        return (
            f"etcd's store only includes entries up to index {index}, but its WAL in {directory} ends at index "
            f"{found.last_index} and contains {what}. Either etcd was killed, or it was stopped while clients "
            "were still writing"
        )
    return ""


def is_just_restored(directory: Path) -> bool:
    """Return whether ``directory`` has the WAL of a member that etcdutl has restored, and that has not served since."""
    return has_log(directory) and etcd_log.is_unstarted(_files(directory, 0))


def missing_v2_keys(file: Path, directory: Path) -> str:
    """Return a warning if the etcd with the store ``file`` and the WAL ``directory`` has v2 keys, or else ""."""
    index, paths = _newest_v2_snapshot(file.parent)
    files = _files(directory, index) if has_log(directory) else ()
    keys = v2_keys.remaining_keys(paths, etcd_log.v2_requests(files, index))
    if not keys:
        return ""
    return (
        f"etcd's v2 keys, such as {keys[0]!r}, are not imported, because zetcd does not serve the v2 API. If "
        "clients still need them, switch those clients to v3 on etcd (in Patroni, change etcd to etcd3), copy "
        "their keys to v3, and import again"
    )


def _newest_v2_snapshot(directory: Path) -> tuple[int, list[str]]:
    """Return the index and the paths of the newest ``TERM-INDEX.snap``. Like etcd, skip unreadable files."""
    for file in sorted(matching(directory, "*-*.snap"), reverse=True):
        with suppress(OSError, ValueError):
            return int(file.stem.partition("-")[2], 16), v2_keys.snapshot_paths(file.read_bytes())
    return 0, []


def missing_members(reader: BoltReader, config: Config) -> str:
    """Return a warning if the new cluster reuses the peer URLs of some, but not all, of the etcd members.

    Return an empty string if no warning is needed.
    """
    voters = voters_of(reader)
    old = {url for each in voters for url in each.peer_urls}
    new = {url for urls in parse_initial_cluster(config.initial_cluster).values() for url in urls}
    left_out = [each.name for each in voters if new.isdisjoint(each.peer_urls)]
    if not new <= old or not left_out:
        return ""
    return (
        f"the new cluster does not include the following etcd members: {left_out}. If you import them with a "
        "different --initial-cluster, they will form separate clusters. To create a single cluster, import "
        f"every member with --initial-cluster {initial_cluster_of(voters)!r}. Ignore this note if they no longer "
        "exist: a store that etcd 3.4 has restored still lists its former members"
    )


def _names(directory: Path) -> list[str]:
    return [each.name for each in directory.iterdir()]


def _files(directory: Path, index: int) -> Iterator[etcd_log.Read]:
    for name in etcd_log.files_after(_names(directory), index):
        with (directory / name).open("rb") as file:
            yield file.read
