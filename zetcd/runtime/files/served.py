"""Remembers, beside a configuration file, where its member keeps its data.

Without its disk, a data directory looks like a first start, or shows what was there before the disk was mounted. So
the evidence must be somewhere else. A member does not start below a missing mount. If its data is missing for another
reason, it can rejoin or be restored, but does not *found* a cluster.

Test scripts delete a data directory to start afresh. That stays possible without a word if the directory was on the
file's own mount, which is evidently still there, or on a file system that nobody expects to last.
"""

import json
import shlex
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from zetcd.common.presence import is_file
from zetcd.config import Config
from zetcd.config.loading import has_member, read_saved
from zetcd.config.rules import value_text
from zetcd.errors import CannotJoin, ConfigError
from zetcd.runtime.files.mounts import mount_of, read_mounts
from zetcd.runtime.files.remembered import replace_durably

#: File systems that end with the boot or the container.
TEMPORARY_KINDS: Final = ("tmpfs", "ramfs", "overlay")
#: Root may write the record for a member that runs as another user.
_MODE: Final = 0o644


class _Place(msgspec.Struct, frozen=True):
    """The content of a record. It has no device number or mount id, because those can change at boot."""

    #: The data directory. All paths are without symbolic links.
    data_dir: str
    is_on_other_disk: bool
    mount_point: str = "/"
    #: The configuration file. If both it and the data directory differ, the record was copied with its project.
    file: str = ""


def record_path(file: Path) -> Path:
    """Return the path of the record for the configuration file ``file``."""
    return Path(f"{file.resolve()}.served")


def record_place(file: Path, config: Config) -> None:
    """Record where the member of ``file`` serves from.

    Raises:
        OSError: the data directory cannot be examined, or the record cannot be written.
    """
    if not is_file(file):
        return
    record, data_dir = record_path(file), Path(config.data_dir).resolve(strict=True)
    mounts = read_mounts()
    mount = mount_of(data_dir, mounts)
    is_apart = mount != mount_of(record.parent, mounts) and mount.kind not in TEMPORARY_KINDS
    place = _Place(str(data_dir), is_apart, str(mount.point), str(file.resolve()))
    with suppress(OSError, ValueError):
        if _read(file, data_dir) == place:
            return
    # Unlike msgspec, json can encode a path that is not UTF-8.
    replace_durably(record, json.dumps(msgspec.structs.asdict(place)).encode(), _MODE)


def _read(file: Path, here: Path) -> _Place:
    place = msgspec.convert(json.loads(read_saved(record_path(file))), _Place)
    if place.file not in ("", str(file.resolve())) and place.data_dir != str(here):
        raise FileNotFoundError(f"{file} has no record of its own")
    return place


def _missing_mount(file: Path, place: _Place, here: Path) -> str:
    point = Path(place.mount_point)
    is_below = place.is_on_other_disk and here.is_relative_to(point)
    if is_below and mount_of(here, read_mounts()).point in point.parents:
        return (
            f"{file} has served from a disk at {point}, but nothing is mounted there now. Mount it."
        )
    return ""


def _forget(file: Path) -> str:
    return f"run: {shlex.join(['rm', str(record_path(file))])} ; and start again"


def refuse_missing_mount(file: Path, config: Config) -> None:
    """Raise `CannotJoin` if the data's disk is not mounted. systemd retries then, so the disk may be late."""
    here = Path(config.data_dir).resolve()
    # An unreadable record only forbids founding.
    with suppress(OSError, ValueError):
        if missing := _missing_mount(file, _read(file, here), here):
            raise CannotJoin(
                f"{missing} To do without that disk, and use whatever {here} has now, {_forget(file)}"
            )


def missing_data(file: Path, config: Config) -> str:
    """Say where the data of a member without a log should be, or return "" if nothing suggests that it has any."""
    here = Path(config.data_dir).resolve()
    try:
        place = _read(file, here)
        if unmounted := _missing_mount(file, place, Path(place.data_dir)):
            return unmounted
        is_elsewhere = place.data_dir != str(here) and has_member(place.data_dir)
    except FileNotFoundError:
        return ""
    except (OSError, ValueError, ConfigError) as error:
        return f"{file} has served, but {record_path(file)} does not lead to its data: {error}."
    if is_elsewhere:
        return (
            f"{file} has served from {place.data_dir}, which still has its data, but data-dir now leads to {here}. "
            f"To use that data, set data-dir = {value_text(place.data_dir)}."
        )
    if place.is_on_other_disk:
        # A record of 0.14.0 has no mount point, and a bind mount stays mounted without the disk of its source.
        return f"{file} has served from {place.data_dir} on another disk, which is missing, emptied or replaced."
    return ""


def founding_objection(file: Path, config: Config) -> str:
    """Return why a member without a log that finds no cluster must not found one, or "" if it may."""
    missing = missing_data(file, config)
    return missing and (
        f"this member has no data, and no running cluster has answered. {missing} If the data is lost, start the "
        f"other members and then this one, or restore a backup. To found an empty cluster on purpose, {_forget(file)}"
    )
