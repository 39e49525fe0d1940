"""Keeps a member from serving an import after etcd has gone on without it.

An import records how far etcd's store had got. The record lasts until the member first has a leader. From then on,
zetcd may have the later writes, and an etcd that was started by mistake must not keep it from restarting.
"""

import json
import shlex
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import msgspec
import structlog

from zetcd.common.presence import exists
from zetcd.config.loading import read_saved
from zetcd.errors import DataDirMismatch
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.etcd_files import applied_index, has_moved_on
from zetcd.runtime.files.remembered import replace_durably

_NAME: Final = "etcd-sources"

#: Maps each of etcd's data directories to the last log index that its store has applied.
type Progress = dict[str, int]


def progress_of(directories: Iterable[Path]) -> Progress:
    """Return the progress of those ``directories`` that have etcd's store."""
    indexes = {str(each.resolve()): applied_index(each) for each in directories}
    return {directory: index for directory, index in indexes.items() if index is not None}


def record_sources(data_dir: Path, progress: Progress) -> None:
    """Record in the import ``data_dir`` how far etcd had got before it was read."""
    if progress:
        replace_durably(data_dir / _NAME, json.dumps(progress).encode())


def forget_sources(data_dir: Path) -> None:
    """Remove the record, because the member is about to serve."""
    if exists(data_dir / _NAME):
        (data_dir / _NAME).unlink()
        OSFileSystem().sync_directory(str(data_dir))


def refuse_outdated_import(data_dir: Path) -> None:
    """Check that etcd has not run since an import that has yet to serve.

    Raises:
        DataDirMismatch: it has, or the record is damaged.
    """
    record = data_dir / _NAME
    anyway = (
        f"To serve the import as it is, run: {shlex.join(['rm', str(record)])} ; and start again"
    )
    try:
        progress = msgspec.convert(json.loads(read_saved(record)), dict[str, int])
    except FileNotFoundError, NotADirectoryError:
        return
    except ValueError as error:
        raise DataDirMismatch(f"{record} is damaged: {error}. {anyway}") from error
    for directory, index in progress.items():
        try:
            is_outdated = has_moved_on(Path(directory), index)
        except PermissionError as error:
            # A member that runs as another user than etcd can never tell.
            structlog.get_logger().warning(
                "cannot check whether etcd has run since the import", error=str(error)
            )
            continue
        if is_outdated:
            raise DataDirMismatch(
                f"etcd has run in {directory} since the import into {data_dir}, which therefore may lack "
                "acknowledged writes. To keep them, stop etcd, move the import aside on every member, and repeat "
                f"zetcdutl import. {anyway}"
            )
