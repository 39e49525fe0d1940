"""Sets up the manual's example machines, with the checkout and pip packages that a reader would have."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path

import pytest

from tests.bounded import run_bounded
from tests.manual.machines import Machine, machines, why_not

ROOT = Path(__file__).parents[2]


@pytest.fixture(scope="session")
def packages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Download zetcd's dependencies into a directory, because the machines cannot reach the package index."""
    directory = tmp_path_factory.mktemp("packages")
    pip = [
        str(ROOT / ".venv/bin/python"),
        "-m",
        "pip",
        "download",
        "--quiet",
        "--dest",
        str(directory),
    ]
    code, said = run_bounded([*pip, "--requirement", "requirements.lock"], ROOT, 300)
    if code == 0:
        # Download the `backup` extra separately, because pip does not allow mixing requirements with and without
        # hashes.
        extra = [f"{name}=={version(name)}" for name in ("obstore", "pyrage")]
        code, said = run_bounded([*pip, *extra], ROOT, 300)
    if code != 0:
        pytest.skip(f"packages cannot be had here: {said.strip()[-300:]}")
    return directory


@pytest.fixture(scope="module")
def cluster(packages: Path) -> Iterator[dict[str, Machine]]:
    """Yield the manual's example machines. Each test file gets a fresh set."""
    if (reason := why_not()) is not None:
        pytest.skip(reason)
    # Avoid pytest's temporary directory, because its paths are long and it is not deleted when a test fails.
    directory = Path(tempfile.mkdtemp(prefix="zetcd-manual-"))
    try:
        with machines(["node1", "node2", "node3", "node4"], directory) as booted:
            for machine in booted.values():
                machine.copy(packages, "/srv/packages")
                settings = "[global]\\nno-index = true\\nfind-links = /srv/packages\\n"
                machine.run(f"printf '{settings}' >/etc/pip.conf")
            yield booted
    finally:
        shutil.rmtree(directory, ignore_errors=True)
