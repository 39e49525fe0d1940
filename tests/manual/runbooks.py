"""The steps that test_manual.py runs: the runbooks' chapters, the situations that they assume, and extra checks."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from playwright.sync_api import Page, expect

from tests.console.browser import CHROMIUM, PATIENCE_MS, chromium, sign_in
from tests.manual.blocks import Block, edited, runbook_chapters
from tests.manual.machines import Machine
from tests.manual.site import BUCKET, Site
from tests.manual.terminal import MEMBERS, advice, await_forcing_plan, run_script, send_files


def set_up(site: Site) -> None:
    send_files(site, site.directory / "wheel")
    site.set_up()


def export_the_credentials(site: Site) -> None:
    site.type([Block("vault", BUCKET)])


def delete_the_greeting(site: Site) -> None:
    """Delete the key, and wait until the archive has that change."""
    site["node1"].run("zetcdctl del greeting")
    wait = 'until zetcd backup log "$ZETCD_ARCHIVE" greeting | grep delete; do sleep 1; done'
    site.type([Block("vault", f"timeout 300 sh -c '{wait}'")])


def lose_the_fourth_member(site: Site) -> None:
    """Stop the member that was added, and read its log as the verdict advises."""
    site["node4"].run("systemctl stop zetcd")
    replace = "zetcd join join.secret --replace node4"
    start, read_log, last = advice(site["node1"], "member-missing", replace)
    assert (start, last) == ("systemctl start zetcd", replace)
    assert "node4" in site["node4"].run(read_log)


def lose_two_machines(site: Site) -> None:
    """Destroy two of the three members while a member replacement is in progress."""
    site["node1"].run("zetcdctl member replace node3 --even-if-running --no-wait")
    for name in MEMBERS[1:]:
        site.replace(name)
    start = "systemctl start zetcd"
    assert advice(site["node1"], "no-quorum", start) == [start]
    await_forcing_plan(site["node1"], "zetcd recover --keep node1")


def follow_the_plan(site: Site) -> None:
    """Get the plan again with a report, as for a member that cannot start, and run its commands."""
    site["node1"].run("zetcd survivor -w json >node1.json")
    plan = "zetcd recover /etc/zetcd/config.toml node1.json --keep node1"
    site["node1"].run("\n".join(await_forcing_plan(site["node1"], plan)))
    assert_members(site, MEMBERS[:1])


def fill_the_store(site: Site) -> None:
    """Write to the first member until it reaches its quota."""
    site["node1"].run("""
sed -i -e '/^quota-backend-bytes/d' -e '1a quota-backend-bytes = 8388608' /etc/zetcd/config.toml
systemctl restart zetcd
head -c 1000000 /dev/urandom | base64 -w0 >/tmp/much
for n in $(seq 30); do zetcdctl put /too/much/$n </tmp/much || exit 0; done
echo "the quota was not reached"
exit 1
""")


@contextmanager
def signed_in(machine: Machine, user: str, password: str) -> Iterator[tuple[Page, str]]:
    """Log in to the console from a browser without a certificate, and yield the page and the console's URL."""
    if CHROMIUM is None:
        pytest.skip("needs Chromium: apt-get install chromium")
    with (
        machine.running("zetcdctl console", "root") as line,
        machine.program(CHROMIUM) as path,
        chromium(path) as browser,
    ):
        page = browser.new_page()
        page.set_default_timeout(PATIENCE_MS)
        address = re.search(r"http\S+", line)[0]
        page.goto(address)
        expect(page.locator("main")).to_contain_text("voting members")
        page.locator("main").get_by_role("button", name="Sign in").click()
        sign_in(page, user, password)
        expect(page.get_by_role("heading", name="Events")).to_be_visible()
        yield page, address


def open_the_console_as_an_administrator(site: Site) -> None:
    machine = site["node1"]
    machine.run("zetcd grant bea --admin")
    with signed_in(machine, "bea", machine.run("cat bea/password")) as (page, address):
        page.goto(f"{address}#/keys?key=greeting")
        expect(page.locator(".value")).to_have_text("hello")


