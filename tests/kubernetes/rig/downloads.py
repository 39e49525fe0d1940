"""Downloads the rig's programs into its directory once, without installing anything on the host.

tools/     Kubernetes, helm and CoreDNS, from conda-forge
machine/   Debian with a container runtime, used as every machine's root file system
base/      a minimal Debian system that substitutes for the debian:12-slim image
trixie/    a minimal Debian 13, which together with python/ substitutes for the python:3.15-slim image
python/    Python, from conda-forge
compose/   docker-compose, from conda-forge, for tests/compose
"""

import fcntl
import os
import shlex
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tests.kubernetes.rig.programs import run

#: Python has its own directory, so that conda-forge's libraries and programs do not hide Debian's.
_PYTHON_PREFIX = "/usr/local/python"
_TOOLS = {
    "tools": (
        *(f"kubernetes-{part}=1.34" for part in ("server", "node", "client")),
        "kubernetes-helm",
        "coredns",
    ),
    "compose": ("docker-compose",),
    "python": ("python=3.15", "--relocate-prefix", _PYTHON_PREFIX),
}
_ROOTS = {
    "base": "python3",
    "trixie": "ca-certificates",
    "machine": "python3,containerd,runc,containernetworking-plugins,iptables,iproute2,catatonit,"
    "buildah,openssl,curl,procps,make,ca-certificates,less",
}
#: The components that are needed to build images.
FOR_IMAGES = ("base", "trixie", "python", "machine")


@contextmanager
def locked(file, *, is_shared=False):
    """Hold an exclusive or shared file lock to coordinate with other processes that use this rig."""
    file.parent.mkdir(parents=True, exist_ok=True)
    with file.open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX)
        yield


def download(directory, components=("tools", *FOR_IMAGES)):
    """Download those of ``components`` that are missing."""
    with locked(directory / "downloads.lock"), ThreadPoolExecutor() as pool:
        # Every machine mounts this directory.
        (directory / "tools").mkdir(exist_ok=True)
        if not (directory / "debootstrap").exists():
            run("apt-get", "download", "debootstrap", cwd=directory)
            (package,) = directory.glob("debootstrap_*.deb")
            run("dpkg", "--extract", package, directory / "debootstrap")
            package.unlink()
        list(pool.map(_once, (directory / name for name in components)))


def python_installer(source):
    """Return a script that installs the downloaded Python in the system at ``$root``, under its official path."""
    return f"""rm -rf "$root{_PYTHON_PREFIX}"; cp -a {shlex.quote(str(source))} "$root{_PYTHON_PREFIX}"
        ln -sf {_PYTHON_PREFIX}/bin/python3 "$root/usr/local/bin/" """


def _once(target):
    done = target.with_suffix(".done")
    if not done.exists():
        print(f"rig: downloading {target}", flush=True)
        shutil.rmtree(target, ignore_errors=True)
        (_bootstrap if target.name in _ROOTS else _install_tools)(target)
        done.touch()


def _install_tools(target):
    run("micromamba", "create", "-y", "-q", "-p", target, "-c", "conda-forge", *_TOOLS[target.name])


def _bootstrap(target):
    """Install Debian inside temporary namespaces, so that no mounts or processes are left behind."""
    usr = target.parent / "debootstrap/usr"
    run(
        *("unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"),
        *(usr / "sbin/debootstrap", "--variant=minbase", f"--include={_ROOTS[target.name]}"),
        *("trixie" if target.name == "trixie" else "bookworm", target),
        env=os.environ | {"DEBOOTSTRAP_DIR": str(usr / "share/debootstrap")},
    )
    for downloaded in (
        *target.glob("var/cache/*/archives/*.deb"),
        *target.glob("var/lib/*/lists/*_*"),
    ):
        downloaded.unlink()
