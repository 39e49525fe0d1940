"""Tests that the overview matches `zetcdctl status` in every golden scenario and while members are killed."""

from __future__ import annotations

import json

import msgspec
import pytest
from playwright.sync_api import expect

from tests.console.browser import press, url_of
from tests.console.clients import zetcdctl
from tests.datadriven.health_scenarios import SCENARIOS, handle
from tests.datadriven.health_text import NOW, described, view_of
from tests.datadriven.runner import run
from zetcd.health import assess
from zetcd.health.overview import ArchiveStatus, CallLatency, MemberDetails, Overview, ProcessInfo
from zetcd.health.verdict import Standby
from zetcd.health.verdict.text import verdict_text

pytestmark = pytest.mark.timeout(600)

UNKNOWN = "\N{EN DASH}"


def golden_verdicts():
    found = {}

    def note(command):
        verdict = assess(view_of(described(command.body)), NOW)
        found[verdict] = None
        return handle(command)

    for path in SCENARIOS:
        run(path, note)
    return list(found)


def open_with(page, node, overviews):
    """Open the console with the member's overview response replaced by the last item in `overviews`."""

    def answer(route):
        route.fulfill(json={"overview": msgspec.json.encode(overviews[-1]).decode()})

    page.route("**/overview", answer)
    page.goto(url_of(node))


def test_page_and_command_say_the_same_in_every_golden_scenario(page, node):
    verdicts = golden_verdicts()
    assert len({each.status for each in verdicts}) == 5
    overviews = [Overview(time=NOW, verdict=verdicts[0])]
    open_with(page, node, overviews)
    cells = page.locator("td:is([data-heading=Role], [data-heading=State])")
    for verdict in verdicts:
        overviews.append(Overview(time=NOW, verdict=verdict))
        # Make the page poll immediately.
        page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
        summary, table, *findings = verdict_text(verdict).split("\n\n")
        said = " ".join([summary, *findings]).replace("`", "")
        for command, title in (("top", "Top"), ("du", "Sizes"), ("status", "Overview")):
            said = said.replace(f"  zetcdctl {command}", title)
        expect(page.locator(".verdict")).to_have_text(said, use_inner_text=True)
        states = [word for line in table.splitlines()[1:] for word in line.split()[2:4]]
        expect(cells).to_have_text(states)


def test_an_alarm_shows_on_every_page_and_its_advice_links_to_pages(page, node):
    full, healthy = (
        Overview(time=NOW, verdict=assess(view_of(described(f"a leader {words}")), NOW))
        for words in ("store=100 alarm=NOSPACE", "store=1")
    )
    overviews = [full]
    open_with(page, node, overviews)
    for title in ("Keys", "Sizes", "Watch", "Leases", "Top"):
        page.locator("header").get_by_role("link", name=title).click()
        expect(page).to_have_title(f"{title} · zetcd")
        expect(page.locator(".alerts")).to_contain_text("NOSPACE")
    page.get_by_role("link", name="See what to do").click()
    page.locator(".verdict").get_by_role("link", name="Sizes").click()
    expect(page.locator("h1")).to_have_text("Sizes")
    overviews.append(healthy)
    page.goto(url_of(node, "leases"))
    expect(page.locator(".alerts")).to_be_empty()


def test_a_standby_shows_its_role_and_lag(page, node):
    verdict = golden_verdicts()[0]
    overviews = [Overview(time=NOW, verdict=verdict)]
    open_with(page, node, overviews)
    rows = page.locator("dt:text-is('Role') + dd, dt:text-is('Behind source') + dd")
    for standby, texts in (
        (Standby("open", is_following=True, lag_seconds=0.14), ["standby", "0.1 s"]),
        (
            Standby("held", is_following=False, lag_seconds=12.0),
            ["standby, cutover held", "12.0 s, and not following"],
        ),
        (None, []),
    ):
        shown = msgspec.structs.replace(verdict, standby=standby)
        overviews.append(Overview(time=NOW, verdict=shown))
        page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
        expect(rows).to_have_text(texts)
    expect(page.get_by_text("History since")).to_be_visible()


