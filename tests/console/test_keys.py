"""Tests viewing keys, key history, watches and leases in the console."""

from __future__ import annotations

from urllib.parse import quote_from_bytes

import pytest
import yaml
from playwright.sync_api import expect

from tests.console.browser import OBJECTS, press, put_objects, url_of
from tests.console.clients import put_all

pytestmark = pytest.mark.timeout(600)


def test_one_level_at_a_time_with_search_and_further_pages(page, node, client):
    put_all(client, [b"many/wide/%03d" % number for number in range(150)] + [b"many/one"])
    page.goto(url_of(node, "keys?in=many/"))
    names = page.locator(".names a")
    expect(names).to_have_text(["one", "wide/ 100+ keys"])
    names.last.click()
    expect(names).to_have_count(100)
    press(page, "Show more")
    expect(names).to_have_count(150)
    page.get_by_role("link", name="All keys").click()
    expect(names.filter(has_text="many/")).to_be_visible()
    page.get_by_role("searchbox").fill("many/wide/14")
    expect(names).to_have_text([str(number) for number in range(140, 150)])
    page.get_by_role("searchbox").fill("x")
    expect(page.get_by_text("No key begins with many/wide/x")).to_be_visible()


def test_json_is_indented_without_losing_a_digit_and_binary_is_hex(page, node, client):
    client.put(b"forms/json", b'{"id":12345678901234567890,"a":[],"id":"{,\\""}')
    client.put(b"forms/binary", b"\0\xffab")
    page.goto(url_of(node, "keys?key=forms/json"))
    value = page.locator(".value")
    assert (
        value.text_content() == '{\n  "id": 12345678901234567890,\n  "a": [],\n  "id": "{,\\""\n}'
    )
    page.get_by_role("link", name="binary").click()
    expect(value).to_have_text("00000 00 ff 61 62 ..ab")
    press(page, "Text")
    expect(value).to_have_text("\\u{0}\\xffab")
    with page.expect_download() as download:
        press(page, "Download")
    assert download.value.path().read_bytes() == b"\0\xffab"


@pytest.mark.parametrize("key", OBJECTS)
def test_a_kubernetes_object_reads_like_its_json_and_cannot_be_edited(page, node, client, key):
    put_objects(client)
    page.goto(url_of(node, f"keys?key={key}"))
    if "secrets" in key:
        expect(page.get_by_text("This is a Kubernetes Secret.").first).to_be_visible()
        assert "aHVudGVyMg" not in page.content()
        page.get_by_role("button", name="Show it").first.click()
    assert yaml.safe_load(page.locator(".value").text_content()) == OBJECTS[key]["object"]
    expect(page.get_by_role("button", name="Edit")).to_have_count(0)


def test_the_history_has_deletions_and_ends_at_the_compaction(page, node, client):
    first = client.put(b"past/a", b"one\nsame").header.revision
    client.put(b"past/a", b"two\nsame")
    client.delete(b"past/a")
    page.goto(url_of(node, "keys?key=past/a"))
    expect(page.get_by_text("This key does not exist.")).to_be_visible()
    changes = page.locator(".changes li button")
    expect(changes).to_contain_text(["deleted", "changed", "created"])
    changes.nth(1).click()
    expect(page.locator(".diff > *")).to_have_text(["- one", "+ two", "same"])
    page.get_by_role("link", name="All keys at this revision").click()
    expect(page.locator(".names a")).to_have_text(["a"])
    expect(page.locator(".value")).to_have_text("two same")
    client.compact(first + 1)
    page.get_by_role("link", name="Back to now").click()
    expect(changes).to_have_count(2)
    expect(page.locator(".changes")).to_contain_text(f"before revision {first + 1:,} has been")
    changes.last.click()
    expect(page.get_by_text("The value before this change has been compacted.")).to_be_visible()
    press(page, "As of…")
    page.get_by_label("Or revision").fill(f"{first:,}")
    press(page, "Show")
    expect(page.get_by_text("This revision has been compacted.")).to_have_count(2)


HOSTILE = {
    b"<img src=x onerror=alert(1)>": "<img src=x onerror=alert(1)>",
    b"?key=a&in=b#%41": "?key=a&in=b#%41",
    b"__proto__": "__proto__",
    b"a\nb\\x00\0": "a\\u{a}b\\\\x00\\u{0}",
    "gpj\u202e.exe".encode(): "gpj\\u{202e}.exe",
    b"\xff\xfe": "\\xff\\xfe",
}


