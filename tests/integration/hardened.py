"""Runs a command under the restrictions of a hardened systemd unit: ``python hardened.py WRITABLE COMMAND...``.

This script requires root and libseccomp, and must be started in its own mount namespace. The FATAL_CALLS environment
variable lists additional system calls that kill the calling process.
"""

from __future__ import annotations

import ctypes
import errno
import mmap
import os
import socket
import subprocess
import sys

_ALLOW, _KILL, _ERRNO = 0x7FFF_0000, 0x8000_0000, 0x0005_0000
_MASKED_EQUAL = 7
#: SystemCallFilter=~@resources @privileged, except for the two calls that the manual says to allow.
_FATAL_CALLS = (
    *("ioprio_set", "mbind", "nice", "set_mempolicy", "setrlimit"),
    *("sched_setaffinity", "sched_setattr", "sched_setparam"),
    *("capset", "chown", "fchown", "fchownat", "lchown", "setgroups", "setuid", "mincore"),
)
#: ProcSubset=pid, ProtectProc=invisible, and ProtectSystem=strict with only /run for temporary files.
_MOUNTS = """
mount --rbind "$1" "$1"
mount -o remount,bind,ro /
mount -t tmpfs -o ro none /dev/shm
mount -t tmpfs none /run
mount -t proc -o subset=pid,hidepid=invisible none /proc
"""


class _Comparison(ctypes.Structure):
    _fields_ = (
        ("argument", ctypes.c_uint),
        ("operator", ctypes.c_int),
        ("mask", ctypes.c_uint64),
        ("value", ctypes.c_uint64),
    )


def _filter_system_calls() -> None:
    library = ctypes.CDLL("libseccomp.so.2")
    library.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(library.seccomp_init(_ALLOW))

    def add(action: int, name: str, argument: int = 0, mask: int = 0, value: int = 0) -> None:
        number = library.seccomp_syscall_resolve_name(name.encode())
        test = ctypes.byref(_Comparison(argument, _MASKED_EQUAL, mask, value))
        assert not library.seccomp_rule_add_array(rules, action, number, int(mask > 0), test)

    for name in (*_FATAL_CALLS, *os.environ.get("FATAL_CALLS", "").split()):
        add(_KILL, name)
    # RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
    add(_ERRNO | errno.EAFNOSUPPORT, "socket", 0, 0xFF, socket.AF_NETLINK)
    # MemoryDenyWriteExecute=yes
    both = mmap.PROT_WRITE | mmap.PROT_EXEC
    add(_ERRNO | errno.EPERM, "mmap", 2, both, both)
    add(_ERRNO | errno.EPERM, "mprotect", 2, mmap.PROT_EXEC, mmap.PROT_EXEC)
    # Network volumes such as NFS 3 and 4.1 cannot reserve space.
    add(_ERRNO | errno.EOPNOTSUPP, "fallocate")
    # SMB volumes may not allow file modes to be changed.
    add(_ERRNO | errno.EPERM, "chmod")
    assert not library.seccomp_load(rules)


if __name__ == "__main__":
    mounts = {os.stat(f"/proc/{pid}/ns/mnt").st_ino for pid in (os.getpid(), os.getppid())}  # noqa: PTH116
    assert len(mounts) == 2, "start this with unshare --mount"
    subprocess.run(["sh", "-ec", _MOUNTS, "sh", sys.argv[1]], check=True)
    os.chdir(sys.argv[1])
    _filter_system_calls()
    os.execvpe(sys.argv[2], sys.argv[2:], os.environ | {"TMPDIR": "/run"})
