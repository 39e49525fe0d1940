"""Opens a member's store in read-only mode without touching any other files in its directory.

LMDB memory-maps its data file, so a bad page number or a truncated file can crash the reader instead of raising an
error. To guard against this, the file is scrubbed in a child process before it is read here.
"""

from __future__ import annotations

import errno
import resource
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
from zetcd.errors import ConfigError, MissingEncryptionKey
from zetcd.offline.check.log_check import Progress, no_progress
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.processes.import_path import child_environment

#: The minimum map size. If the file records a larger size, LMDB uses that instead.
_MAP_BYTES: Final = 1024 * 1024
_DAMAGED: Final = 3
_FINDINGS: Final = "findings: "
#: Errors that do not indicate damage to the store. The child process reports them by exiting with the errno as its exit
#: code.
_NO_DAMAGE: Final = (errno.EACCES, errno.EMFILE, errno.ENFILE, errno.EAGAIN, errno.ENOMEM)
#: The signals that a damaged file can cause. Any other comes from outside, such as the SIGKILL of a memory limit.
_CRASHES: Final = (signal.SIGSEGV, signal.SIGBUS, signal.SIGABRT, signal.SIGFPE, signal.SIGILL)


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
        OSError: the file cannot be opened for a reason other than damage, or the child could not do its work.
    """
    command = [sys.executable, "-Pm", "zetcd.offline.check.store", str(directory)]
    message = ""
    has_started = False
    findings = None
    with subprocess.Popen(  # noqa: S603
        command,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env=child_environment(),
    ) as child:
        # The child process prints progress percentages, followed by either its findings or an error. The interpreter
        # may add warnings at any point.
        for line in map(str.strip, child.stdout or ()):
            if line.isdecimal():
                has_started = True
                progress("store pages", int(line), 100)
            elif line.startswith(_FINDINGS):
                findings = line.removeprefix(_FINDINGS)
            else:
                message = line
    code = child.returncode
    if code == 0 and findings:
        return msgspec.json.decode(findings, type=list[Finding])
    if has_started and code == _DAMAGED:
        return f"the file is damaged: {message or 'it cannot be read'}"
    if has_started and -code in _CRASHES:
        return (
            f"the file is damaged: the process reading it crashed with {signal.Signals(-code).name}"
        )
    raise _failure(directory, code, message)


def _failure(directory: Path, code: int, message: str) -> OSError:
    if code in _NO_DAMAGE:
        return OSError(code, message)
    if -code in list(signal.Signals):
        return OSError(
            f"the process that reads {directory} was stopped by {signal.Signals(-code).name}"
        )
    return OSError(
        f"the process that reads {directory} exited with code {code}: {message or 'no result'}"
    )


def probe(directory: Path, progress: Progress = no_progress) -> str:
    """Return a description of any damage to the store, or an empty string if the store is intact."""
    scrubbed = scrub_in_child(directory, progress)
    if isinstance(scrubbed, str):
        return scrubbed
    return f"the file is damaged: {scrubbed[0]}" if scrubbed else ""


def _scrub(store: LmdbBackend) -> list[Finding]:
    scrub = Scrub()
    shown = 0
    is_done = False
    with store.read() as transaction:
        while not is_done:
            is_done = scrub.step(transaction)
            if (percent := 100 if is_done else int(100 * scrub.progress)) != shown:
                shown = percent
                sys.stdout.write(f"{percent}\n")
                sys.stdout.flush()
    return scrub.findings


def _exit_code(error: Exception) -> int:
    """Blame the file for an error in reading it, unless this process lacked a permission, a resource or a module."""
    number = error.code if isinstance(error, lmdb.Error) else getattr(error, "errno", 0)
    if isinstance(error, MemoryError | ImportError) or number == errno.EPERM:
        return 1
    is_unlimited = resource.getrlimit(resource.RLIMIT_AS)[0] == resource.RLIM_INFINITY
    if is_unlimited and isinstance(error.__cause__, lmdb.MemoryError):
        return _DAMAGED  # The file's header claims a size that no address space can hold.
    return number if number in _NO_DAMAGE else _DAMAGED


def _main(directory: str) -> int:
    # A crash before this first percentage says nothing about the file.
    sys.stdout.write("0\n")
    sys.stdout.flush()
    try:
        with closing(open_store(Path(directory))) as store:
            findings = _scrub(store)
    except ConfigError, MissingEncryptionKey:
        # These errors do not indicate damage, and the caller will get the same error when it opens the store.
        findings = []
    except Exception as error:  # noqa: BLE001 - damaged bytes can make a decoder raise anything
        sys.stderr.write(f"{str(error) or type(error).__name__}\n")
        return _exit_code(error)
    sys.stdout.write(f"{_FINDINGS}{msgspec.json.encode(findings).decode()}\n")
    return 0


if __name__ == "__main__":
    sys.exit(_main(sys.argv[1]))
