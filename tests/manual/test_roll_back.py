"""Follows the manual to upgrade from the previous release and roll back, on the production setup.

Both versions are installed from wheels.
"""

from __future__ import annotations

import sys
import tarfile
from pathlib import Path

import pytest

from tests.bounded import run_bounded
from tests.compatibility import released
from tests.compatibility.record import PREVIOUS_RELEASE, RELEASES
from tests.manual.blocks import Block
from tests.manual.machines import HOME, Machine
from tests.manual.test_manual import (
    CHAPTERS,
    MEMBERS,
    ROLL_BACK,
    ROOT,
    archive_each_second,
    type_block,
)
from zetcd import __version__

pytestmark = [
    pytest.mark.integration,
    pytest.mark.slow,
    pytest.mark.timeout(2400),
    pytest.mark.skipif(not released.is_in_history(), reason="the clone lacks the released commit"),
]


def send_wheel(members: dict[str, Machine], sources: Path, directory: Path) -> None:
    """Build an uncompiled wheel from ``sources`` and copy it to each member."""
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(directory)]
    code, said = run_bounded(build, sources, 300, {"ZETCD_COMPILE": "0"})
    assert code == 0, said
    for machine in members.values():
        machine.copy(directory, HOME)


def found_with_the_released_version(members: dict[str, Machine], directory: Path) -> None:
    with released.open_archive(revision=RELEASES[PREVIOUS_RELEASE]) as archive:
        archive.extraction_filter = getattr(tarfile, "fully_trusted_filter", None)
        archive.extractall(directory / "sources")
    send_wheel(members, directory / "sources", directory / "wheel")
    for machine in members.values():
        machine.copy(ROOT / "deploy", f"{HOME}/deploy")
    _, install = CHAPTERS["Install"]
    start, name_endpoints, _ = CHAPTERS["Start"]
    make_key, use_key = CHAPTERS["Encrypted disks"]
    # Configure the key before the first start to avoid a rolling restart.
    configure = start.script.partition("systemctl")[0]
    start = Block("every", configure + use_key.script)
    for block in (install, *CHAPTERS["TLS"], name_endpoints, make_key, start):
        type_block(members, block)
    members["node1"].run("zetcdctl put /1 founded")
    archive_each_second(members)
    for block in (*CHAPTERS["Users"], *CHAPTERS["Archive"]):
        type_block(members, block)


def upgrade(members: dict[str, Machine], directory: Path) -> None:
    keep = "mkdir old; mv zetcd-*.whl old/; cp /etc/zetcd/config.toml old/"
    type_block(members, Block("every", keep))
    send_wheel(members, ROOT, directory)
    for block in CHAPTERS["Upgrade"]:
        type_block(members, block)


def assert_serving(members: dict[str, Machine], version: str, values: list[str]) -> None:
    """Assert that each member runs ``version`` and has ``values`` in its store."""
    for name, machine in members.items():
        status = machine.run("zetcd status --config /etc/zetcd/config.toml -w json")
        assert f'"version": "{version}"' in status
        get = f"zetcdctl --endpoints https://{name}:2379 get --prefix / --print-value-only"
        assert machine.run(get).split() == values


def test_an_upgraded_cluster_goes_back_with_all_its_keys(
    cluster: dict[str, Machine], tmp_path: Path
) -> None:
    members = {name: cluster[name] for name in MEMBERS}
    first, second, third = members.values()
    found_with_the_released_version(members, tmp_path / "old")
    upgrade(members, tmp_path / "new")
    first.run("zetcdctl put /2 upgraded")
    assert_serving(members, __version__, ["founded", "upgraded"])

    # The previous release uses the same data formats, so the rollback requires no preparation.
    _, go_back = ROLL_BACK
    first.run(go_back.script)
    first.run("zetcdctl put /3 mixed")
    second.run(go_back.script)
    third.run(go_back.script)

    first.run("zetcdctl put /4 back")
    assert_serving(members, PREVIOUS_RELEASE, ["founded", "upgraded", "mixed", "back"])
    type_block(members, CHAPTERS["Save snapshots"][0])
