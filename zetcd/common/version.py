"""Defines the etcd versions that zetcd reports, and zetcd's own log format versions."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

#: The etcd release whose API zetcd implements. Clients use this version for feature detection, and members use it to
#: decide whether a new member may join.
API_VERSION: Final = "3.6.14"
#: The major and minor API version, as reported by ``Downgrade``, in metrics, and in etcdctl's "API version" line.
API_MINOR: Final = API_VERSION.rpartition(".")[0]
#: The cluster version including a patch number, in the form that etcd uses in ``/version`` and in its store.
CLUSTER_VERSION: Final = f"{API_MINOR}.0"
#: The version of the etcd bucket layout used in snapshots. It does not necessarily change when the API version does.
STORAGE_VERSION: Final = "3.6.0"

#: The log version is incremented whenever log entries can contain something that earlier releases cannot apply. A
#: feature is only used if every member supports the log version that introduced it. Stored logs have all versions.
#: Version 1 adds users, roles, limits and puts with a TTL. Version 2 adds write rate limits and per-user limits.
#: Version 3 adds fences and per-request budgets.
LOG_VERSION_FENCES: Final = 3
#: Version 4 adds the cluster version (`zetcd.core.membership.cluster_version`) and the revision bump that is applied
#: when forcing a new cluster.
LOG_VERSION_CLUSTER: Final = 4
#: Starting with version 4, the apply actor maintains a running digest, and HashKV excludes key history.
LOG_VERSION_DIGEST: Final = 4
#: Starting with version 4, a cluster can act as a standby or be put on hold during a cutover to its standby.
LOG_VERSION_STANDBY: Final = 4
#: The highest log version that this release supports.
LOG_VERSION: Final = 4
#: The only earlier release that supports a rolling upgrade and a rollback. It has the same `LOG_VERSION`.
PREVIOUS_RELEASE: Final = "0.14"
#: Members refuse the peers before this release, whose frames lack a checksum. Frames do not tell later ones apart.
PEER_RELEASE_MIN: Final = "0.13.0"
#: The release that introduced each log version.
_FIRST_RELEASES: Final = ("0.1.0", "0.2.0", "0.2.0", "0.3.0", "0.4.0")
_RELEASE: Final = re.compile(r"\d[\w.+-]{0,31}", re.ASCII)


def first_release_with(log_version: int) -> str:
    """Return the release that introduced ``log_version``, or "" if that version is newer than this release."""
    return _FIRST_RELEASES[log_version] if 0 <= log_version < len(_FIRST_RELEASES) else ""


def is_release(text: str) -> bool:
    """Return whether ``text`` looks like a release number."""
    return _RELEASE.fullmatch(text) is not None


def in_release_order(versions: Iterable[str]) -> list[str]:
    """Sort versions by their numbers, so that 0.9.0 comes before 0.10.0."""
    return sorted(versions, key=lambda text: ([*map(int, re.findall(r"\d{1,9}", text))], text))


def minor_of(version: str) -> tuple[int, int] | None:
    """Parse ``major.minor.patch`` and return the major and minor numbers, or None if the version is invalid."""
    parts = version.split(".")
    if len(parts) != 3 or not all(each.isascii() and each.isdigit() for each in parts):
        return None
    return int(parts[0]), int(parts[1])