def open_the_console(site: Site) -> None:
    """Read and watch keys as an ordinary user."""
    machine = site["node1"]
    with signed_in(machine, "alice", "change-me") as (page, address):
        page.goto(f"{address}#/keys?key=greeting")
        expect(page.locator(".value")).to_have_text("hello")
        page.goto(f"{address}#/keys?key=after")
        expect(page.get_by_text("Your roles do not allow this.").first).to_be_visible()
        written = json.loads(machine.run("zetcdctl put greeting/1 first -w json"))
        page.goto(f"{address}#/watch?prefix=greeting&from={written['header']['revision']}")
        expect(page.locator("main")).to_contain_text("greeting/1")
        machine.run("zetcdctl put greeting/2 second")
        expect(page.locator("main")).to_contain_text("greeting/2")


def assert_members(site: Site, names: tuple[str, ...]) -> None:
    """Assert that exactly these machines are voting members."""
    members = json.loads(site["node1"].run("zetcdctl member list -w json"))["members"]
    assert sorted(each["name"] for each in members if not each.get("isLearner")) == [*names]


def assert_restored(site: Site) -> None:
    """Assert that the restore has discarded the writes after the mark, and has kept the credentials valid."""
    assert_members(site, MEMBERS)
    last = site["node1"].run("zetcdctl get after --print-value-only")
    assert last == "Undo a mistake\n"
    site.type([Block("vault", 'test "$(zetcdctl get greeting --print-value-only)" = hello')])


_CHAPTERS = {title: (page, blocks) for (page, title), blocks in runbook_chapters().items()}
assert len(_CHAPTERS) == len(runbook_chapters()), "two pages have a chapter with the same title"
#: Steps that are not chapters.
_TASKS = {
    "Set up": set_up,
    "On call": lambda site: run_script(site["node1"], "on_call.sh"),
    "Console": open_the_console,
    "Console as an administrator": open_the_console_as_an_administrator,
    "On call with files": lambda site: run_script(site["node1"], "on_call_files.sh"),
}
#: Functions that create the situation that a chapter assumes.
_BEFORE = {
    "Open the archive": export_the_credentials,
    "Undo a mistake": delete_the_greeting,
    "Replace a member": lose_the_fourth_member,
    "Lost quorum": lose_two_machines,
    "A full store": fill_the_store,
}
#: The edits that a chapter tells its reader to make to the commands.
_EDITS = {
    "Restore everything": ("secret && rm recovery", "secret --to-mark before-import && rm recovery")
}
#: Functions that check the result of a chapter.
_AFTER = {
    "Restore everything": assert_restored,
    "Replace a member": lambda site: assert_members(site, (*MEMBERS, "node4")),
    "Remove a member": lambda site: assert_members(site, MEMBERS),
    "Lost quorum": follow_the_plan,
    "Join new machines": lambda site: assert_members(site, MEMBERS),
}
_FIRST, *_ON_CALL = _TASKS
_AT = [*_CHAPTERS].index("Add a member")
STEPS = [_FIRST, *[*_CHAPTERS][:_AT], *_ON_CALL, *[*_CHAPTERS][_AT:]]


def run_step(site: Site, step: str) -> None:
    """Run one of the `STEPS`, and check that the cluster still serves reads and writes."""
    if step in _TASKS:
        _TASKS[step](site)
    else:
        page, blocks = _CHAPTERS[step]
        # A page cannot rely on the variables that another page has set.
        if step == next(title for title, (on, _) in _CHAPTERS.items() if on == page):
            site.close_shells()
        if step in _BEFORE:
            _BEFORE[step](site)
        site.type(edited(blocks, *_EDITS[step]) if step in _EDITS else blocks)
        if step in _AFTER:
            _AFTER[step](site)
    check = f'zetcdctl get greeting --print-value-only; zetcdctl put after "{step}"'
    assert site["node1"].run(check) == "hello\nOK\n"
