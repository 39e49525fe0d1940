"""Detects etcd's files in a data directory, and explains how to import them.

A member that ignored etcd's files would appear healthy but have no data, and controllers would behave as if every key
had been deleted.
"""

from __future__ import annotations

import os
import shlex
from functools import partial
from pathlib import Path
from typing import Final

from zetcd.config import Config
from zetcd.config.loading import holds_log
from zetcd.config.membership_id import member_id_of
from zetcd.config.urls import parse_initial_cluster
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.core.etcd_snapshot.etcd_log import FILE_NAME
from zetcd.core.etcd_snapshot.members import EtcdMember, initial_cluster_of, name_in, voters_of
from zetcd.errors import CorruptSnapshot, DataDirMismatch

#: The path of etcd's store within its data directory.
_STORE: Final = Path("member/snap/db")
#: The path of etcd's log within its data directory.
_LOG: Final = Path("member/wal")
#: The destination of the suggested import command. It is a subdirectory because the data directory may be the
#: container's only volume.
_IMPORTED: Final = "zetcd"


def refuse_data_of_etcd(config: Config) -> None:
    """Refuse to create an empty log in a directory that contains etcd's data.

    Raises:
        DataDirMismatch: etcd's files were found. The message includes the command to import them.
    """
    data_dir, wal_dir = Path(config.data_dir), Path(config.wal_dir)
    if holds_log(config.wal_dir):
        return
    if (data_dir / _STORE).exists() or _has_log(data_dir / _LOG):
        raise DataDirMismatch(f"data-dir {data_dir} contains etcd data. {_advice(config)}")
    if _has_log(wal_dir):
        raise DataDirMismatch(
            f"wal-dir {wal_dir} contains an etcd log, but data-dir {data_dir} does not contain the matching "
            "member/snap/db. Either specify an empty wal-dir, or find etcd's data directory and import it with: "
            "zetcdutl import DIRECTORY"
        )


def _has_log(directory: Path) -> bool:
    return directory.is_dir() and any(
        FILE_NAME.fullmatch(each.name) for each in directory.iterdir()
    )


def _advice(config: Config) -> str:
    """Return instructions for importing every etcd member into a single new cluster.

    The member list is read from etcd's store because the ``initial-…`` settings are unreliable. etcd ignores those
    settings after its first startup, and kubeadm lists only the members that existed when this member joined.
    """
    voters = _voters(Path(config.data_dir) / _STORE)
    urls = sorted(config.initial_advertise_peer_urls)
    own = next((each for each in voters if sorted(each.peer_urls) == urls), None)
    if own is not None and len(voters) > 1:
        name = name_in(own, [each.name for each in voters])
        return _command(config, name, initial_cluster_of(voters), _token(config, voters))
    if own is None and config.initial_cluster_state == "existing":
        return (
            f"The etcd store does not list a voter at {', '.join(urls)}, and initial-cluster may be incomplete. "
            "Run zetcdutl import on every member, passing the same complete member list to --initial-cluster"
        )
    return _command(config, config.name, config.initial_cluster, config.initial_cluster_token)


def _voters(store: Path) -> tuple[EtcdMember, ...]:
    """Return the voters in etcd's store.

    If the store is unreadable, return an empty tuple and leave it to the import to report the error.
    """
    try:
        with store.open("rb") as file:
            read = partial(os.pread, file.fileno())
            return voters_of(BoltReader(read, store.stat().st_size))
    except (OSError, CorruptSnapshot):
        return ()


def _token(config: Config, voters: tuple[EtcdMember, ...]) -> str:
    """Return a cluster token that is the same on all members, even if their configured tokens differ."""
    token = config.initial_cluster_token
    are_founders = all(each.id == member_id_of(each.peer_urls, token) for each in voters)
    return token if are_founders else Config().initial_cluster_token


def _command(config: Config, name: str, initial_cluster: str, token: str) -> str:
    data_dir = Path(config.data_dir)
    words = ["zetcdutl", "import", str(data_dir), "--data-dir", str(data_dir / _IMPORTED)]
    words += ["--name", name, "--initial-cluster", initial_cluster]
    words += ["--initial-cluster-token", token]
    words += ["--initial-advertise-peer-urls", ",".join(config.initial_advertise_peer_urls)]
    text = shlex.join(words)
    if len(parse_initial_cluster(initial_cluster)) > 1:
        text += "   (choose one member's directory, and run this on every member using a copy of that directory)"
    return f"To import the data, run: {text}   and then start with data-dir {data_dir / _IMPORTED}"
