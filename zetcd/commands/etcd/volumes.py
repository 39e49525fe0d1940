"""Chooses a container's data directory, so that a member never starts empty beside data or outside its volume.

The images that this one replaces have different default directories, so the choice depends on where the data and the
volumes are. If the choice is not clear, the member does not start.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from glob import glob
from pathlib import Path
from typing import Final

import structlog

from zetcd.commands.etcd.settings import LauncherError, Settings
from zetcd.common.presence import exists, is_dir, matching
from zetcd.config import Config
from zetcd.config.loading import contains_log
from zetcd.runtime.files.damaged_files import BEFORE_RECOVERY_NAME
from zetcd.runtime.files.etcd_files import (
    IMPORTED,
    block_etcd,
    has_etcd_data,
    has_etcd_log,
    import_advice,
    is_superseded,
    record_import,
)
from zetcd.runtime.files.mounts import Mount

#: The data directory of Bitnami's image, and the working directory of etcd's image, relative to the root.
_OF_BITNAMI: Final = "bitnami/etcd/data"
_OF_ETCD: Final = "var/lib/etcd"
#: The directories in which container runtimes mount their own file systems.
_SYSTEM: Final = ("/proc", "/sys", "/dev", "/run")
#: Where a volume that was mounted at another path may have its data directory.
_NESTED: Final = ("data", "etcd/data", "*.etcd")

#: Maps the path of each writable mount to whether its contents outlast the container.
Mounts = Mapping[Path, bool]


def mounts_of(mounts: Iterable[Mount]) -> Mounts:
    """Return the writable mounts that the user has added."""
    return {
        each.point: each.kind != "tmpfs"
        for each in mounts
        if each.is_writable and each.point.name and not any(map(each.point.is_relative_to, _SYSTEM))
    }


def choose_data_dir(
    settings: Settings, mounts: Mounts, *, is_bitnami: bool, root: Path = Path("/")
) -> None:
    """Set ``data-dir`` to the directory that has the member's data or, for a new member, to one on its volume.

    Raises:
        LauncherError: the member would ignore existing data or the user's volume, or a password may be missing.
    """
    choices = _choices(settings, root, is_bitnami=is_bitnami)
    is_joining = settings.value("initial-cluster-state") == "existing"
    chosen = _with_data(choices) or _new_directory(choices, mounts, root, is_joining=is_joining)
    if chosen == root / _OF_BITNAMI and not is_bitnami and not settings.value("data-dir"):
        # Compose omits a variable that it should pass on from the host if the host does not set it.
        raise LauncherError(
            f"data-dir {chosen} belongs to a service for Bitnami's image, but there is no root password; set "
            "ETCD_ROOT_PASSWORD. To serve without a password, set ALLOW_NONE_AUTHENTICATION=yes"
        )
    settings.given["data-dir"] = str(chosen)
    imported = chosen / IMPORTED
    is_own = contains_log(str(chosen / "wal")) or exists(chosen / "member/stamp")
    if not is_own and _resume_import(imported, is_joining=is_joining):
        _check_import(chosen)
        settings.given["data-dir"] = str(imported)
        wal_dir = str(settings.value("wal-dir"))
        if wal_dir and (contains_log(str(imported / "wal")) or has_etcd_log(Path(wal_dir))):
            del settings.given["wal-dir"]
            structlog.get_logger().warning(f"--wal-dir is ignored: the log is in {imported}/wal")


def _choices(settings: Settings, root: Path, *, is_bitnami: bool) -> list[Path]:
    """Return the directories that the settings may mean, in order of preference."""
    given, name = str(settings.value("data-dir")), settings.value("name")
    choices = [
        Path(given or f"{name}.etcd").absolute(),
        root / _OF_ETCD / (given or f"{name}.etcd"),
    ]
    if not given:
        choices.append(Path(f"{name}.zetcd").absolute())
        choices.insert(0 if is_bitnami else 2, root / _OF_BITNAMI)
    return list(dict.fromkeys(choices))


def _has_data(directory: Path) -> bool:
    stamps = (directory / "member/stamp", directory / IMPORTED / "member/stamp")
    return (
        contains_log(str(directory / "wal"))
        or any(exists(each) for each in stamps)
        or has_etcd_data(directory)
    )


def _with_data(choices: Iterable[Path]) -> Path | None:
    found = list(filter(_has_data, choices))
    # After a restore under the name etcdutl, one choice is a link to another.
    found[1:] = [each for each in found[1:] if not each.samefile(found[0])]
    if len(found) > 1:
        raise LauncherError(
            f"both {found[0]} and {found[1]} contain a member's data; set ETCD_DATA_DIR or --data-dir to one of them"
        )
    return next(iter(found), None)


def _new_directory(choices: list[Path], mounts: Mounts, root: Path, *, is_joining: bool) -> Path:
    mounted = [each for each in choices if any(map(each.resolve().is_relative_to, mounts))]
    chosen = (mounted or choices)[0]
    volumes = [path for path, is_lasting in mounts.items() if is_lasting and is_dir(path)]
    # Members may share a volume, so a directory on a volume is not compared with its siblings.
    others = _members_in([chosen], _NESTED) + _members_in(chosen.parents, ("",))
    others += _members_in([root], (_OF_BITNAMI, "bitnami/etcd", _OF_ETCD))
    others += [] if mounted else _members_in(volumes, ("", "*", "*/*"))
    if is_joining:
        # The member gets its data from the cluster, so etcd's stale files above a former import do no harm.
        others = [each for each in others if each not in chosen.parents]
    if others:
        raise LauncherError(
            f"data-dir {chosen} is empty, but {others[0]} contains a member's data; set ETCD_DATA_DIR or "
            f"--data-dir to {others[0]}"
        )
    if mounted:
        return chosen
    if unused := next(filter(_is_unused, volumes), None):
        raise LauncherError(
            f"data-dir {chosen} is not on a volume, so the data would be lost with the container, and the volume "
            f"at {unused} is empty; set ETCD_DATA_DIR or --data-dir to {unused}, or mount a volume or a tmpfs "
            f"at {chosen}"
        )
    structlog.get_logger().warning(
        "the data directory is not on a volume, so the data will be lost with the container",
        mend=f"mount a volume at {chosen}",
    )
    return chosen


def _members_in(directories: Iterable[Path], patterns: Iterable[str]) -> list[Path]:
    """Return the readable subdirectories that match one of the patterns and contain a member's data."""
    found = (
        (directory / name).parent
        for directory in directories
        for pattern in patterns
        for name in sorted(glob(str(Path(pattern, "member")), root_dir=directory))  # noqa: PTH207 - skips unreadable directories
    )
    return list(filter(_has_data, found))


