"""Creates the directories of temporary stores, and explains what to do when one runs out of space."""

from __future__ import annotations

import errno
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import lmdb

from zetcd.errors import DiskFailed
from zetcd.runtime.files.disk_errors import is_out_of_space
from zetcd.runtime.lmdb.failures import disk_failure
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.processes.stop_signals import unwind_before_dying

_ADVICE: Final = (
    "free up space there, or pass --scratch with a directory that has room for the store"
)


@contextmanager
def scratch_directory(purpose: str, parent: Path | None) -> Iterator[Path]:
    """Yield a new directory in ``parent``, which is the value of ``--scratch``, and remove it afterwards."""
    with (
        unwind_before_dying(),
        tempfile.TemporaryDirectory(prefix=f"zetcd-{purpose}-", dir=parent) as name,
        advise_on_full_disk(Path(name), _ADVICE),
    ):
        yield Path(name)


@contextmanager
def advise_on_full_disk(directory: Path, advice: str) -> Iterator[None]:
    """Give ``advice`` if ``directory`` runs out of space, because the usual advice is meant for a running member.

    Errors about other files, such as the command's output or the archive, are left unchanged.
    """
    try:
        yield
    except OSError as error:
        if not is_out_of_space(error) or str(directory) not in str(error.filename):
            raise
        raise OSError(error.errno, f"{error.strerror} in {directory.parent}; {advice}") from error
    except (DiskFailed, lmdb.Error) as error:
        failure = (
            disk_failure(error, directory / TABLES_NAME) if isinstance(error, lmdb.Error) else error
        )
        if (cause := lack_of_space(failure)) is None:
            raise
        reason = os.strerror(cause.errno or errno.ENOSPC)
        raise DiskFailed(f"{reason} in {directory.parent}; {advice}") from cause


def lack_of_space(error: Exception | None) -> OSError | None:
    """Return ``error`` or its cause if that is a full disk, and None otherwise."""
    # Compiled code records only the context of ``raise ... from``.
    cause = error.__cause__ or error.__context__ if isinstance(error, DiskFailed) else error
    return cause if isinstance(cause, OSError) and is_out_of_space(cause) else None
