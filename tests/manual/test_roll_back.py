"""Follows the manual to upgrade a cluster that the previous release created with ``zetcd init``, and to roll it back.

Both versions are installed from wheels, each with the Python that its own manual names.
"""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from tests.compatibility import released
from tests.compatibility.record import PREVIOUS_RELEASE, RELEASES
from tests.manual.blocks import Block, chapters, page_chapters
from tests.manual.conftest import download_packages
from tests.manual.machines import PATH
from tests.manual.site import Site
from tests.manual.terminal import MEMBERS, ROOT, send_wheel
from zetcd import __version__

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(2400),
    pytest.mark.skipif(not released.is_in_history(), reason="the clone lacks the released commit"),
]

CHAPTERS = page_chapters("upgrade.md")


def set_up_with_the_released_version(site: Site, directory: Path) -> None:
    sources = directory / "sources"
    released.extract(sources, revision=RELEASES[PREVIOUS_RELEASE])
    (install,) = chapters((sources / "docs/setup.md").read_text())["Prepare the machines"]
    python = re.search(r"(\S+) -m venv", install.script)[1]
    subprocess.run([python, "-m", "venv", sources / ".venv"], env={"PATH": PATH}, check=True)
    site["node1"].copy(download_packages(directory / "packages", sources), "/srv/packages")
    send_wheel(site, sources, directory / "wheel")
    site.set_up(install)


def upgrade(site: Site, directory: Path) -> None:
    site.type([Block("every", "rm zetcd-*.whl")])
    send_wheel(site, ROOT, directory)
    site.type(CHAPTERS["Upgrade"])


def assert_serving(site: Site, version: str, values: list[str]) -> None:
    """Assert that each member runs ``version``, has ``values`` in its store, and has a running archiver."""
    for name in MEMBERS:
        status = site[name].run("zetcd status --config /etc/zetcd/config.toml -w json")
        assert f'"version": "{version}"' in status
        assert site[name].run("zetcdctl get --prefix / --print-value-only").split() == values
    site.type([Block("", f"zetcd backup mark s3://backups/zetcd {values[-1]} --wait 2m")])
    site.type([Block("every", "systemctl is-active zetcd-archive")])


def test_an_upgraded_cluster_goes_back_with_all_its_keys(site: Site, tmp_path: Path) -> None:
    first = site["node1"]
    set_up_with_the_released_version(site, tmp_path / "old")
    first.run("zetcdctl put /1 founded")
    upgrade(site, tmp_path / "new")
    first.run("zetcdctl put /2 upgraded")
    assert_serving(site, __version__, ["founded", "upgraded"])

    (go_back,) = CHAPTERS["Roll back"]
    first.run(go_back.script)
    first.run("zetcdctl put /3 mixed")
    for name in MEMBERS[1:]:
        site[name].run(go_back.script)

    first.run("zetcdctl put /4 back")
    assert_serving(site, PREVIOUS_RELEASE, ["founded", "upgraded", "mixed", "back"])