def _is_unused(volume: Path) -> bool:
    """Return whether a volume is empty, unlike one that provides certificates or other files."""
    return set(glob("*", root_dir=volume)) <= {"lost+found"}  # noqa: PTH207 - skips hidden files


def _resume_import(imported: Path, *, is_joining: bool) -> bool:
    """Return whether the member belongs in the import's directory, and prepare that if the cluster is to refill it."""
    aside = f"{BEFORE_RECOVERY_NAME}-*"
    if is_dir(imported / "member") or matching(imported, aside):
        return True
    if is_joining and (is_dir(imported) or any(matching(imported.parent, f"{IMPORTED}.{aside}"))):
        imported.mkdir(mode=0o700, exist_ok=True)
        record_import(imported)
        return True
    return False


def _check_import(directory: Path) -> None:
    """Check that the import in a subdirectory of etcd's data directory is the latest data."""
    if not has_etcd_data(directory):
        block_etcd(directory, directory / IMPORTED / "wal")
    elif not is_superseded(directory):
        raise LauncherError(
            f"etcd may have run in {directory} since the import into {directory / IMPORTED}, so each may have "
            f"writes that the other lacks. To keep zetcd's data, move {directory / 'member'} aside. To keep "
            f"etcd's data, move {directory / IMPORTED} aside and import again"
        )


def refuse_etcd_volume(config: Config) -> None:
    """Refuse to start on etcd's data, with advice for a container.

    Raises:
        LauncherError: the data directory contains etcd's data and no import of it.
    """
    if not contains_log(config.wal_dir) and has_etcd_data(Path(config.data_dir)):
        advice = import_advice(config, includes_start=False)
        raise LauncherError(
            f"data-dir {config.data_dir} contains etcd data. {advice}   in a container with this image and volume "
            "(docker compose run --rm --entrypoint env SERVICE zetcdutl import ...), and then start this service "
            "unchanged. If the cluster already runs zetcd, these files are stale: instead, create the empty "
            f"directory {config.data_dir}/{IMPORTED} and set initial-cluster-state to existing"
        )
