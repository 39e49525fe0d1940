"""Runs every command in the administration pages on realistic machines, following `blocks.ORDER`.

The first chapters create the production setup that all later chapters use. It has members running as the zetcd system
user, client certificates, users with passwords, encrypted disks and an archive.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from playwright.sync_api import expect

from tests.bounded import run_bounded
from tests.console.browser import CHROMIUM, PATIENCE_MS, chromium, sign_in
from tests.manual.blocks import Block, operators_chapters
from tests.manual.machines import Machine, deliver

ROOT = Path(__file__).parents[2]
CHAPTERS = operators_chapters()
#: This chapter requires a cluster that was bootstrapped by an earlier version, so test_roll_back.py runs it instead.
ROLL_BACK = CHAPTERS.pop("Roll back")
#: The cluster's initial machines. A fourth one joins in a later chapter.
MEMBERS = ("node1", "node2", "node3")


def type_block(cluster: dict[str, Machine], block: Block) -> None:
    """Run a block on the machines that it specifies, and deliver any files that it sends."""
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
    """Run ``script`` in this repository."""
    with tempfile.TemporaryDirectory() as directory:
        folder = Path(directory)
        shutil.copy(Path(__file__).with_name("scp.sh"), folder / "scp")
        (folder / "scp").chmod(0o755)
        environment = {"PARCELS": directory, "PATH": f"{directory}:{os.environ['PATH']}"}
        code, said = run_bounded(["bash", "-euc", script], ROOT, 1800, environment)
        assert code == 0, said[-8000:]
        deliver(cluster, folder)


def advice(machine: Machine, code: str, command: str) -> list[str]:
    """Wait until the verdict includes the finding and the command, and return the finding's commands.

    Waiting is necessary because the verdict is initially incomplete.
    """
    said = machine.run(f"""
has() {{ grep -q "\\"$1\\"" /tmp/verdict; }}
until zetcdctl status -w json >/tmp/verdict && has {code} && has '{command}'; do sleep 0.2; done
cat /tmp/verdict""")
    finding = next(each for each in json.loads(said)["findings"] if each["code"] == code)
    return [step["command"] for step in finding["steps"] if step["command"]]


def archive_each_second(cluster: dict[str, Machine]) -> None:
    """Archive every second, so that the backup chapters do not have to wait ten seconds each time."""
    cluster["node1"].run("sed -i '/^ExecStart/s/$/ --every 1/' deploy/zetcd-archive.service")


def wait_for_the_archive(cluster: dict[str, Machine]) -> None:
    """Wait until the archive contains data that can be restored."""
    cluster["node1"].run("until zetcd backup get $ARCHIVE greeting; do sleep 0.2; done")


def lose_the_fourth_member(cluster: dict[str, Machine]) -> None:
    """Stop the member that was added, and read its log as the verdict advises."""
    cluster["node4"].run("systemctl stop zetcd")
    replace = "zetcdctl member replace node4"
    start, read_log, last = advice(cluster["node1"], "member-missing", replace)
    assert (start, last) == ("systemctl start zetcd", replace)
    assert "node4" in cluster["node4"].run(read_log)


def lose_two_machines(cluster: dict[str, Machine]) -> None:
    """Destroy two of the three members while a member replacement is in progress."""
    cluster["node1"].run("zetcdctl member replace node3 --even-if-running --no-wait")
    for name in MEMBERS[1:]:
        cluster[name].run("systemctl stop zetcd; rm -r /var/lib/zetcd/data")
    start = "systemctl start zetcd"
    assert advice(cluster["node1"], "no-quorum", start) == [start]


def fill_the_store(cluster: dict[str, Machine]) -> None:
    """Write to the remaining member until it reaches its quota."""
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


def be_on_call(cluster: dict[str, Machine]) -> None:
    """Run the on-call commands that do not appear in any of the manual's command blocks."""
    script = Path(__file__).with_name("on_call.sh").read_text()
    cluster["node1"].run("useradd --create-home --groups zetcd oncall")
    cluster["node1"].run(script, user="oncall")


def be_on_call_as_root(cluster: dict[str, Machine]) -> None:
    """Run the on-call commands that require access to a member's files."""
    cluster["node1"].run(Path(__file__).with_name("on_call_root.sh").read_text())


def open_the_console(cluster: dict[str, Machine]) -> None:
    """Log in as an ordinary user from a browser without a certificate, and then read and watch keys."""
    if CHROMIUM is None:
        pytest.skip("needs Chromium: apt-get install chromium")
    machine = cluster["node1"]
    with (
        machine.running("zetcdctl console", "oncall") as line,
        machine.program(CHROMIUM) as path,
        chromium(path) as browser,
    ):
        page = browser.new_page()
        page.set_default_timeout(PATIENCE_MS)
        address = re.search(r"http\S+", line)[0]
        page.goto(address)
        expect(page.locator("main")).to_contain_text("voting members")
        page.locator("main").get_by_role("button", name="Sign in").click()
        sign_in(page, "alice", "change-me")
        expect(page.get_by_role("heading", name="Events")).to_be_visible()
        page.goto(f"{address}#/keys?key=greeting")
        expect(page.locator(".value")).to_have_text("hello")
        page.goto(f"{address}#/keys?key=after")
        expect(page.get_by_text("Your roles do not allow this.").first).to_be_visible()
        written = json.loads(machine.run("zetcdctl put greeting/1 first -w json"))
        page.goto(f"{address}#/watch?prefix=greeting&from={written['header']['revision']}")
        expect(page.locator("main")).to_contain_text("greeting/1")
        machine.run("zetcdctl put greeting/2 second")
        expect(page.locator("main")).to_contain_text("greeting/2")


#: Extra tasks that are not chapters. They run while the cluster has three healthy members.
TASKS = {"On call": be_on_call, "On call as root": be_on_call_as_root, "Console": open_the_console}
_TITLES = list(CHAPTERS)
_AT = _TITLES.index("Add a member")
STEPS = [*_TITLES[:_AT], *TASKS, *_TITLES[_AT:]]
#: Functions that set up the situation that a chapter assumes, by chapter title.
MISHAPS = {
    "Archive": archive_each_second,
    "See what there is": wait_for_the_archive,
    "Replace a member": lose_the_fourth_member,
    "Lost quorum": lose_two_machines,
    "A full store": fill_the_store,
}


@pytest.mark.integration
@pytest.mark.slow
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("chapter", STEPS)
def test_the_commands_work(cluster: dict[str, Machine], chapter: str) -> None:
    if chapter in MISHAPS:
        MISHAPS[chapter](cluster)
    if chapter in TASKS:
        TASKS[chapter](cluster)
    for block in CHAPTERS.get(chapter, ()):
        type_block(cluster, block)
    if STEPS.index(chapter) >= STEPS.index("Start"):
        assert cluster["node1"].run("zetcdctl get greeting --print-value-only") == "hello\n"
        cluster["node1"].run("zetcdctl put after 'the chapter'")
