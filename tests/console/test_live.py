"""Tests that live views say when they are not current, resume where they can, and name what they skipped."""

from __future__ import annotations

import contextlib
import itertools
import json
import re

import pytest
from playwright.sync_api import expect

from tests.console.browser import edit, expect_notice, press, restore, save_snapshot, url_of
from tests.console.clients import put_all, zetcdctl
from tests.console.timing import skip_time, wait_for_update
from tests.integration.cluster import Cluster
from zetcd.client import Client

pytestmark = [pytest.mark.timeout(600), pytest.mark.usefixtures("quick_polls")]


@contextlib.contextmanager
def frozen(node):
    node.freeze()
    try:
        yield
    finally:
        node.thaw()


def watch(page, node, query):
    page.goto(url_of(node, f"watch?{query}"))
    expect(page.locator(".age")).to_contain_text("as of")


def test_a_quiet_watch_skips_nothing_over_a_compaction_and_a_reconnect(page, node, client):
    watch(page, node, "prefix=quiet/")
    client.compact([client.put(b"elsewhere").header.revision for _ in range(3)][-1])
    # The first update may have read the cluster's revision before the writes, and the second compares with that.
    for _ in range(3):
        wait_for_update(page)
    pid = node.kill_actor("etcd-gateway-0")
    client.put(b"quiet/a")
    node.wait_actor_back("etcd-gateway-0", pid)
    expect(page.locator("summary")).to_contain_text(["put quiet/a"])
    expect(page.locator(".gaps")).to_be_empty()


def test_a_watch_resumes_after_a_compaction_and_names_the_gap(page, node, client):
    watch(page, node, "prefix=gap/")
    press(page, "Pause")
    first, _, last = (client.put(b"gap/%d" % each).header.revision for each in range(3))
    client.compact(last)
    press(page, "Resume")
    expect(page.locator(".gaps")).to_contain_text(f"Skipped revisions {first:,} to {last - 1:,}")
    client.put(b"gap/3")
    expect(page.locator("summary .mono")).to_have_text(["gap/3", "gap/2"])


def test_a_large_revision_is_shown_in_parts_from_its_start(page, node, client):
    put_all(client, [b"large/%04d" % each for each in range(2500)])
    revision = client.delete_prefix(b"large/").header.revision
    page.goto(url_of(node, f"watch?prefix=large/&from={revision}"))
    names = page.locator("summary .mono")
    for start in (0, 1000):
        if start:
            press(page, "Resume")
        expect(names.first).to_have_text(f"large/{start + 999:04}")
        expect(names.last).to_have_text(f"large/{start:04}")
    expect(page.get_by_text("no longer shows the first 1,000 changes")).to_be_visible()
    press(page, "Skip to now")
    expect(page.locator(".gaps")).to_contain_text(f"Skipped the rest of revision {revision:,}")
    client.put(b"large/new")
    expect(names.first).to_have_text("large/new")


@pytest.mark.parametrize(
    ("status", "body"), [(502, "<h1>Bad Gateway</h1>"), (200, '{"result":{"hea'), (200, "junk\n")]
)
def test_a_watch_outlasts_a_failing_proxy(page, node, client, status, body):
    page.route(
        "**/v3/watch",
        lambda route: route.fulfill(status=status, body=body, content_type="text/html"),
    )
    page.goto(url_of(node, "watch?prefix=proxy/"))
    expect(page.locator(".outdated")).to_contain_text("Trying again")
    client.put(b"proxy/a")
    page.unroute("**/v3/watch")
    expect(page.locator("summary")).to_contain_text(["put proxy/a"])
    expect(page.locator(".outdated")).to_be_empty()


def test_watch_and_top_say_that_their_member_hangs(page, cluster, node, client):
    top = page.context.new_page()
    top.goto(url_of(node, "top"))
    expect(top.locator(".age")).to_contain_text("as of")
    watch(page, node, "prefix=hung/")
    with frozen(node):
        for tab in (page, top):
            expect(tab.locator(".outdated")).to_contain_text(re.compile("Not current.*updated at"))
    cluster.wait_serving()
    client.put(b"hung/a")
    expect(page.locator("summary")).to_contain_text(["put hung/a"])
    for tab in (page, top):
        expect(tab.locator(".outdated")).to_be_empty()


