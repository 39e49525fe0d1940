"""Tests that what the user chose, and what the page wants them to read, is on the screen."""

from __future__ import annotations

import json

import pytest
from playwright.sync_api import expect

from tests.console.browser import (
    PHONE,
    WIDE,
    edit,
    expect_notice,
    press,
    sign_in,
    url_of,
    wait_for_history,
)
from tests.console.clients import put_all

pytestmark = pytest.mark.timeout(600)

FITS = "element => element.clientWidth > 0 && element.scrollWidth <= element.clientWidth"
ARE_APART = """all => {
    const boxes = all.map((each) => each.getBoundingClientRect());
    const isBefore = (one, other) => one.right <= other.left + 1 || one.bottom <= other.top + 1;
    return boxes.every((one) => one.left >= 0 && one.right <= innerWidth
        && boxes.every((other) => one === other || isBefore(one, other) || isBefore(other, one)));
}"""


@pytest.fixture(params=[WIDE, PHONE], ids=["wide", "phone"], autouse=True)
def screen(request, page):
    page.set_viewport_size(request.param)
    return request.param


def expect_on_screen(locator):
    expect(locator).to_be_in_viewport(ratio=0.95)


def long_value(word):
    return json.dumps({f"field{number}": word for number in range(200)}, indent=2)


def test_a_key_far_down_a_list(page, node, client, screen):
    put_all(client, [b"far/%03d" % number for number in range(150)])
    client.put(b"far/140", b"found")
    page.goto(url_of(node, "keys?in=far/"))
    press(page, "Show more")
    link = page.get_by_role("link", name="140", exact=True)
    link.click()
    expect_on_screen(page.get_by_role("heading", name="far/140"))
    expect_on_screen(page.locator(".value"))
    for name in ("Delete", "Allow changes", "Delete", "Undo"):
        press(page, name)
    expect_notice(page, "Undone")
    expect_on_screen(page.get_by_text("Undone as revision"))
    expect(page.locator(".names a")).to_have_count(150)
    if screen is PHONE:
        page.get_by_role("link", name="Back to the list").click()
    expect_on_screen(link)


def test_a_change_far_down_a_history(page, node, client):
    revisions = [client.put(b"old/many", long_value(n).encode()).header.revision for n in range(40)]
    page.goto(url_of(node, "keys?key=old/many"))
    press(page, "Show older")
    page.locator(".changes li button").nth(38).click()
    expect_on_screen(page.get_by_role("heading", name=f"Revision {revisions[1]:,} changed"))
    expect_on_screen(page.locator(".diff > *").first)


def test_warnings_beside_long_differences(page, node, client):
    lease = client.lease_grant(600).id
    client.put(b"warned", long_value("leased").encode(), lease=lease)
    client.put(b"warned", long_value("old").encode())
    client.lease_revoke(lease)
    edit(page, node, "warned").fill(long_value("mine") + ",")
    page.get_by_role("button", name="Save").focus()
    expect_on_screen(page.get_by_text("The old value was JSON"))
    press(page, "Put back the value before")
    expect_on_screen(page.get_by_text("no longer exists"))
    expect_on_screen(page.get_by_role("dialog").get_by_role("heading"))
    press(page, "Cancel")
    client.put(b"warned", long_value("theirs").encode())
    press(page, "Save")
    expect(page.get_by_role("alert")).to_contain_text("Nothing was saved")
    expect_on_screen(page.get_by_role("alert"))
    expect_on_screen(page.get_by_role("heading", name="What changed meanwhile"))


def test_a_draft_hides_no_key_and_is_kept(page, node, client, screen):
    client.put(b"draft/there", b"stored")
    page.goto(url_of(node, "keys?in=draft/"))
    box = page.get_by_role("textbox", name="Value")
    for name in ("New key", "Allow changes"):
        press(page, name)
    box.fill("typed")
    # The second time, the key is the one that was open before the draft.
    for _ in range(2):
        if screen is PHONE:
            page.get_by_role("link", name="Back to the list").click()
        page.get_by_role("link", name="there").click()
        expect_on_screen(page.locator(".value"))
        if screen is PHONE:
            page.get_by_role("link", name="Back to the list").click()
        press(page, "Back to new key")
        expect(box).to_have_value("typed")


def test_a_members_processes(page, node):
    page.set_viewport_size(page.viewport_size | {"height": 400})
    page.goto(url_of(node))
    press(page, "node0")
    expect_on_screen(page.get_by_text("Processes of node0"))


def test_a_watched_change_at_the_bottom(page, node, client, screen):
    prefix = f"low{screen['width']}/"
    page.goto(url_of(node, f"watch?prefix={prefix}"))
    expect(page.locator(".age")).to_contain_text("as of")
    put_all(client, [b"%s%02d" % (prefix.encode(), number) for number in range(60)])
    lines = page.locator("li details")
    expect(lines).to_have_count(60)
    lines.last.locator("summary").click()
    expect_on_screen(lines.last.get_by_role("link", name="Open the key"))


def test_long_revisions_fit_the_history_and_their_fields(page, node, client):
    revision = [client.put(b"fitting", b"%d" % each).header.revision for each in range(2)][-1]
    assert len(str(revision)) == 13
    page.goto(url_of(node, "keys?key=fitting"))
    wait_for_history(page)
    parts = page.locator(".changes li button > *")
    assert parts.evaluate_all("all => all.every(each => each.offsetHeight < 30)")
    assert page.locator(".changes").evaluate(FITS)
    page.goto(url_of(node, "watch?prefix=fitting"))
    start = page.get_by_label("From revision")
    start.fill(f"{revision:,}")
    assert start.evaluate(FITS)
    press(page, "Watch")
    expect(page.locator("summary")).to_contain_text([f"{revision:,} put fitting"])


@pytest.mark.usefixtures("root")
def test_nothing_in_the_header_covers_anything_else(page, node, screen):
    def assert_apart():
        for width in (320, 360, 390) if screen is PHONE else (801, 900, 1280):
            page.set_viewport_size(screen | {"width": width})
            parts = page.locator("header").locator(".brand, .user, a, button")
            assert parts.evaluate_all(f"all => all.every({FITS})"), width
            assert parts.evaluate_all(ARE_APART), width

    page.goto(url_of(node))
    page.locator("header").get_by_role("button", name="Sign in").wait_for()
    assert_apart()
    page.locator("header").get_by_role("button", name="Sign in").click()
    sign_in(page, "una", "pw")
    expect(page.locator(".user")).to_have_text("una")
    assert_apart()
