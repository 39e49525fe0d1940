"""Builds the virtual machine's disks on the host, where the work is many times faster than under emulation.

The system disk holds Debian. The software disk holds Docker's images, and a copy of /opt/zetcd from each zetcd image.
Both are kept in the directory of the Kubernetes rig, whose tools build the images.
"""

import hashlib
import os
import shutil
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from bench.peers.build import build_program
from tests.compatibility.record import RELEASES
from tests.compatibility.released import open_archive
from tests.kubernetes.rig.downloads import FOR_IMAGES, download, locked, python_installer
from tests.kubernetes.rig.images import KUBEADM_TAG, REGISTRY, Images
from tests.kubernetes.rig.machines import Machine
from tests.kubernetes.rig.programs import PROJECT, run
from tests.kubernetes.rig.waiting import until

EARLIER_RELEASE = "0.6.0"
#: The images on the machine. The current one has the name that the Compose files and the manual use.
IMAGES = {
    "current": f"{REGISTRY}/etcd:{KUBEADM_TAG}",
    "earlier": f"{REGISTRY}/etcd:earlier",
    "etcd": f"{REGISTRY}/etcd:original",
}
_GUEST = Path(__file__).with_name("guest")
#: The files from which an image is built, apart from its wheel.
_CONTEXT = ("deploy/Containerfile", "deploy/image/*", "pyproject.toml", "requirements*.lock")
_PACKAGES = (
    "linux-image-cloud-amd64,systemd-sysv,udev,dbus,libpam-systemd,docker.io,apparmor,"
    "python3,ca-certificates,iproute2,procps,curl,catatonit,zstd"
)
#: Limits the initial RAM disk to the drivers that this machine needs.
_SMALL_INITRD = """cd "$1"; mkdir -p etc/initramfs-tools/conf.d usr/share/initramfs-tools/modules.d
echo MODULES=list > etc/initramfs-tools/conf.d/modules
printf 'virtio_pci\\nvirtio_blk\\n' > usr/share/initramfs-tools/modules.d/disks"""


class Disks(NamedTuple):
    kernel: Path
    initrd: Path
    system: Path
    software: Path


def build_disks():
    """Build whatever is missing or outdated. ZETCD_WHEEL and ZETCD_EARLIER_WHEEL can name existing wheels."""
    rig = Path(os.environ.get("ZETCD_RIG") or PROJECT / "build/rig").resolve()
    download(rig, (*FOR_IMAGES, "compose"))
    root = rig / "vm/machine"
    with locked(rig / "vm/lock"):
        _install_debian(root)
        system = _system_disk(root, rig / "compose/bin/docker-compose", rig / "python")
        software = _software_disk(root.parent, Images(rig))
    return Disks(root / "vmlinuz", root / "initrd.img", system, software)


def _install_debian(root):
    done = root.with_suffix(".done")
    if not done.exists():
        shutil.rmtree(root, ignore_errors=True)
        run(
            *("unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"),
            *("mmdebstrap", "--variant=minbase", "--dpkgopt=force-unsafe-io"),
            *(f"--include={_PACKAGES}", f"--setup-hook={_SMALL_INITRD}", "bookworm", root),
        )
        done.touch()


def _system_disk(root, compose, python):
    # Each copy of /opt/zetcd links to the Python of its image: this one, or Debian's for the earlier release.
    installer = python_installer(python)
    files = [_GUEST / "configure.sh", _GUEST / "agent.py"]
    digest = _digest([installer.encode(), *map(Path.read_bytes, files)])
    disk = root.with_name(f"system-{digest}.img")
    if not disk.exists():
        run("sh", "-ec", installer, env=os.environ | {"root": str(root)})
        run("install", "-D", compose, root / "usr/libexec/docker/cli-plugins/docker-compose")
        run("install", build_program("etcdctl"), root / "usr/local/bin/etcdctl")
        shutil.copy(_GUEST / "agent.py", root / "usr/local/lib")
        run("chroot", root, "/bin/sh", "-e", stdin=(_GUEST / "configure.sh").read_text())
        _make_disk(disk, root)
    return disk


def _software_disk(directory, images):
    wheel = os.environ.get("ZETCD_WHEEL")
    built = {
        "current": _image_of(images, PROJECT, wheel) if wheel else images.export(images.zetcd()[1]),
        "earlier": _earlier_image(images),
        "etcd": images.etcd({e: build_program(e) for e in ("etcd", "etcdctl", "etcdutl")}),
    }
    disk = directory / f"software-{_digest(map(str.encode, built.values()))}.img"
    if not disk.exists():
        with _docker(directory, images) as loader:
            for kind, name in built.items():
                loader.run("docker", "load", "--input", images.archive(name))
                loader.run("docker", "tag", name, IMAGES[kind])
            for kind in ("current", "earlier"):
                loader.run("docker", "create", "--name", kind, IMAGES[kind])
                loader.run("docker", "cp", f"{kind}:/opt/zetcd", f"/var/lib/{kind}")
                loader.run("docker", "rm", kind)
        _make_disk(disk, loader.disk / "lib")
        shutil.rmtree(loader.disk)
    return disk


def _earlier_image(images):
    with tempfile.TemporaryDirectory() as name:
        with open_archive(revision=RELEASES[EARLIER_RELEASE]) as archive:
            archive.extraction_filter = lambda member, _: member
            archive.extractall(name)
        if not (wheel := os.environ.get("ZETCD_EARLIER_WHEEL")):
            pip = (sys.executable, "-m", "pip", "wheel", "--no-deps", "--no-build-isolation", ".")
            run(*pip, cwd=name, env=os.environ | {"ZETCD_COMPILE": "0"})
            (wheel,) = Path(name).glob("*.whl")
        return _image_of(images, Path(name), wheel)


def _image_of(images, sources, wheel):
    files = sorted(file.relative_to(sources) for each in _CONTEXT for file in sources.glob(each))
    tag = _digest(map(Path.read_bytes, [Path(wheel), *(sources / each for each in files)]))
    with tempfile.TemporaryDirectory() as context:
        run("cp", "--parents", *files, context, cwd=sources)
        run("install", "-D", "-t", f"{context}/dist/release", wheel)
        return images.from_wheel(f"{REGISTRY}/etcd:zetcd-wheel.{tag}", context)


@contextmanager
def _docker(directory, images):
    """Run the virtual machine's Docker in namespaces of the host, with an empty /var/lib."""
    loader = Machine(directory, directory / "loader")
    loader.halt()
    shutil.rmtree(loader.disk, ignore_errors=True)
    (directory / "tools").mkdir(exist_ok=True)
    try:
        loader.boot({"/images": (images.directory, "ro")}, is_kept=False)
        options = ("--bridge=none", "--iptables=false", "--storage-driver=overlay2")
        loader.start_service("docker", "dockerd", *options)
        until(lambda: not loader.run("docker", "version", check=False).returncode, "Docker")
        yield loader
    finally:
        loader.halt()


def _make_disk(disk, content):
    """Write an ext4 file system, and delete all but the latest of the disks that it supersedes."""
    superseded = disk.parent.glob(f"{disk.name.partition('-')[0]}-*.img")
    draft = disk.with_name("draft")
    for each in (draft, *sorted(superseded, key=os.path.getmtime)[:-1]):
        each.unlink(missing_ok=True)
    run("mkfs.ext4", "-q", "-E", "lazy_itable_init=0", "-d", content, draft, "20G")
    draft.rename(disk)


def _digest(contents):
    return hashlib.sha256(b"".join(contents)).hexdigest()[:12]