def test_a_watch_notices_that_only_its_stream_hangs(page, node, client):
    # The first stream gets no response, as when a firewall has dropped its connection.
    requests = itertools.count()
    page.route("**/v3/watch", lambda route: next(requests) and route.continue_())
    with page.expect_request("**/v3/watch"):
        page.goto(url_of(node, "watch?prefix=stream/"))
    client.put(b"stream/a")
    expect(page.locator(".outdated")).to_contain_text("Not current")
    skip_time(page, 15)
    expect(page.locator("summary")).to_contain_text(["put stream/a"])
    expect(page.locator(".outdated")).to_be_empty()


def test_a_watch_says_that_its_member_has_no_leader(page, cluster, node, client):
    watch(page, node, "prefix=alone/")
    with frozen(cluster.nodes[1]), frozen(cluster.nodes[2]):
        expect(page.locator(".outdated")).to_contain_text("no leader")
    cluster.wait_serving()
    client.put(b"alone/a")
    expect(page.locator("summary")).to_contain_text(["put alone/a"])
    expect(page.locator(".outdated")).to_be_empty()


def start_again(cluster, file, *flags):
    restore(cluster, file, *flags)
    cluster.nodes[0].start_serving()


def test_a_hidden_key_is_listed_and_watched_and_says_why_it_cannot_be_read(page, tmp_path):
    with Cluster(tmp_path, size=1) as cluster:
        (node,) = cluster.nodes
        with Client(node.endpoint, timeout=60) as client:
            lease = client.lease_grant(60).id
            client.put(b"leader", b"former", lease=lease)
        save_snapshot(node, tmp_path / "copy.db")
        start_again(cluster, tmp_path / "copy.db")
        tab = page.context.new_page()
        watch(tab, node, "key=leader")
        page.goto(url_of(node, "keys"))
        page.get_by_role("link", name="leader", exact=True).first.click()
        expect(page.get_by_text("This key is hidden after a recovery")).to_be_visible()
        revoke = page.locator(".empty .command").inner_text().split()
        zetcdctl(f"--endpoints={node.endpoint}", *revoke[1:])
        expect(tab.locator("summary")).to_contain_text(["delete leader"])
        press(page, "Try again")
        expect(page.get_by_text("This key does not exist.")).to_be_visible()


@pytest.mark.parametrize("flags", [(), ("--bump-revision=0",)], ids=["jumping", "falling"])
def test_an_editor_and_a_key_say_that_the_cluster_was_restored(page, tmp_path, flags):
    with Cluster(tmp_path, size=1, extra='console = "edit"\n') as cluster:
        (node,) = cluster.nodes
        with Client(node.endpoint, timeout=60) as client:
            client.put(b"same", b"1")
            revision = client.put(b"edited", b"a\nb\nc").header.revision
            save_snapshot(node, tmp_path / "copy.db")
            client.put(b"edited", b"lost\nb\nc")
        tab = page.context.new_page()
        tab.goto(url_of(node, "keys?key=same"))
        expect(tab.locator(".value")).to_have_text("1")
        box = edit(page, node, "edited")
        box.fill("lost\nb\nmine")
        start_again(cluster, tmp_path / "copy.db", *flags)
        for each in (page, tab):
            expect(each.locator(".outdated")).to_contain_text("the cluster has been restored")
        press(page, "Save")
        expect(page.get_by_role("alert")).to_contain_text("the cluster was restored")
        expect(box).to_have_value("lost\nb\nmine")
        press(page, f"Overwrite revision {revision:,}")
        expect(page.locator(".value")).to_have_text("lost b mine")
        expect(page.locator(".outdated")).to_be_empty()


@pytest.mark.parametrize(
    ("terms", "revisions", "is_restored"),
    [(60, 5_990_000, True), (1, 5_990_000, False), (60, 10_000, False), (0, 0, False)],
)
def test_a_restore_soon_after_another_is_told_from_writes_and_elections(
    page, node, terms, revisions, is_restored
):
    def header(term, revision):
        return {"cluster_id": "7", "raft_term": str(term), "revision": str(revision)}

    page.goto(url_of(node, "keys"))
    headers = header(32 * 10**6, 32 * 10**11), header(32 * 10**6 + terms, 32 * 10**11 + revisions)
    script = "async (both) => (await import('./api.js')).isRestored(...both)"
    assert page.evaluate(script, headers) is is_restored


