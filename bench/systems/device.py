"""A file system on a real block device that can simulate delays, stalls, errors, freezes and power loss.

The file system is mounted on a loop device, and ``device.c`` serves that device's requests from an in-memory image.
Faults therefore affect everything that a real disk would delay: syncs, writeback, the journal, page faults, ``open``
and ``rename``. The server removes the device when the owning process exits, even after SIGKILL. Creating a device
requires root privileges (see `device_missing`).
"""

from __future__ import annotations

import contextlib
import enum
import fcntl
import hashlib
import os
import shutil
import subprocess
import tempfile
from functools import cache
from pathlib import Path
from typing import NamedTuple, Self

from zetcd.runtime.files.memory_file import create_memory_file

_SOURCE = Path(__file__).with_name("device.c")
_MAKE = {
    "ext4": ("mkfs.ext4", "-qF", "-b4096", "-Elazy_itable_init=0,lazy_journal_init=1"),
    "xfs": ("mkfs.xfs", "-qf"),
}
FILE_SYSTEMS = tuple(_MAKE)
_FIFREEZE, _FITHAW = 0xC0045877, 0xC0045878
#: A shell script that unmounts the file system $1 and removes the FUSE file $2. The loop device is released
#: automatically once it is no longer in use.
_UNDO = """exec >/dev/null 2>&1
findmnt --mountpoint "$1" && { fsfreeze --unfreeze "$1"; umount --lazy --no-canonicalize "$1"; }
umount --lazy --no-canonicalize "$2"; rm -f "$2"
"""


class DeviceFailed(Exception):
    """Raised when a device cannot be created or controlled."""


class Usage(NamedTuple):
    """The reads and writes that a device has completed since it was last mounted."""

    requests: int
    written_bytes: int
    #: Cache flushes, which are not included in ``requests``.
    flushes: int


class _Mode(enum.IntEnum):
    WORKING = 0
    STALLED = 1
    FAILING = 2
    POWERLESS = 3