def test_hostile_keys_and_values_stay_text(page, node, client):
    value = '<script>alert(1)</script><a href="javascript:alert(1)">\u202e'
    lease = client.lease_grant(600).id
    revisions = [client.put(b"bad/" + key, value.encode(), lease=lease) for key in HOSTILE]
    page.goto(url_of(node, "keys?in=bad/"))
    names = page.locator(".names a")
    expect(names).to_have_text(list(HOSTILE.values()))
    for place, name in enumerate(HOSTILE.values()):
        names.nth(place).click()
        expect(page.locator("h2")).to_have_text(f"bad/{name}")
        expect(page.locator(".value")).to_have_text(value.replace("\u202e", "\\u{202e}"))
    page.get_by_role("searchbox").fill(HOSTILE[b"a\nb\\x00\0"])
    expect(names).to_have_count(1)
    shown = [f"bad/{name}" for name in HOSTILE.values()]
    page.goto(url_of(node, f"leases?id={lease:x}"))
    expect(page.locator("li a")).to_have_text(shown)
    page.goto(url_of(node, f"watch?prefix=bad/&from={revisions[0].header.revision}"))
    expect(page.locator("summary .mono")).to_have_text(shown[::-1])
    page.goto(url_of(node, f"keys?in={quote_from_bytes(b'<b>none')}&rev=x&sep="))
    expect(page.get_by_text("No key begins with <b>none")).to_be_visible()
    expect(page.locator("main :is(img, script, b)")).to_have_count(0)


def test_an_error_text_stays_text(page, node):
    page.route("**/children", lambda route: route.fulfill(status=400, body="<h1>Bad</h1>"))
    page.goto(url_of(node, "keys"))
    expect(page.get_by_text("The list could not be read: <h1>Bad</h1>.")).to_be_visible()
    page.unroute("**/children")
    press(page, "Try again")
    expect(page.get_by_text("could not be read")).to_have_count(0)


def test_a_watch_misses_nothing_over_a_pause_and_a_dead_gateway(page, node, client):
    page.goto(url_of(node, "watch"))
    page.get_by_label("Key or prefix").fill("seen/")
    press(page, "Watch")
    expect(page.get_by_text("Watching from revision")).to_be_visible()
    client.put(b"seen/a", b"1")
    client.put(b"unseen", b"1")
    press(page, "Pause")
    client.put(b"seen/a", b"2")
    press(page, "Resume")
    expect(page.locator("summary")).to_have_count(2)
    pid = node.kill_actor("etcd-gateway-0")
    client.delete(b"seen/a")
    node.wait_actor_back("etcd-gateway-0", pid)
    expect(page.locator("summary")).to_contain_text(["delete seen/a", "put seen/a", "put seen/a"])
    page.locator("summary").nth(1).click()
    expect(page.locator(".diff > *")).to_have_text(["- 1", "+ 2"])


def test_a_watch_pauses_in_a_flood_and_names_the_busy_prefix(page, node, client):
    start = client.put(b"flood/quiet").header.revision
    put_all(client, [b"flood/busy/%d" % number for number in range(1200)])
    page.goto(url_of(node, f"watch?prefix=flood/&from={start}"))
    expect(page.get_by_text("Choose a longer prefix, or resume.")).to_be_visible()
    expect(page.locator(".moments a")).to_have_text(["flood/busy/"])
    expect(page.locator("summary")).to_have_count(1000)


def test_leases_come_in_pages_with_their_time_and_keys(page, node, client):
    for number in range(1, 52):
        client.lease_grant(7200, lease_id=number)
    client.put(b"leased", lease=51)
    page.goto(url_of(node, "leases"))
    expect(page.locator("tbody tr")).to_have_count(50)
    page.get_by_role("link", name="Next page").click()
    expect(page.locator("tbody tr").first.locator("td")).to_contain_text(
        ["33", "leased", "1", "2 h", "min"]
    )
    page.get_by_role("link", name="33", exact=True).click()
    expect(page.get_by_text("zetcdctl lease revoke 33")).to_be_visible()
    client.lease_revoke(51)
    press(page, "Refresh")
    expect(page.get_by_text("This lease does not exist.")).to_be_visible()


def test_a_watch_from_a_compacted_revision_names_the_oldest_one(page, node, client):
    revision = [client.put(b"old").header.revision for _ in range(2)][-1]
    client.compact(revision)
    page.goto(url_of(node, "watch?prefix=old&from=1"))
    expect(page.get_by_text(f"history before revision {revision:,} is compacted")).to_be_visible()


@pytest.mark.parametrize(
    ("place", "name", "items", "count"),
    [
        ("in=twice/", "Show more", ".names a", 150),
        ("in=twice/&all=1", "Show more", ".names a", 150),
        ("key=twice/000", "Show older", ".changes li", 30),
    ],
)
def test_two_presses_list_a_page_once(page, node, client, place, name, items, count):
    if not client.get(b"twice/000").kvs:
        put_all(client, [b"twice/%03d" % number for number in range(150)])
        for _ in range(29):
            client.put(b"twice/000")
    page.goto(url_of(node, f"keys?{place}"))
    page.get_by_role("button", name=name).evaluate("button => [button.click(), button.click()]")
    expect(page.get_by_role("button", name=name)).to_have_count(0)
    # This call is sent after both, so their answers are due before its own.
    page.evaluate("import('./api.js').then(({ get }) => get('twice/000'))")
    expect(page.locator(items)).to_have_count(count)


def test_a_double_click_opens_no_key_that_moves_under_it(page, node, client):
    put_all(client, [b"moved/%03d" % number for number in range(101)])
    page.goto(url_of(node, "keys?in=moved/"))
    press(page, "Show more")
    page.get_by_role("link", name="100", exact=True).hover()
    page.mouse.down(click_count=2)
    page.mouse.up(click_count=2)
    assert page.evaluate("location.hash") == "#/keys?in=moved/"