def test_an_editor_says_when_its_key_has_changed(page, node, client):
    client.put(b"under/edit", b"old")
    edit(page, node, "under/edit").fill("mine")
    client.put(b"under/edit", b"theirs")
    expect(page.locator(".outdated")).to_contain_text("this key has been changed. Save")


def test_a_watch_keeps_its_lines_and_its_pause_on_back(page, node, client):
    watch(page, node, "prefix=back/")
    client.put(b"back/first", b"1")
    page.locator("summary").click()
    page.get_by_role("link", name="Open the key").click()
    expect(page.locator(".value")).to_have_text("1")
    client.put(b"back/meanwhile")
    page.go_back()
    names = page.locator("summary .mono")
    expect(names).to_have_text(["back/meanwhile", "back/first"])
    press(page, "Pause")
    watch(page, node, "prefix=back/other/")
    page.go_back()
    expect(page.get_by_role("button", name="Resume")).to_be_visible()
    expect(names).to_have_count(2)
    press(page, "Watch")
    expect(names).to_have_count(0)


@pytest.mark.parametrize("view", ["id", "start"])
def test_the_time_left_of_a_lease_falls_and_follows_the_leader(page, node, client, view):
    leases = [client.lease_grant(45).id for _ in range(2)]
    lease = min(leases)
    page.goto(url_of(node, f"leases?{view}={lease:x}"))
    left = page.locator("p:has-text('Time left') > span, td:last-child > span").first
    expect(left).to_have_text(re.compile(r"^\d+ s$"))
    expect(left).not_to_have_text(left.inner_text())
    # Without another answer from the leader, the page would now count the lease as run out.
    with page.expect_response("**/timetolive"):
        skip_time(page, 60)
    expect(left).to_have_text(re.compile(r"^[1-9]\d* s$"))
    for each in leases:
        client.lease_revoke(each)
    skip_time(page, 60)
    expect(left).to_have_text("expired")


def test_a_watch_starts_over_after_each_kind_of_restore(page, tmp_path):
    with Cluster(tmp_path, size=1) as cluster:
        (node,) = cluster.nodes
        file = tmp_path / "copy.db"

        def put(*keys):
            with Client(node.endpoint, timeout=60) as client:
                for key in keys:
                    client.put(key)

        save_snapshot(node, file)
        watch(page, node, "prefix=r/")
        put(b"r/first")
        names = page.locator("summary .mono")
        expect(names).to_have_text(["r/first"])
        # The revision falls, is reused by other writes, and jumps.
        for flags, others in ((["--bump-revision=0"], 0), (["--bump-revision=0"], 5), ([], 0)):
            press(page, "Pause")
            start_again(cluster, file, *flags)
            put(*[b"other"] * others)
            press(page, "Resume")
            expect(names).to_have_count(0)
            expect(page.locator(".gaps")).to_contain_text("The cluster was restored")
            put(b"r/new")
            expect(names).to_have_text(["r/new"])


def test_top_keeps_a_selected_suggestion_and_says_that_it_is_older(page, node):
    def with_advice(route):
        top = json.loads(route.fetch().json()["top"])
        top["advice"] = {"text": "Set a limit:", "command": f"zetcdctl limit set {next(polls)}"}
        route.fulfill(json={"top": json.dumps(top)})

    polls = itertools.count()
    page.route("**/zetcd/top", with_advice)
    page.goto(url_of(node, "top"))
    suggestion = page.locator(".top .command").last
    suggestion.click()
    selected = suggestion.inner_text()
    expect(page.get_by_text("This suggestion is from earlier numbers.")).to_be_visible()
    wait_for_update(page)
    assert page.evaluate("getSelection().toString()").strip() == selected
    page.get_by_role("heading", name="Top").click()
    expect(suggestion).not_to_have_text(selected)
    page.unroute_all(behavior="ignoreErrors")


