"""Lets an exiting actor report damaged files to the supervisor, which repairs them.

The damage report is written to a file, because a message could be lost when the process exits. The file is stored in
memory if possible.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

import lmdb
import structlog

from zetcd.config import Config
from zetcd.errors import ExitCode
from zetcd.messages.codec import DECODE_ERRORS, decoder_of, encode
from zetcd.messages.damage import DamageFound, Part
from zetcd.runtime.files.disk_errors import last_step
from zetcd.runtime.files.durable import FileSystem, OSFileSystem
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.failures import disk_failure, is_damage
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.lmdb.placement import record_tmpfs_failure
from zetcd.runtime.lmdb.places import active_dir_of


def store_failed(config: Config, error: lmdb.Error) -> ExitCode:
    """Log a fatal store error, and return the exit code for the actor's process."""
    log = structlog.get_logger()
    failure = disk_failure(error, active_dir_of(config) / TABLES_NAME)
    if failure is not None:
        log.error("actor stopped", error=failure.text, detail=f"{failure}{last_step(failure)}")
        return failure.exit_code
    log.error("actor stopped: the store must be opened again", error=str(error))
    if is_damage(error):
        write_report(config, DamageFound(Part.STORE, str(error)))
    return ExitCode.FAILED


def retries_on_disk(config: Config, code: int) -> bool:
    """Return whether to restart with the store on disk, based on whether the exit code suggests a full tmpfs."""
    if code != ExitCode.DISK or not record_tmpfs_failure(config):
        return False
    structlog.get_logger().warning("failed to write to the in-memory store; moving it to disk")
    return True


def write_report(config: Config, damage: DamageFound) -> None:
    """Write a damage report for the supervisor to read after this process exits."""
    with suppress(OSError):
        _report_path(config, os.getpid()).write_bytes(encode(damage))


def take_report(config: Config, pid: int) -> DamageFound | None:
    """Read and delete the damage report written by process ``pid``. Return None if there is no report."""
    path = _report_path(config, pid)
    try:
        content = path.read_bytes()
        path.unlink()
        return decoder_of(DamageFound).decode(content)
    except (OSError, *DECODE_ERRORS):
        return None


def _report_path(config: Config, pid: int) -> Path:
    return Path(config.memory_dir or config.runtime_dir) / f"damage-{config.start_id:x}-{pid}"


def distrust_store(config: Config, files: FileSystem | None = None) -> None:
    """Force the apply actor to rebuild the store from a checkpoint and the log the next time it starts."""
    try:
        lmdb_trust.distrust(active_dir_of(config), files or OSFileSystem())
    except FileNotFoundError:
        # The store has been removed, so there is nothing to mark.
        return
    except OSError as error:
        structlog.get_logger().error(
            "the store may be damaged, and could not be marked as damaged", error=str(error)
        )
