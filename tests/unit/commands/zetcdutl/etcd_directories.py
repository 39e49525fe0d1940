"""Data directories written by a real etcd.

To record them again, run:

    python -m tests.unit.commands.zetcdutl.etcd_directories DIRECTORY_WITH_ETCD_AND_ETCDCTL

``n1`` to ``n3`` are the members of a cluster that was built up the way kubeadm does it and then stopped. ``killed``
acknowledged `KILLED_WRITES` puts but was killed before any of them reached its store. ``recovered`` is the same
directory after etcd was restarted and stopped.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from bench.systems.member import MemberProcess
from tests.integration.cluster import wait_until

RECORDED = Path(__file__).parents[3] / "testdata" / "etcd-directories.tar.xz"
KILLED_WRITES = 5


def peer_url(number: int) -> str:
    return f"http://127.44.18.{number}:2380"


def kubeadm_settings(number: int) -> dict[str, str]:
    """Return a member's settings, in which the initial cluster omits the members that joined later."""
    return {
        "name": f"n{number}",
        "listen-peer-urls": peer_url(number),
        "initial-advertise-peer-urls": peer_url(number),
        "initial-cluster": ",".join(f"n{each}={peer_url(each)}" for each in range(1, number + 1)),
        "initial-cluster-state": "new" if number == 1 else "existing",
    }


def unpack(directory: Path) -> None:
    with tarfile.open(RECORDED) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(directory)


def _ctl(number: int, *words: str) -> bool:
    command = [f"{sys.argv[1]}/etcdctl", f"--endpoints=127.44.18.{number}:2379", *words]
    return subprocess.run(command, check=False, capture_output=True).returncode == 0


def _start(number: int, directory: Path, *more: str) -> MemberProcess:
    url = f"http://127.44.18.{number}:2379"
    flags = [f"--{key}={value}" for key, value in kubeadm_settings(number).items()]
    flags += [f"--data-dir={directory}", f"--listen-client-urls={url}"]
    command = [f"{sys.argv[1]}/etcd", *flags, f"--advertise-client-urls={url}", *more]
    process = MemberProcess(command, Path(os.devnull))
    wait_until(lambda: _ctl(number, "get", "health"), "etcd serves")
    return process


def _stop(*processes: MemberProcess) -> None:
    for each in processes:
        each.terminate()
        each.wait()


def _record(scratch: Path) -> None:
    members = [_start(1, scratch / "n1")]
    for number in (2, 3):
        add = ("member", "add", f"n{number}", f"--peer-urls={peer_url(number)}")
        wait_until(lambda add=add: _ctl(1, *add), "the member is added")
        members.append(_start(number, scratch / f"n{number}"))
    assert _ctl(1, "put", "precious", "1")
    assert all(_ctl(number, "get", "precious") for number in (1, 2, 3))
    _stop(*members)
    killed = _start(1, scratch / "killed", "--backend-batch-interval=1h")
    assert all(_ctl(1, "put", f"k{each}", "v") for each in range(KILLED_WRITES))
    killed.kill()
    killed.wait()
    shutil.copytree(scratch / "killed", scratch / "recovered")
    _stop(_start(1, scratch / "recovered"))


def _plain(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Exclude the preallocated next WAL file, and most of the zero padding that etcd reserves."""
    entry.uid = entry.gid = entry.mtime = 0
    entry.uname = entry.gname = ""
    entry.size = min(entry.size, 1 << 17)
    return None if entry.name.endswith(".tmp") else entry


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name, tarfile.open(RECORDED, "w:xz") as packed:
        _record(Path(name))
        for path in sorted(Path(name).iterdir()):
            packed.add(path, path.name, filter=_plain)