def test_leases_keep_their_time_until_new_numbers_arrive(page, node, client):
    lease = client.lease_grant(600).id
    page.clock.set_fixed_time("2030-01-01T10:00:00Z")
    page.goto(url_of(node, f"leases?id={lease:x}"))
    shown = page.locator(".age time")
    expect(shown).to_have_attribute("datetime", "2030-01-01T10:00:00Z")
    client.lease_revoke(lease)
    page.clock.set_fixed_time("2030-01-01T11:00:00Z")
    held = []
    page.route("**/leasepage", lambda route: held.append(route))  # noqa: PLW0108 - Playwright cannot wrap a builtin
    press(page, "Refresh")
    expect(page.locator("[aria-busy]")).to_contain_text("Granted for")
    expect(shown).to_have_attribute("datetime", "2030-01-01T10:00:00Z")
    page.unroute("**/leasepage")
    expect(page.get_by_text("This lease does not exist.")).to_be_visible()
    expect(shown).to_have_attribute("datetime", "2030-01-01T11:00:00Z")


def test_a_lease_is_found_by_the_id_that_zetcdctl_prints(page, node, client):
    leases = (0x1234, 0x6940123456789012, 0x694D7A5B3C2E1F0A, -0x7B)
    for lease in leases:
        client.lease_grant(600, lease_id=lease)
        client.put(b"found/%d" % lease, lease=lease)
    listed = zetcdctl(f"--endpoints={node.endpoint}", "lease", "list").splitlines()[1:]
    printed = {int(line, 16): line for line in listed}
    for lease in leases:
        page.goto(url_of(node, f"leases?id={printed[lease]}"))
        found = page.get_by_role("link", name=f"found/{lease}")
        expect(found).to_be_visible()
        for text, result in (
            ("xyz", page.get_by_text("xyz is not a lease id")),
            (printed[lease], found),
        ):
            page.get_by_label("Lease id").fill(text)
            press(page, "Find")
            expect(result).to_be_visible()
        client.lease_revoke(lease)


def test_the_oldest_watches_leave_connections_for_a_save(page, node, client):
    tabs = [page.context.new_page() for _ in range(6)]
    for tab in tabs:
        watch(tab, node, "prefix=crowd/")
    for tab in tabs[:2]:
        expect(tab.get_by_text("only 4 watches at a time")).to_be_visible()
    client.put(b"crowd/a", b"old")
    edit(page, node, "crowd/a").fill("new")
    press(page, "Save")
    expect_notice(page, "Saved")
    expect(tabs[2].locator("summary")).to_have_count(2)
    press(tabs[0], "Resume")
    expect(tabs[0].locator("summary")).to_have_count(2)
    expect(tabs[2].get_by_text("only 4 watches at a time")).to_be_visible()


@pytest.mark.usefixtures("quick_polls")
def test_keys_says_when_its_key_has_changed_and_reads_both_sides_again(page, node, client):
    client.put(b"aging/a", b"one")
    page.goto(url_of(node, "keys?in=aging/&key=aging/a"))
    value, warning, names = (page.locator(each) for each in (".value", ".outdated", "a.leaf"))
    expect(page.locator(".age")).to_contain_text(["as of", "as of"])
    client.put(b"aging/b", b"other")
    client.put(b"aging/a", b"two")
    expect(warning).to_contain_text("this key has been changed")
    expect(value).to_have_text("one")
    page.locator(".right").get_by_role("button", name="Refresh").click()
    expect(value).to_have_text("two")
    expect(names).to_have_text(["a", "b"])
    expect(warning).to_be_empty()
    client.put(b"aging/c")
    names.nth(1).click()
    expect(names).to_have_text(["a", "b", "c"])
    expect(names.nth(1)).to_be_focused()
    expect(value).to_have_text("other")
    client.delete(b"aging/b")
    expect(warning).to_contain_text("this key has been deleted")
    names.nth(1).click()
    expect(page.get_by_text("This key does not exist.")).to_be_visible()
    expect(names).to_have_text(["a", "c"])


def test_refreshing_keys_leaves_an_edit_alone(page, node, client):
    client.put(b"drafted/a", b"old")
    box = edit(page, node, "drafted/a")
    box.fill("draft")
    client.delete(b"drafted/a")
    press(page, "Refresh")
    expect(page.get_by_text("This key does not exist.")).to_be_visible()
    expect(box).to_have_value("draft")
