"""`python -m tools.suites.guard SECONDS NETWORK COMMAND...`: runs a command, and leaves none of its processes behind.

The command is stopped when its time is up, or when the guard's standard input closes. The gate holds the other end of
that pipe and starts the guard in a session of its own, so a part is cleaned up even if the gate is killed.
"""

from __future__ import annotations

import ctypes
import os
import select
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress

import psutil

#: The exit code of a command that had to be stopped. make itself never uses it.
STOPPED = 124
HOST_NETWORK, OWN_NETWORK = "host", "own"
_PR_SET_CHILD_SUBREAPER = 36
#: After Ctrl-C, a suite has this long to remove its clusters, mounts and cgroups.
_TEARDOWN_SECONDS = 90
#: Processes in sessions of their own, such as the server of a slow device, clean up when their owner has ended.
_ORPHAN_SECONDS = 5


def _descendants(group: int | None = None) -> list[psutil.Process]:
    found = []
    for each in psutil.Process().children(recursive=True):
        with suppress(psutil.NoSuchProcess, ProcessLookupError):
            if each.status() != psutil.STATUS_ZOMBIE and group in (None, os.getpgid(each.pid)):
                found.append(each)
    return found


def _end(find: Callable[[], list[psutil.Process]], patience_seconds: float) -> None:
    """Wait for processes to end, and then kill the rest, including any that they start meanwhile."""
    kill_at = time.monotonic() + patience_seconds
    while (left := find()) and time.monotonic() < kill_at + _ORPHAN_SECONDS:
        for each in left if time.monotonic() >= kill_at else ():
            with suppress(psutil.NoSuchProcess):
                each.kill()
        time.sleep(0.05)


def _wait(pid: int, seconds: float) -> int:
    """Return the command's exit code. Orphans are collected too, because tests wait for them to disappear."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        ended, status = os.waitpid(-1, os.WNOHANG)
        if ended == pid:
            return os.waitstatus_to_exitcode(status)
        if not ended and select.select([sys.stdin], [], [], 0.02)[0]:
            break
    return STOPPED


def _enter_own_network() -> subprocess.Popen[bytes]:
    """Move into a new network namespace, and return the process through which it reaches the package registries."""
    host = os.open("/proc/self/ns/net", os.O_RDONLY)
    os.unshare(os.CLONE_NEWNET)
    ready, signalled = os.pipe()
    options = ("--configure", "--mtu=65520", "--disable-host-loopback", f"--ready-fd={signalled}")
    uplink = subprocess.Popen(
        ["nsenter", f"--net=/dev/fd/{host}", "slirp4netns", *options, str(os.getpid()), "uplink"],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        pass_fds=(host, signalled),
    )
    os.close(signalled)
    if not os.read(ready, 1):
        sys.exit("zetcd: slirp4netns could not connect the network namespace")
    return uplink


def main() -> int:
    """Run the command line."""
    seconds, network, *command = sys.argv[1:]
    uplink = _enter_own_network() if network == OWN_NETWORK else None
    # Adopt the orphans, so that a process which has left its session still counts as a descendant.
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    # A background job ignores SIGINT, and the command would inherit that.
    for each in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(each, signal.default_int_handler)
    part = subprocess.Popen(command, stdin=subprocess.DEVNULL, process_group=0)
    code = STOPPED
    with suppress(KeyboardInterrupt):
        code = _wait(part.pid, float(seconds))
    with suppress(ProcessLookupError):
        os.killpg(part.pid, signal.SIGINT)
        os.killpg(part.pid, signal.SIGCONT)
    # From here on, the kernel collects the processes that end.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    _end(lambda: _descendants(part.pid), _TEARDOWN_SECONDS if code == STOPPED else _ORPHAN_SECONDS)
    if uplink:
        uplink.kill()
    _end(_descendants, _ORPHAN_SECONDS)
    return code


if __name__ == "__main__":
    sys.exit(main())
