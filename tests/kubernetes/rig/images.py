"""Builds images with buildah on a dedicated machine, and saves them as archives for the nodes to import.

The zetcd images are built with `make image` and tagged with a digest of the sources. The code is compiled unless
ZETCD_COMPILE is 0.
"""

import hashlib
import os
import ssl
from pathlib import Path

from tests.kubernetes.rig.downloads import locked, python_installer
from tests.kubernetes.rig.machines import Machine
from tests.kubernetes.rig.programs import PROJECT, run
from zetcd import __version__
from zetcd.common.version import API_VERSION

REGISTRY = "localhost"
#: The image names and tags that `make image` uses.
RELEASE_NAME = f"{REGISTRY}/zetcd:{__version__}"
KUBEADM_TAG = f"{API_VERSION}-zetcd.{__version__}"
ETCD_TAG = f"{API_VERSION}-0"
PAUSE = f"{REGISTRY}/pause:1"
_BASE = f"{REGISTRY}/debian:12"
_PYTHON_BASE = f"{REGISTRY}/python:3.15"
_SOURCES = ("deploy/Containerfile", "deploy/image/*", "*.toml", "*.lock", "*.py", "zetcd/**/*.*")
_CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
#: Number of zetcd image archives to retain.
_ARCHIVES_KEPT = 8


def _compiles():
    return os.environ.get("ZETCD_COMPILE") or "1"


class Images:
    def __init__(self, downloads):
        self.directory = downloads / "images"
        self._downloads = downloads

    def archive(self, name):
        """Return the path of an image's archive on the machines."""
        return f"/images/{name.replace('/', '_').replace(':', '_')}.tar"

    def kubernetes_version(self):
        return run(self._downloads / "tools/bin/kubeadm", "version", "-o", "short").stdout.strip()

    def pause(self):
        self._from_file(PAUSE, "scratch", "/usr/bin/catatonit", '["/usr/bin/catatonit", "-P"]')
        return PAUSE

    def control_plane(self):
        version = self.kubernetes_version()
        names = {program: f"{REGISTRY}/{program}:{version}" for program in _CONTROL_PLANE}
        self._base()
        for program, name in names.items():
            self._from_file(name, _BASE, f"/tools/bin/{program}")
        return list(names.values())

    def etcd(self, programs):
        """Build an image that contains etcd's programs, to replace the one that kubeadm would pull."""
        name = f"{REGISTRY}/etcd:{ETCD_TAG}"
        self._base()
        binds = {f"/{each}": (path, "ro") for each, path in programs.items()}
        self._from_file(name, _BASE, " ".join(binds), binds=binds)
        return name

    def zetcd(self):
        """Build an image from the current sources, and return its name and the name of its kubeadm variant."""
        compiles = _compiles()
        digest = hashlib.sha256(compiles.encode())
        for file in sorted(file for each in _SOURCES for file in PROJECT.glob(each)):
            if file.suffix != ".pyc":
                digest.update(file.read_bytes())
        tag = digest.hexdigest()[:12]
        plain, variant = f"{REGISTRY}/zetcd:{tag}", f"{REGISTRY}/etcd:{KUBEADM_TAG}.{tag}"
        self._build(
            plain,
            f"""make -C /project image COMPILE={compiles} BASE={self._base_for(PROJECT)}
            buildah tag {REGISTRY}/etcd:{KUBEADM_TAG} {variant}
            buildah tag {RELEASE_NAME} {plain}""",
        )
        self._remove_old_archives()
        return plain, variant

    def released(self, release, sources):
        """Build a release's image from its source directory, and return the image name."""
        name = f"{REGISTRY}/zetcd:{release}"
        script = f"make -C /project image COMPILE=0 BASE={self._base_for(sources)}"
        self._build(name, script, {"/project": (sources, "ro")})
        return name

    def released_for_kubeadm(self, release, sources):
        """Build the variant of a release's image that replaces etcd's, and return the image name."""
        self.released(release, sources)
        return self.export(f"{REGISTRY}/etcd:{API_VERSION}-zetcd.{release}")

    def from_wheel(self, name, context):
        """Build the image that replaces etcd's, with the wheel in ``dist/release`` of a build context."""
        self._remove_old_archives()
        script = f"""cd /project; buildah build --layers --file deploy/Containerfile --target kubeadm --tag {name} \
            --build-arg BASE={self._base_for(context)} --build-arg COMPILE=0 --build-arg WHEELS=1 ."""
        self._build(name, script, {"/project": (context, "ro")})
        return name

    def export(self, name):
        """Write the archive for an image that has already been built."""
        self._build(name, "")
        return name

    def _remove_old_archives(self):
        unreleased = self.directory.glob(f"*zetcd*{'[0-9a-f]' * 12}.tar")
        for old in sorted(unreleased, key=os.path.getmtime)[:-_ARCHIVES_KEPT]:
            old.unlink()

    def _base(self, name=_BASE, system="base", script=""):
        """Build a substitute for a base image, in which pip trusts the same CAs as the host, and return its name."""
        self._build(
            name,
            f"""container=$(buildah from scratch); root=$(buildah mount "$container")
            tar -C /downloads/{system} --exclude './dev/*' -c . | tar -C "$root" -x
            {script}
            cp /etc/host-authorities.crt "$root/etc/"
            printf '[global]\\ncert = /etc/host-authorities.crt\\n' > "$root/etc/pip.conf"
            buildah commit --rm "$container" {name}""",
            {f"/downloads/{each}": (self._downloads / each, "ro") for each in (system, "python")},
        )
        return name

    def _base_for(self, sources):
        """Build the substitute for the base image that the Containerfile in ``sources`` names, and return its name."""
        if "library/debian:" in Path(sources, "deploy/Containerfile").read_text():
            return self._base()
        return self._base(_PYTHON_BASE, "trixie", python_installer("/downloads/python"))

    def _from_file(self, name, base, file, entrypoint="[]", binds=None):
        self._build(
            name,
            f"""container=$(buildah from {base})
            buildah copy "$container" {file} /usr/bin/
            buildah config --env PATH=/usr/bin --entrypoint '{entrypoint}' "$container"
            buildah commit --rm "$container" {name}""",
            binds,
        )

    def _build(self, name, script, binds=None):
        """Run a script that builds the image ``name``, unless the image's archive already exists."""
        archive = self.archive(name)
        with locked(self.directory / "lock"):
            if (self.directory / Path(archive).name).exists():
                return
            print(f"rig: building {name}", flush=True)
            script = f"""export STORAGE_DRIVER=overlay BUILDAH_ISOLATION=chroot
                {script}
                rm -f /images/next; buildah push {name} docker-archive:/images/next:{name}
                mv /images/next {archive}"""
            shown = {
                "/project": (PROJECT, "ro"),
                "/images": (self.directory, "rw"),
                "/etc/resolv.conf": ("/etc/resolv.conf", "ro"),
                "/etc/host-authorities.crt": (ssl.get_default_verify_paths().cafile, "ro"),
            }
            builder = Machine(self._downloads, self._downloads / "builder")
            builder.run_once(["bash", "-euc", script], shown | (binds or {}))
