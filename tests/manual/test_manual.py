"""Every command of the operator's pages is typed, in the order of `blocks.ORDER`, on machines like theirs."""

from __future__ import annotations

import os
import shutil
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.bounded import run_bounded
from tests.manual.blocks import Block, operators_chapters
from tests.manual.machines import Machine, deliver

ROOT = Path(__file__).parents[2]
CHAPTERS = operators_chapters()
#: It needs a cluster that an earlier version founded: test_roll_back.py types it.
ROLL_BACK = CHAPTERS.pop("Roll back")
#: The machines of the cluster; another one joins in a chapter of its own.
MEMBERS = ("node1", "node2", "node3")


def type_block(cluster: dict[str, Machine], block: Block) -> None:
    """Type the block where it says, and deliver what it sends."""
    if block.where == "checkout":
        type_in_checkout(cluster, block.script)
        return
    names = {"everywhere": list(cluster), "every": MEMBERS, "each": MEMBERS, "": MEMBERS[:1]}.get(
        block.where, [block.where]
    )
    with ThreadPoolExecutor(1 if block.where == "each" else len(names)) as pool:
        list(pool.map(lambda name: cluster[name].run(block.script), names))
    for name in names:
        deliver(cluster, cluster[name].path("/run"))


def type_in_checkout(cluster: dict[str, Machine], script: str) -> None:
    """Type ``script`` in this repository."""
    with tempfile.TemporaryDirectory() as directory:
        folder = Path(directory)
        shutil.copy(Path(__file__).with_name("scp.sh"), folder / "scp")
        (folder / "scp").chmod(0o755)
        environment = {"PARCELS": directory, "PATH": f"{directory}:{os.environ['PATH']}"}
        code, said = run_bounded(["bash", "-euc", script], ROOT, 1800, environment)
        assert code == 0, said[-8000:]
        deliver(cluster, folder)


def lose_the_fourth_member(cluster: dict[str, Machine]) -> None:
    """Stop the member that was added."""
    cluster["node4"].run("systemctl stop zetcd")


def lose_two_machines(cluster: dict[str, Machine]) -> None:
    """Leave one member of three."""
    for name in MEMBERS[1:]:
        cluster[name].run("systemctl stop zetcd; rm -r /var/lib/zetcd/data")


def fill_the_store(cluster: dict[str, Machine]) -> None:
    """Write until the quota is reached, on the machine that is left."""
    cluster["node1"].run("""
sed -i '/ENDPOINTS/s/=.*/=https:\\/\\/node1:2379/' /etc/profile.d/zetcd.sh
sed -i 's/^quota-backend-bytes = .*/quota-backend-bytes = 16777216/' /etc/zetcd/config.toml
systemctl restart zetcd
. /etc/profile.d/zetcd.sh
head -c 900000 /dev/urandom | base64 -w0 >/tmp/much
for n in $(seq 30); do zetcdctl put /too/much/$n </tmp/much || exit 0; done
echo "the quota was not reached"
exit 1
""")


#: What has gone wrong before a chapter speaks of it.
MISHAPS = {
    "Replace a member": lose_the_fourth_member,
    "Lost quorum": lose_two_machines,
    "A full store": fill_the_store,
}


@pytest.mark.integration
@pytest.mark.slow
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("chapter", CHAPTERS)
def test_the_commands_work(cluster: dict[str, Machine], chapter: str) -> None:
    if chapter in MISHAPS:
        MISHAPS[chapter](cluster)
    for block in CHAPTERS[chapter]:
        type_block(cluster, block)
    if list(CHAPTERS).index(chapter) >= list(CHAPTERS).index("Start"):
        assert cluster["node1"].run("zetcdctl get greeting --print-value-only") == "hello\n"
        cluster["node1"].run("zetcdctl put after 'the chapter'")
