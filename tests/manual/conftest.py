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
from tests.manual.site import Site, booted_site
from tests.manual.systemd_machines import why_no_systemd

ROOT = Path(__file__).parents[2]


def download_packages(directory: Path, sources: Path = ROOT) -> Path:
    """Download zetcd's dependencies into ``directory``, because the machines cannot reach the package index."""
    pip = [str(sources / ".venv/bin/pip"), "download", "--quiet", "--dest", str(directory)]
    code, said = run_bounded([*pip, "--requirement", "requirements.lock"], sources, 300)
    if code == 0:
        # Download the `backup` extra separately, because pip does not allow mixing requirements with and without
        # hashes.
        extra = [f"{name}=={version(name)}" for name in ("obstore", "pyrage")]
        code, said = run_bounded([*pip, *extra], ROOT, 300)
    if code != 0:
        pytest.skip(f"packages cannot be had here: {said.strip()[-300:]}")
    return directory


@pytest.fixture(scope="session")
def packages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the directory that contains zetcd's dependencies."""
    return download_packages(tmp_path_factory.mktemp("packages"))


@pytest.fixture(scope="module")
def site(packages: Path) -> Iterator[Site]:
    """Yield empty machines that run systemd. Each test file gets a fresh set."""
    if (reason := why_no_systemd()) is not None:
        pytest.skip(reason)
    with booted_site(packages) as booted:
        yield booted


@pytest.fixture(scope="module")
def cluster(packages: Path) -> Iterator[dict[str, Machine]]:
    """Yield machines for a manually configured cluster. Each test file gets a fresh set."""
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
