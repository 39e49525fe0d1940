"""Keeps zetcd from starting empty on etcd's data, and etcd from starting empty on zetcd's data.

A member that ignored the other program's files would appear healthy but have no data, and controllers would behave as
if every key had been deleted.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

from zetcd.common.presence import exists, is_dir
from zetcd.config import Config
from zetcd.config.loading import contains_log
from zetcd.config.membership_id import member_id_of
from zetcd.config.urls import parse_initial_cluster
from zetcd.core.etcd_snapshot import buckets
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.core.etcd_snapshot.etcd_log import FILE_NAME, consistent_index
from zetcd.core.etcd_snapshot.members import EtcdMember, initial_cluster_of, unique_name, voters_of
from zetcd.errors import CorruptSnapshot, DataDirMismatch
from zetcd.runtime.files.durable import OSFileSystem

#: The path of etcd's store within its data directory.
_STORE: Final = Path("member/snap/db")
#: The path of etcd's log within its data directory.
_LOG: Final = Path("member/wal")
#: The destination of the suggested import command. It is a subdirectory because the data directory may be the
#: container's only volume.
IMPORTED: Final = "zetcd"
#: An empty file in etcd's log directory. etcd concludes from the suffix that a log exists, finds no file that matches
#: its pattern of names, and exits.
_MARKER: Final = "zetcd.wal"
#: The file in `IMPORTED` that records the last log index that etcd's store had applied at the time of the import.
_IMPORTED_INDEX: Final = "etcd-index"


def block_etcd(data_dir: Path, wal_dir: Path) -> None:
    """Make etcd refuse ``data_dir``, unless etcd's own log is there.

    The marker file is not synced. If a power loss removes it, the next start creates it again.
    """
    directory = data_dir / _LOG
    if exists(directory / _MARKER) or has_etcd_log(directory):
        return
    # If this directory is missing, etcd startup scripts assume that the member has no data, and they remove the member
    # from the cluster.
    OSFileSystem().make_directory(str(directory))
    # If our log is in this directory, its segments have the same effect as the marker file.
    if directory.resolve() != wal_dir.resolve():
        (directory / _MARKER).touch(0o600)


def has_etcd_store(data_dir: Path) -> bool:
    """Return whether ``data_dir`` contains etcd's store, other than the blank one that a refused etcd leaves."""
    is_blank = from_store(data_dir, lambda reader: set(reader.names()) <= {buckets.META})
    return exists(data_dir / _STORE) and not is_blank


def has_etcd_data(data_dir: Path) -> bool:
    """Return whether ``data_dir`` contains etcd's store or its log."""
    return has_etcd_store(data_dir) or has_etcd_log(data_dir / _LOG)


def applied_index(data_dir: Path) -> int | None:
    """Return the last log index that etcd's store has applied, or None if the store is missing or unreadable."""
    return from_store(data_dir, consistent_index)


def has_moved_on(data_dir: Path, index: int) -> bool:
    """Return whether ``data_dir`` has etcd's store, but not at ``index``. Raise `OSError` if it is unreadable."""
    if not has_etcd_store(data_dir):
        return False
    # A store that opens but cannot be parsed is being written.
    (data_dir / _STORE).open("rb").close()
    return applied_index(data_dir) != index


def record_import(destination: Path) -> None:
    """If ``destination`` is the `IMPORTED` subdirectory of an etcd data directory, record etcd's progress in it."""
    index = applied_index(destination.absolute().parent)
    if index is not None and destination.name == IMPORTED:
        with (destination / _IMPORTED_INDEX).open("w") as file:
            print(index, file=file, flush=True)
            os.fsync(file.fileno())
        OSFileSystem().sync_directory(str(destination))


def is_superseded(data_dir: Path) -> bool:
    """Return whether etcd is known not to have run in ``data_dir`` since the import into its subdirectory."""
    record = data_dir / IMPORTED / _IMPORTED_INDEX
    index = applied_index(data_dir)
    return exists(record) and record.read_bytes() == f"{index}\n".encode()


def refuse_etcd_data(config: Config) -> None:
    """Refuse to create an empty log in a directory that contains etcd's data.

    Raises:
        DataDirMismatch: etcd's files were found. The message includes the command to import them.
    """
    data_dir, wal_dir = Path(config.data_dir), Path(config.wal_dir)
    if contains_log(config.wal_dir):
        return
    if has_etcd_data(data_dir):
        imported = data_dir / IMPORTED
        is_imported = contains_log(str(imported / "wal")) and is_superseded(data_dir)
        done = f"It has already been imported, so start with data-dir {imported}"
        advice = done if is_imported else import_advice(config)
        raise DataDirMismatch(f"data-dir {data_dir} contains etcd data. {advice}")
    if has_etcd_log(wal_dir):
        raise DataDirMismatch(
            f"wal-dir {wal_dir} contains an etcd log, but data-dir {data_dir} does not contain the matching "
            "member/snap/db. Either specify an empty wal-dir, or find etcd's data directory and import it with: "
            "zetcdutl import DIRECTORY"
        )


