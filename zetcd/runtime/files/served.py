"""Remembers, beside a configuration file, where its member keeps its data.

An empty data directory looks the same at a first start as after a disk was lost or not mounted, so the evidence must
be somewhere else. The record only keeps a member from *founding* a cluster. It can still rejoin or be restored.

Test scripts delete a data directory to start afresh. That stays possible without a word if the directory was on the
file's own disk, which is evidently still there, or on a file system that nobody expects to last.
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
from zetcd.config.rules import format_value
from zetcd.errors import ConfigError
from zetcd.runtime.files.remembered import replace_durably
from zetcd.runtime.lmdb.trust import file_system_type

#: The statfs(2) types of tmpfs, ramfs and overlayfs, which holds a container's own files.
_TEMPORARY_TYPES: Final = (0x01021994, 0x858458F6, 0x794C7630)
#: Root may write the record for a member that runs as another user.
_MODE: Final = 0o644


class _Place(msgspec.Struct, frozen=True):
    """The content of a record. It has no device number, because that can change at boot."""

    #: The data directory, without symbolic links.
    data_dir: str
    is_on_other_disk: bool


def record_path(file: Path) -> Path:
    """Return the path of the record for the configuration file ``file``."""
    return Path(f"{file.resolve()}.served")


def is_temporary(directory: Path) -> bool:
    """Return whether ``directory`` is on a file system that ends with the boot or the container."""
    return file_system_type(directory) in _TEMPORARY_TYPES


def record_place(file: Path, config: Config) -> None:
    """Record where the member of ``file`` serves from, unless the file cannot found a cluster anyway.

    Raises:
        OSError: the data directory cannot be examined, or the record cannot be written.
    """
    if config.initial_cluster_state != "new" or config.raft.is_founding_over() or not is_file(file):
        return
    record, data_dir = record_path(file), Path(config.data_dir).resolve()
    is_apart = data_dir.stat().st_dev != record.parent.stat().st_dev
    place = _Place(str(data_dir), is_apart and not is_temporary(data_dir))
    with suppress(OSError, ValueError):
        if _read(record) == place:
            return
    # Unlike msgspec, json can encode a path that is not UTF-8.
    replace_durably(record, json.dumps(msgspec.structs.asdict(place)).encode(), _MODE)


def _read(record: Path) -> _Place:
    return msgspec.convert(json.loads(read_saved(record)), _Place)


def missing_data(file: Path, config: Config) -> str:
    """Say where the data of a member without a log should be, or return "" if nothing suggests that it has any."""
    record, here = record_path(file), str(Path(config.data_dir).resolve())
    try:
        place = _read(record)
        is_elsewhere = place.data_dir != here and has_member(place.data_dir)
    except FileNotFoundError:
        return ""
    except (OSError, ValueError, ConfigError) as error:
        return f"{file} has served, but {record} does not lead to its data: {error}."
    if is_elsewhere:
        return (
            f"{file} has served from {place.data_dir}, which still has its data, but data-dir now leads to {here}. "
            f"To use that data, set data-dir = {format_value(place.data_dir)}."
        )
    if place.is_on_other_disk:
        return f"{file} has served from {place.data_dir} on another disk. If that disk is not mounted, mount it."
    return ""


def founding_objection(file: Path, config: Config) -> str:
    """Return why a member without a log that finds no cluster must not found one, or "" if it may."""
    missing = missing_data(file, config)
    return missing and (
        f"this member has no data, and no running cluster has answered. {missing} If the data is lost, start the "
        "other members and then this one, or restore a backup. To found an empty cluster on purpose, run: "
        f"{shlex.join(['rm', str(record_path(file))])} ; and start again"
    )