class Device:
    """A context manager for an initially empty, healthy file system that is mounted at ``path`` until `close`.

    If the owning process accesses its own device while it is stalled or frozen, that process cannot even be killed. As
    a safeguard, a stalled or frozen device removes itself if none of its methods is called for ``patience_seconds``.
    """

    def __init__(
        self,
        path: Path,
        file_system: str = "ext4",
        size_bytes: int = 2 << 30,
        patience_seconds: float = 180,
    ) -> None:
        """Create and mount the file system. Blocks only use memory once they have been written."""
        self.path = path.resolve()
        self.file_system = file_system
        self._patience_seconds = patience_seconds
        self._server: subprocess.Popen[bytes] | None = None
        self.path.mkdir(parents=True, exist_ok=True)
        if os.path.ismount(self.path):
            raise DeviceFailed(f"{path} is already a mount point")
        self._image = os.fdopen(create_memory_file(b""), "r+b")
        try:
            self._image.truncate(size_bytes)
            image = self._image.fileno()
            _run(*_MAKE[file_system], f"/proc/self/fd/{image}", pass_fds=(image,))
            self._mount()
        except BaseException:
            self.close()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def is_blocked(self) -> bool:
        """Whether accessing the file system may block until the fault is cleared."""
        return self._mode is _Mode.STALLED or self._is_frozen

    def slow(
        self,
        seconds: float = 0,
        requests_per_second: float = 0,
        bytes_per_second: float = 0,
        flush_seconds: float = 0,
    ) -> None:
        """Make each read and write take ``seconds``, and limit the I/O rates. A rate of 0 means no limit.

        Each flush of the write cache takes ``flush_seconds``.
        """
        self._speed = (seconds, requests_per_second, bytes_per_second, flush_seconds)
        self._send(_Mode.WORKING)

    def stall(self) -> None:
        """Block all I/O requests until `heal`, `fail` or `cut_power` is called."""
        self._send(_Mode.STALLED)

    def fail(self) -> None:
        """Fail all pending and new requests with EIO. The file system may need a `remount` afterward."""
        self._send(_Mode.FAILING)

    def freeze(self) -> None:
        """Freeze the file system until `heal` is called, as ``fsfreeze`` does during a volume snapshot."""
        self._is_frozen = True
        self._send(self._mode)
        self._control(_FIFREEZE)

    def heal(self) -> None:
        """Clear all faults except a power loss. Pending requests complete immediately."""
        self.slow()
        self._thaw()

    def cut_power(self) -> None:
        """Discard all unflushed writes, and fail all requests until `remount` is called."""
        self._send(_Mode.POWERLESS)
        self._thaw()

    def remount(self) -> None:
        """Remount the device with no faults and an empty page cache. All processes using it must have exited."""
        self._unmount()
        self._mount()

    def usage(self) -> Usage:
        """Return the device's I/O statistics."""
        return self._send(self._mode)

    def close(self) -> None:
        """Clear all faults, and remove the device and all of its files."""
        self._unmount()
        self._image.close()

    def _mount(self) -> None:
        # Use a new loop device for each mount, because another mount namespace may still be using the previous one.
        self._speed, self._is_frozen = (0.0, 0.0, 0.0, 0.0), False
        program, image = _program(), self._image.fileno()
        handle, file = tempfile.mkstemp(prefix="zetcd-device-")
        os.close(handle)
        self._undo = ("sh", "-c", _UNDO, "undo", str(self.path), file)
        self._server = subprocess.Popen(
            [program, str(image), file, *self._undo],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
            pass_fds=(image,),
            start_new_session=True,
        )
        self._send(_Mode.WORKING)
        # Give the server real-time priority, because a real disk does not compete for CPU time.
        with contextlib.suppress(PermissionError):
            os.sched_setscheduler(self._server.pid, os.SCHED_FIFO, os.sched_param(1))
        options = "loop,nouuid" if self.file_system == "xfs" else "loop"
        _run("mount", "-t", self.file_system, "-o", options, file, str(self.path))
        self._number = self.path.stat().st_dev
        loop = _run("findmnt", "-no", "SOURCE", "--mountpoint", str(self.path))
        _run("losetup", "--direct-io=on", loop)

    def _unmount(self) -> None:
        server, self._server = self._server, None
        if server is not None:
            # Send an explicit command instead of relying on EOF, because a forked child may still have the pipe open.
            server.communicate(b"end\n")
            if server.returncode:
                _run(*self._undo)
        self._mode, self._is_frozen = _Mode.WORKING, False

    def _send(self, mode: _Mode) -> Usage:
        self._mode = mode
        words = (mode.value, *self._speed, self._patience_seconds if self.is_blocked else 0)
        if self._server is not None:
            with contextlib.suppress(BrokenPipeError):
                self._server.stdin.write(" ".join(map(str, words)).encode() + b"\n")
            if answer := self._server.stdout.readline():
                return Usage(*map(int, answer.split()))
        raise DeviceFailed(f"the server of the device at {self.path} has ended")

    def _thaw(self) -> None:
        if self._is_frozen:
            self._control(_FITHAW)
            self._is_frozen = False
            self._send(self._mode)

    def _control(self, request: int) -> None:
        directory = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            # If the device is no longer mounted, the ioctl would affect the host's own file system.
            if os.fstat(directory).st_dev != self._number:
                raise DeviceFailed(f"the device is no longer mounted at {self.path}")
            fcntl.ioctl(directory, request, 0)
        finally:
            os.close(directory)


@cache
def device_missing() -> str:
    """Return the reason why a `Device` cannot be created on this machine, or "" if it can."""
    if os.geteuid() != 0:
        return "a real slow device needs root"
    needs = "a real slow device needs FUSE, loop devices, gcc, libfuse3-dev, pkg-config, e2fsprogs and xfsprogs"
    if not shutil.which("mkfs.xfs"):
        return needs
    try:
        with tempfile.TemporaryDirectory() as folder, Device(Path(folder), size_bytes=16 << 20):
            return ""
    except DeviceFailed as error:
        return f"{needs}: {error}"


@cache
def _program() -> Path:
    digest = hashlib.sha256(_SOURCE.read_bytes()).hexdigest()[:12]
    program = _SOURCE.parents[2] / f"build/device-{digest}"
    if not program.exists():
        program.parent.mkdir(exist_ok=True)
        made = program.with_suffix(f".{os.getpid()}")
        flags = _run("pkg-config", "--cflags", "--libs", "fuse3").split()
        _run("cc", "-std=gnu23", "-O2", str(_SOURCE), "-o", str(made), *flags, "-lm")
        made.replace(program)
    return program


def _run(*command: str, pass_fds: tuple[int, ...] = ()) -> str:
    try:
        done = subprocess.run(
            command, check=True, capture_output=True, text=True, pass_fds=pass_fds
        )
    except OSError as error:
        raise DeviceFailed(f"cannot run {command[0]}: {error}") from error
    except subprocess.CalledProcessError as error:
        raise DeviceFailed(f"{command[0]} failed: {error.stderr.strip()}") from error
    return done.stdout.strip()