def has_etcd_log(directory: Path) -> bool:
    """Return whether ``directory`` contains a segment of etcd's log."""
    return is_dir(directory) and any(FILE_NAME.fullmatch(each.name) for each in directory.iterdir())


def import_advice(config: Config, *, includes_start: bool = True) -> str:
    """Return instructions for importing every etcd member into a single new cluster.

    Neither source of the member list is reliable, so any disagreement is shown. etcd ignores the ``initial-…`` settings
    after its first startup, and kubeadm lists only the members that existed when this member joined. A store that etcd
    3.4 has restored also lists the members of the former cluster.
    """
    voters = from_store(Path(config.data_dir), voters_of) or ()
    urls = sorted(config.initial_advertise_peer_urls)
    own = next((each for each in voters if sorted(each.peer_urls) == urls), None)
    if own is None and config.initial_cluster_state == "existing":
        return (
            f"The etcd store does not list a voter at {', '.join(urls)}, and initial-cluster may be incomplete. "
            "Run zetcdutl import on every member, passing the same complete member list to --initial-cluster"
        )
    warning = _disagreement(config, voters)
    command = _command(config, config.name, config.initial_cluster, config.initial_cluster_token)
    # A store that lists an address twice certainly includes former members.
    is_plausible = len({each.peer_urls for each in voters}) == len(voters)
    if own is not None and is_plausible and (warning or len(voters) > 1):
        name = unique_name(own, [each.name for each in voters])
        other = f"   or, only if initial-cluster is the right list: {command}" if warning else ""
        command = _command(config, name, initial_cluster_of(voters), _token(config, voters)) + other
    start = f"   and then start with data-dir {Path(config.data_dir, IMPORTED)}"
    return f"{warning}To import the data, run: {command}{start if includes_start else ''}"


def _disagreement(config: Config, voters: tuple[EtcdMember, ...]) -> str:
    """Return a warning if etcd's store and ``initial-cluster`` list different members."""
    configured = sorted(map(sorted, parse_initial_cluster(config.initial_cluster).values()))
    if not voters or configured == sorted(sorted(each.peer_urls) for each in voters):
        return ""
    return (
        f"The member lists disagree: etcd's store has {initial_cluster_of(voters)}, but initial-cluster has "
        f"{config.initial_cluster}. The setting misses later changes, and a store that etcd 3.4 has restored keeps "
        "its former members. Import exactly the voters that `etcdctl member list` shows while etcd runs, or the "
        "cluster may split or have no quorum. "
    )


def from_store[Found](data_dir: Path, query: Callable[[BoltReader], Found]) -> Found | None:
    """Run a query on etcd's store.

    If the store is missing or unreadable, return None and leave it to the import to report the error.
    """
    store = data_dir / _STORE
    try:
        with store.open("rb") as file:
            read = partial(os.pread, file.fileno())
            return query(BoltReader(read, store.stat().st_size))
    except OSError, CorruptSnapshot:
        return None


def _token(config: Config, voters: tuple[EtcdMember, ...]) -> str:
    """Return a cluster token that is the same on all members, even if their configured tokens differ."""
    token = config.initial_cluster_token
    are_founders = all(each.id == member_id_of(each.peer_urls, token) for each in voters)
    return token if are_founders else Config().initial_cluster_token


def _command(config: Config, name: str, initial_cluster: str, token: str) -> str:
    data_dir = Path(config.data_dir)
    words = ["zetcdutl", "import", str(data_dir), "--data-dir", str(data_dir / IMPORTED)]
    words += ["--name", name, "--initial-cluster", initial_cluster]
    words += ["--initial-cluster-token", token]
    words += ["--initial-advertise-peer-urls", ",".join(config.initial_advertise_peer_urls)]
    if has_etcd_log(Path(config.wal_dir)):
        words += ["--etcd-wal-dir", config.wal_dir]
    text = shlex.join(words)
    if len(parse_initial_cluster(initial_cluster)) > 1:
        text += "   (choose one member's directory, and run this on every member using a copy of that directory)"
    return text
