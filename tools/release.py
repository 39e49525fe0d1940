"""Builds the release artifacts in dist/release and smoke tests each one outside the checkout.

`make release` compiles the wheel and makes helm available before running this script.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from zetcd import __version__
from zetcd.testing import Cluster

ROOT = Path(__file__).parents[1]
TARGET = ROOT / "dist/release"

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


def build() -> list[Path]:
    """Build everything except the compiled wheel, which is only copied."""
    shutil.rmtree(TARGET, ignore_errors=True)
    TARGET.mkdir(parents=True)
    hatchling = (sys.executable, "-m", "hatchling", "build", "--directory", TARGET)
    run(ROOT, *hatchling, "--target", "sdist")
    run(ROOT / "clients/python", *hatchling)
    (wheel,) = ROOT.glob(f"dist/zetcd-{__version__}-*.whl")
    shutil.copy(wheel, TARGET)
    for chart in sorted(ROOT.glob("charts/*/Chart.yaml")):
        run(ROOT, "helm", "package", chart.parent, "--destination", TARGET)
    return sorted(TARGET.iterdir())


def install(file: Path, folder: Path) -> Path:
    """Install a package into a new virtual environment and return the environment's bin directory."""
    run(folder, sys.executable, "-m", "venv", "venv")
    run(folder, folder / "venv/bin/pip", "install", "--no-compile", file)
    return folder / "venv/bin"


def try_file(file: Path, folder: Path) -> None:
    """Smoke test a release artifact in an empty directory, the way a user would run it."""
    if file.suffix == ".tgz":
        assert "kind:" in run(folder, "helm", "template", "trial", file), "nothing was rendered"
    elif file.name.startswith("zetcd_client"):
        programs = install(file, folder)
        with Cluster() as cluster:
            run(folder, programs / "python", "-c", _CALL, file.name, cluster.endpoints)
    else:
        programs = install(file, folder)
        kind = "compiled" if file.suffix == ".whl" else "interpreted"
        run(folder, programs / "python", "-c", _SERVE, kind)
        run(folder, programs / "zetcd", "manual", "troubleshooting")
        for name in ("zetcdctl", "zetcdutl"):
            assert __version__ in run(folder, programs / name, "version"), name


def main() -> None:
    files = build()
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
