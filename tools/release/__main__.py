"""Builds the release artifacts in dist/release and smoke tests each one outside the checkout.

`make release` compiles the portable wheels and makes helm and uv available before running this script. Its argument
is the registry from which the packaged charts pull the image.
"""

from __future__ import annotations

import hashlib
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

from tools.release.wheels import ROOT, outdated
from zetcd import __version__
from zetcd.testing import Cluster

TARGET = ROOT / "dist/release"
#: The name of a portable wheel, which contains its Python's minor version and its architecture.
_PORTABLE = re.compile(r"zetcd-.+-cp3(\d+)-manylinux_\d+_\d+_(\w+)\.whl")
#: The number that identifies each architecture in an ELF header.
_ELF_MACHINES = {"x86_64": 62, "aarch64": 183}

_SERVE = """
import sys
from zetcd.common.compiled import kind_of_modules
from zetcd.testing import Cluster
assert kind_of_modules() == sys.argv[1], kind_of_modules()
with Cluster() as cluster, cluster.client() as client:
    client.put("key", "value")
    assert client.get("key").kvs[0].value == b"value"
"""
_CALL = """
import importlib.util, sys
from zetcd.client import Client
assert importlib.util.find_spec("zetcd.actors") is None
with Client(sys.argv[2]) as client:
    client.put("key", sys.argv[1])
    assert client.get("key").kvs[0].value == sys.argv[1].encode()
"""


def run(folder: Path, *command: str | Path) -> str:
    """Run a command and return its output. Abort the release if the command fails."""
    environment = os.environ | {"PYTHONPATH": "", "ZETCD_COMPILE": "0"}
    done = subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    if done.returncode:
        sys.exit(f"zetcd: {command[0]} failed in {folder}:\n{done.stdout}{done.stderr}")
    return done.stdout


def portable_wheels(root: Path) -> list[Path]:
    """Return this version's wheels from `make wheels`. Abort the release if one cannot be published."""
    wheels = sorted(root.glob(f"dist/all/zetcd-{__version__}-*.whl"))
    problems = [
        f"zetcd: {each} has no manylinux tag, which package indexes require; delete it"
        for each in wheels
        if not _PORTABLE.fullmatch(each.name)
    ]
    if problems := problems or outdated(wheels, root):
        sys.exit("\n".join(problems))
    return wheels


def package_chart(chart: Path, registry: str, target: Path) -> None:
    """Package a copy of a chart whose default image is in ``registry``."""
    with tempfile.TemporaryDirectory(prefix="zetcd-chart-") as folder:
        copy = shutil.copytree(chart, Path(folder, chart.name))
        for values in copy.glob("values.yaml"):
            default, wanted = (f"repository: {each}/zetcd" for each in ("localhost", registry))
            assert default in values.read_text(), f"{chart} has another default image"
            values.write_text(values.read_text().replace(default, wanted))
        run(ROOT, "helm", "package", copy, "--destination", target)


def build(registry: str) -> list[Path]:
    """Build everything except the compiled wheels, which are only copied."""
    shutil.rmtree(TARGET, ignore_errors=True)
    TARGET.mkdir(parents=True)
    for wheel in portable_wheels(ROOT):
        shutil.copy(wheel, TARGET)
    hatchling = (sys.executable, "-m", "hatchling", "build", "--directory", TARGET)
    run(ROOT, *hatchling, "--target", "sdist")
    run(ROOT / "clients/python", *hatchling)
    for chart in sorted(ROOT.glob("charts/*/Chart.yaml")):
        package_chart(chart.parent, registry, TARGET)
    return sorted(TARGET.iterdir())


def install(file: Path, folder: Path, python: str = sys.executable) -> Path:
    """Install a package into a new virtual environment and return the environment's bin directory."""
    uv = (sys.executable, "-m", "uv")
    run(folder, *uv, "venv", "--python", python, "venv")
    # Users must not need a compiler for any dependency.
    wheels_only = ("--only-binary", ":all:") if file.suffix == ".whl" else ()
    run(folder, *uv, "pip", "install", "--python", "venv", *wheels_only, file)
    return folder / "venv/bin"


def try_server(programs: Path, folder: Path, kind: str) -> None:
    """Run a cluster and the commands of an installed server package."""
    run(folder, programs / "python", "-c", _SERVE, kind)
    run(folder, programs / "zetcd", "manual", "troubleshooting")
    for name in ("zetcdctl", "zetcdutl"):
        assert __version__ in run(folder, programs / name, "version"), name


def check_architecture(wheel: Path, machine: str) -> None:
    """Check that a wheel has libraries, and that they are all built for ``machine``."""
    with zipfile.ZipFile(wheel) as archive:
        libraries = (archive.read(each) for each in archive.namelist() if each.endswith(".so"))
        found = {int.from_bytes(each[18:20], "little") for each in libraries}
    assert found == {_ELF_MACHINES[machine]}, f"{wheel.name} has ELF machines {found}"


def try_file(file: Path, folder: Path) -> None:
    """Smoke test a release artifact in an empty directory, the way a user would run it."""
    if file.suffix == ".tgz":
        assert "kind:" in run(folder, "helm", "template", "trial", file), "nothing was rendered"
    elif file.name.startswith("zetcd_client"):
        programs = install(file, folder)
        with Cluster() as cluster:
            run(folder, programs / "python", "-c", _CALL, file.name, cluster.endpoints)
    elif portable := _PORTABLE.fullmatch(file.name):
        minor, machine = portable.groups()
        check_architecture(file, machine)
        if machine == platform.machine():
            try_server(install(file, folder, f"3.{minor}"), folder, "compiled")
    else:
        try_server(install(file, folder), folder, "interpreted")


def main() -> None:
    files = build(sys.argv[1])
    for number, file in enumerate(files, 1):
        print(f"[{number}/{len(files)}] trying {file.name}", flush=True)
        assert __version__ in file.name, f"its version is not {__version__}"
        with tempfile.TemporaryDirectory(prefix="zetcd-release-") as folder:
            try_file(file, Path(folder))
    # Write the checksums last, so that a failed release has none.
    sums = (f"{hashlib.sha256(each.read_bytes()).hexdigest()}  {each.name}\n" for each in files)
    (TARGET / "SHA256SUMS").write_text("".join(sums))
    print(f"zetcd: release {__version__} is in {TARGET}")


if __name__ == "__main__":
    main()