def test_the_slow_process_and_the_archive_are_shown_and_names_stay_text(page, node):
    details = MemberDetails(
        id="a1",
        uptime_seconds=7200,
        memory_bytes=0,
        connections=0,
        fsync_ms=None,
        processes=(ProcessInfo("apply-0", "ready", problem="apply-0 is slow."),),
        archive=ArchiveStatus(3, NOW, 2, "proof FAILED", True, ("prune",)),
        latency=CallLatency(write_median_ms=2, write_p99_ms=300, disk_ms=1.5, core_ms=0),
    )
    verdict = assess(view_of(described("<u>a\\u202e leader")), NOW)
    open_with(page, node, [Overview(time=NOW, verdict=verdict, details=(details,))])
    expect(page.locator(".problem")).to_have_text("<u>a\\u{202e}: apply-0 is slow.")
    expect(page.get_by_role("table", name="Calls").locator("td")).to_have_text(
        ["<u>a\\u{202e}", UNKNOWN, "2 ms / 300 ms", "1.5 ms", UNKNOWN, "0 ms", UNKNOWN]
    )
    expect(page.locator("section:has(> h2:text-is('Archive')) dd")).to_contain_text(
        ["<u>a", "3 s", "20", "2", "proof FAILED", "prune"]
    )


@pytest.mark.parametrize(
    ("words", "colour"),
    [("store=50", "blue"), ("store=85", "warn"), ("store=100 alarm=NOSPACE", "bad")],
)
def test_the_bar_of_the_store_has_the_colour_of_the_verdict(page, node, words, colour):
    verdict = assess(view_of(described(f"a leader {words}")), NOW)
    open_with(page, node, [Overview(time=NOW, verdict=verdict)])
    expected = page.evaluate(
        """(name) => {
          const probe = document.head.appendChild(document.createElement("span"));
          probe.style.color = `var(--${name})`;
          return getComputedStyle(probe).color;
        }""",
        colour,
    )
    expect(page.get_by_label("Share of the quota")).to_have_css("color", expected)


def test_an_archive_is_listed_once_with_all_of_its_members(page, node):
    def details(name, lag, archive):
        return MemberDetails(
            id=name,
            uptime_seconds=1,
            memory_bytes=0,
            connections=0,
            fsync_ms=None,
            processes=(),
            archive=ArchiveStatus(lag, NOW, 0, "never proved", False, (), archive),
        )

    members = (details("x", 300, "one"), details("y", 3, "one"), details("z", 5, "other"))
    verdict = assess(view_of(described("a leader")), NOW)
    open_with(page, node, [Overview(time=NOW, verdict=verdict, details=members)])
    archives = page.locator("section:has(> h2:text-is('Archive')) dl")
    expect(archives).to_have_count(2)
    expect(archives.first.locator("dd")).to_contain_text(["x and y", "3 s", "x. Check that"])


@pytest.mark.parametrize("scheme", ["tcp", "http"])
def test_zetcdctl_has_the_same_calls(node, client, scheme):
    url = node.endpoint if scheme == "tcp" else f"http://127.0.0.1:{node.client_port}"
    base = f"ctl-{scheme}/"
    revision = client.put(f"{base}a/b".encode(), b"one").header.revision
    client.put(f"{base}c\\\x1b".encode())
    client.delete(f"{base}a/b".encode())

    def lines(*arguments):
        return zetcdctl(f"--endpoints={url}", *arguments).splitlines()

    assert lines("children", base, f"--rev={revision + 1}") == [
        f"{base}a/  (1 key)",
        f"{base}c\\\\\\x1b",
    ]
    assert [line.split()[:3] for line in lines("history", f"{base}a/b")[1:3]] == [
        [str(revision + 2), "deleted", "-"],
        [str(revision), "created", "3"],
    ]
    overview = json.loads(lines("overview", "-w", "json")[0])
    assert "raft-0" in [each["name"] for each in overview["details"][0]["processes"]]


def test_the_sentences_follow_members_that_are_killed_and_come_back(page, cluster, client):
    own, second, third = cluster.nodes
    client.put(b"kept", b"still here")
    page.goto(url_of(own))
    headline, events = page.locator("h1"), page.locator(".events")
    press(page, "node2")
    expect(page.get_by_role("table", name="Processes of node2")).to_contain_text("raft-0")
    try:
        third.kill()
        expect(headline).to_have_text("One more failure could stop writes.")
        expect(page.locator(".verdict")).to_contain_text("node2 is not responding.")
        second.kill()
        expect(headline).to_have_text("Writes through node0 are stopped.")
        expect(events).to_contain_text("node1 stopped responding.")
        page.goto(url_of(own, "keys?key=kept"))
        expect(page.locator(".value")).to_have_text("still here")
        expect(page.get_by_text("this member's local data, which may be stale")).to_be_visible()
        expect(page.locator(".alerts")).to_contain_text("Writes through node0 are stopped.")
        page.goto(url_of(own))
        expect(events).to_be_visible()
        own.kill()
        expect(headline).to_have_text("This member is not responding.")
        expect(page.get_by_text("The data below was last updated at")).to_be_visible()
    finally:
        for node in cluster.nodes:
            if not node.is_running:
                node.start()
        cluster.wait_serving()
    expect(page.locator(".verdict")).to_contain_text("All 3 voting members are ok.")
