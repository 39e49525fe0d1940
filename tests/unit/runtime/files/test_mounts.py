"""Tests which mount is found to hold a path."""

import os
from pathlib import Path

import pytest

from zetcd.runtime.files.mounts import mount_of, parse_mounts

ROOT = "20 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw"
VAR = "21 20 8:2 / /var rw - xfs /dev/sda2 rw"
DISK = "22 20 8:16 / /var/lib/zetcd rw - ext4 /dev/sdb rw"
BTRFS = "20 1 0:30 /@ / rw - btrfs /dev/sda1 rw,subvol=/@"

CASES = {
    "no disk": ([ROOT], "/"),
    "a disk": ([ROOT, DISK], "/var/lib/zetcd"),
    "a disk that was mounted before the root": ([DISK, ROOT], "/var/lib/zetcd"),
    "a disk that a later mount hides": ([ROOT, DISK, VAR], "/var"),
    "a longer name": ([ROOT, DISK.replace("zetcd", "zetcd/data2")], "/"),
    "a bind mount": ([ROOT, "22 20 8:1 /volume /var/lib/zetcd rw - ext4 a rw"], "/var/lib/zetcd"),
    "a sandbox": ([ROOT, "30 20 8:1 /var/lib/zetcd /var/lib/zetcd rw - ext4 a rw"], "/"),
    "a sandbox in /var": ([ROOT, VAR, "30 21 8:2 /lib/zetcd /var/lib/zetcd rw - xfs a rw"], "/var"),
    "a sandbox on a disk": (
        [ROOT, DISK, "30 22 8:16 / /var/lib/zetcd rw - ext4 a rw"],
        "/var/lib/zetcd",
    ),
    "a sandbox on Btrfs": (
        [BTRFS, "30 20 0:30 /@/var/lib/zetcd /var/lib/zetcd rw - btrfs a rw"],
        "/",
    ),
    "a root that is its own parent": (["1 1 0:1 / / rw - rootfs rootfs rw"], "/"),
    "a chroot": ([], "/"),
    "a disk in a chroot": ([DISK], "/var/lib/zetcd"),
}


@pytest.mark.parametrize(("lines", "point"), CASES.values(), ids=CASES)
def test_the_mount_that_holds_the_data(lines, point):
    mounts = parse_mounts("\n".join(lines).encode())
    assert mount_of(Path("/var/lib/zetcd/data"), mounts).point == Path(point)


def test_a_mount_point_may_have_any_name():
    (mount,) = parse_mounts(b"2 1 0:9 / /a\\040-\\040\\134\\012\r\xff ro master:2 - tmpfs  rw\n")
    assert (os.fsencode(mount.point), mount.kind) == (b"/a - \\\n\r\xff", "tmpfs")
    assert not mount.is_writable
