"""Opens a member's store in read-only mode without touching any other files in its directory.

LMDB memory-maps its data file, so a bad page number or a truncated file can crash the reader instead of raising an
error. To guard against this, the file is scrubbed in a child process before it is read here.
"""

from __future__ import annotations

import errno
import signal
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from typing import Final

import lmdb
import msgspec

from zetcd.common.keys.encryption import keys_of_environment
from zetcd.core.repair.scrub import Finding, Scrub
from zetcd.errors import ConfigError, MissingEncryptionKey, NotCapable
from zetcd.offline.check.log_check import Progress, no_progress
from zetcd.runtime.lmdb.backend import LmdbBackend

#: The minimum map size. If the file records a larger size, LMDB uses that instead.
_MAP_BYTES: Final = 1024 * 1024
_DAMAGED: Final = 3
#: Errors that do not indicate damage to the store. The child process reports them by exiting with the errno as its exit
#: code.
_NO_DAMAGE: Final = (errno.EACCES, errno.EMFILE, errno.ENFILE)


def open_store(directory: Path, *, has_values: bool = True) -> LmdbBackend:
    """Open a stopped member's store without using LMDB's lock file.

    Raises:
        NotCapable: the store does not exist.
        MissingEncryptionKey: values were requested, but they are encrypted with a key that is not available.
        lmdb.Error: the file is damaged.
    """
    return LmdbBackend(
        directory,
        map_bytes=_MAP_BYTES,
        readonly=True,
        has_writer=False,
        keys=keys_of_environment() if has_values else None,
        has_values=has_values,
    )


def scrub_in_child(directory: Path, progress: Progress = no_progress) -> list[Finding] | str:
    """Scrub the store in a child process. Return the findings, or an error message if the file is unreadable.

    Raises:
        OSError: the file cannot be opened for a reason other than damage, or the child was told to stop.
    """
    command = [sys.executable, "-m", "zetcd.offline.check.store", str(directory)]
    line = ""
    with subprocess.Popen(  # noqa: S603
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as child:
        # The child process prints progress percentages, followed by a final line containing either its findings or an
        # error.
        for line in map(str.strip, child.stdout or ()):
            if line.isdecimal():
                progress("store pages", int(line), 100)
    if child.returncode == 0:
        return msgspec.json.decode(line, type=list[Finding])
    if child.returncode in _NO_DAMAGE:
        raise OSError(child.returncode, line)
    if child.returncode < 0:
        name = signal.Signals(-child.returncode).name
        if name in ("SIGHUP", "SIGINT", "SIGTERM"):
            raise OSError(f"the process that reads {directory} was stopped by {name}")
        return f"the file is damaged: the process reading it crashed with {name}"
    return f"the file is damaged: {line or 'it cannot be read'}"


def probe(directory: Path, progress: Progress = no_progress) -> str:
    """Return a description of any damage to the store, or an empty string if the store is intact."""
    scrubbed = scrub_in_child(directory, progress)
    if isinstance(scrubbed, str):
        return scrubbed
    return f"the file is damaged: {scrubbed[0]}" if scrubbed else ""


def _scrub(store: LmdbBackend) -> list[Finding]:
    scrub, shown, is_done = Scrub(), -1, False
    with store.read() as transaction:
        while not is_done:
            is_done = scrub.step(transaction)
            if (percent := 100 if is_done else int(100 * scrub.progress)) != shown:
                shown = percent
                sys.stdout.write(f"{percent}\n")
                sys.stdout.flush()
    return scrub.findings


def _main(directory: str) -> int:
    try:
        with closing(open_store(Path(directory))) as store:
            findings = _scrub(store)
    except (ConfigError, MissingEncryptionKey):
        # These errors do not indicate damage, and the caller will get the same error when it opens the store.
        findings = []
    except (lmdb.Error, NotCapable) as error:
        sys.stderr.write(f"{error}\n")
        return (
            error.code if isinstance(error, lmdb.Error) and error.code in _NO_DAMAGE else _DAMAGED
        )
    sys.stdout.write(msgspec.json.encode(findings).decode())
    return 0


if __name__ == "__main__":
    sys.exit(_main(sys.argv[1]))
