"""Builds an /opt/zetcd for simulated machines from the build under test, without a package index.

It contains this release and, if asked, 0.5.0, whose units and files differ from those of later releases. Each machine
selects its release with a symbolic link.
"""

from __future__ import annotations

import compileall
import re
import shutil
import subprocess
from contextlib import suppress
from importlib import metadata
from pathlib import Path

import zetcd
from tests.compatibility import released
from tests.compatibility.record import RELEASES
from tests.manual.machines import PYTHON, Machine

ROOT = Path(__file__).parents[2]
CURRENT, PREVIOUS = "current", "0.5.0"
_LINK = "/opt/zetcd-release"
#: 0.5.0 was written for Debian's Python, and calls a function that portable builds of Python lack.
_LIKE_DEBIANS_PYTHON = """import ctypes, os
vars(os).setdefault("memfd_create", lambda name: ctypes.CDLL(None).memfd_create(name.encode(), 1))
"""


def build(directory: Path, *, with_previous: bool) -> None:
    """Create the installation in ``directory``."""
    subprocess.run([PYTHON, "-m", "venv", "--without-pip", directory], check=True)
    (packages,) = directory.glob("lib/python3*/site-packages")
    locked = re.findall(r"^([\w.-]+)==", (ROOT / "requirements.lock").read_text(), re.MULTILINE)
    for name in (*locked, "obstore", "pyrage", "typing_extensions"):
        # The lock file also lists packages for other versions of Python.
        with suppress(metadata.PackageNotFoundError):
            _copy_package(name, packages)
    (packages / "zetcd.pth").write_text(f"{_LINK}\n")
    package = Path(zetcd.__file__).parent
    shutil.copytree(package, directory / CURRENT / "zetcd")
    for library in package.parent.glob("*.so"):
        shutil.copy(library, directory / CURRENT)
    if with_previous:
        released.unpack(directory / PREVIOUS, RELEASES[PREVIOUS])
        (directory / PREVIOUS / "sitecustomize.py").write_text(_LIKE_DEBIANS_PYTHON)
    for release in (CURRENT, PREVIOUS)[: 1 + with_previous]:
        compileall.compile_dir(directory / release, quiet=1)
    for each in metadata.distribution("zetcd").entry_points.select(group="console_scripts"):
        script = directory / "bin" / each.name
        call = f"import sys\nfrom {each.module} import {each.attr}\nsys.exit({each.attr}())\n"
        script.write_text(f"#!/opt/zetcd/bin/python3\n{call}")
        script.chmod(0o755)


def _copy_package(name: str, packages: Path) -> None:
    for each in metadata.files(name) or ():
        if ".." not in each.parts and each.locate().exists():
            (packages / each).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(each.locate(), packages / each)


def select(machine: Machine, release: str) -> None:
    """Make a machine run ``release`` from now on. Like pip, this changes no unit and no configuration."""
    machine.run(
        f"ln -sfn /opt/zetcd/{release} {_LINK}; ln -sf /opt/zetcd/bin/zetcd* /usr/local/bin/"
    )
