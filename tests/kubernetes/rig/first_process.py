"""The first process of a machine: mounts its root, enters it, and becomes the machine's command.

It runs in new namespaces, as ``first_process.py PLAN``, with the JSON that `machines.py` writes.
The kernel's settings belong to the whole host, so a machine can write only those of its own network.
"""

import json
import os
import socket
import stat
import subprocess
import sys
from pathlib import Path

#: The kubelet writes these unless it finds them so. It gets files with these values instead.
_KUBELET_EXPECTS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1_000_000,
    "kernel/keys/root_maxbytes": 25_000_000,
}
#: The kubelet must be able to open kmsg.
_DEVICE_LINKS = {
    "kmsg": "null",
    "ptmx": "pts/ptmx",
    "fd": "/proc/self/fd",
    "stdin": "fd/0",
    "stdout": "fd/1",
    "stderr": "fd/2",
}


def mount(*arguments):
    subprocess.run(["mount", *arguments], check=True)


def new(kind, target, options="rw"):
    target.mkdir(parents=True, exist_ok=True)
    mount("-t", kind, "-o", options, kind, target)


def bind(source, target, options="rw"):
    if Path(source).is_dir():
        target.mkdir(parents=True, exist_ok=True)
    elif not target.exists():
        target.touch()
    mount("--bind", "-o", options, source, target)


def make_devices(dev):
    new("tmpfs", dev, "mode=755")
    for name in ("null", "zero", "full", "random", "urandom", "tty"):
        os.mknod(dev / name, stat.S_IFCHR, Path("/dev", name).stat().st_rdev)
        (dev / name).chmod(0o666)
    new("devpts", dev / "pts", "newinstance,ptmxmode=666")
    new("tmpfs", dev / "shm")
    for name, target in _DEVICE_LINKS.items():
        (dev / name).symlink_to(target)


def show_kernel(root, plan):
    new("proc", root / "proc")
    for part in (root / "proc/sys").iterdir():
        if not (part.name == "net" and plan["has_network"]):
            bind(part, part, "ro")
    for name, value in _KUBELET_EXPECTS.items():
        file = root / "run" / name.replace("/", ".")
        file.write_text(f"{value}\n")
        bind(file, root / "proc/sys" / name, "ro")
    new("sysfs", root / "sys", "ro")
    new("tmpfs", root / "sys/fs/cgroup", "mode=755")
    for controller, directory in plan["cgroups"].items():
        bind(directory, root / "sys/fs/cgroup" / controller)


def main(plan):
    disk = Path(plan["disk"])
    root = disk / "root"
    mount("--make-rprivate", "/")
    new("overlay", root, f"lowerdir={plan['lower']},upperdir={disk}/upper,workdir={disk}/work")
    new("tmpfs", root / "run", "mode=755")
    make_devices(root / "dev")
    show_kernel(root, plan)
    for target, (source, options) in plan["binds"].items():
        bind(source, root / target.lstrip("/"), options)
    socket.sethostname(disk.name)
    (root / "host").mkdir(exist_ok=True)
    os.chdir(root)
    subprocess.run(["pivot_root", ".", "host"], check=True)
    os.chdir("/")
    subprocess.run(["umount", "--lazy", "/host"], check=True)
    # Only among this machine's mounts: they were made private above.
    mount("--make-rshared", "/")
    Path("/run/booted").touch()
    os.execvp(plan["command"][0], plan["command"])


if __name__ == "__main__":
    main(json.loads(sys.argv[1]))
