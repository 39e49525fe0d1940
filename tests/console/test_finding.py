"""Tests that "Begins with" keeps what is typed, and that a search finds what is pasted."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from tests.console.browser import held, press, url_of
from tests.console.clients import put_all

pytestmark = pytest.mark.timeout(600)

#: Types after the page has decided to go down a level, and before it shows that level.
TYPE_MEANWHILE = """(text) => addEventListener(
    "hashchange", () => document.execCommand("insertText", false, text), { once: true })"""


def search(page, text):
    press(page, "Search…")
    page.get_by_label("The name contains").fill(text)
    press(page, "Search")


@pytest.mark.parametrize(("before", "meanwhile"), [("a", "b"), ("a\\x", "62"), ("", "ab")])
def test_begins_with_keeps_what_is_typed_while_it_goes_down(page, node, client, before, meanwhile):
    put_all(client, [b"typed/aa", b"typed/ab", b"typed/b"])
    page.add_init_script(f"({TYPE_MEANWHILE})({meanwhile!r})")
    page.goto(url_of(node, "keys"))
    box = page.get_by_role("searchbox")
    box.fill(f"typed/{before}")
    expect(page.locator(".crumbs a")).to_have_text(["All keys", "typed/"])
    expect(box).to_have_value(before + meanwhile)
    expect(page.locator(".names a")).to_have_text(["ab"])
    expect(box).to_be_focused()


@pytest.mark.parametrize(
    ("link", "call", "shown"), [("leaf", "history", ".value"), ("below/", "children", "text=inner")]
)
def test_a_slow_answer_leaves_the_focus_in_begins_with(page, node, client, link, call, shown):
    client.put(b"slow/leaf", b"1")
    client.put(b"slow/below/inner", b"1")
    page.goto(url_of(node, "keys?in=slow/"))
    expect(page.locator(".names a")).to_have_count(2)
    with held(page, f"**/zetcd/{call}"), page.expect_request(f"**/zetcd/{call}"):
        page.get_by_role("link", name=link).click()
        page.get_by_role("searchbox").click()
    expect(page.locator(shown)).to_be_visible()
    expect(page.get_by_role("searchbox")).to_be_focused()


def test_a_search_finds_a_pasted_key_from_any_prefix(page, node, client):
    long = "pasted/shop/" + "x" * 1500
    keys = ["pasted/shop/db/url", "pasted/shop/old/db/url", "pasted/web/port", long, long[:-1]]
    put_all(client, [each.encode() for each in keys])
    page.goto(url_of(node, "keys?in=pasted/shop/"))
    names = page.locator(".names a")
    for text, found in [
        ("pasted/shop/db/url", ["db/url"]),
        ("db/url", ["db/url", "old/db/url"]),
        ("shop/old", ["old/db/url"]),
        (long, ["x" * 48 + "…" + "x" * 24]),
        ("pasted/web/port", []),
    ]:
        search(page, text)
        expect(names).to_have_text(found)
        expect(page.get_by_text(f"Found {len(found)} among 4 keys.")).to_be_visible()
    page.get_by_role("link", name="pasted/web/port").click()
    expect(page.locator("h2")).to_have_text("pasted/web/port")
    page.go_back()
    page.get_by_role("link", name="Search everywhere").click()
    expect(names).to_have_text(["pasted/web/port"])


def test_an_empty_search_lists_every_key_under_the_prefix(page, node, client):
    put_all(client, [b"flat/a/1", b"flat/a/2", b"flat/b"])
    page.goto(url_of(node, "keys?in=flat/"))
    names = page.locator(".names a")
    search(page, "")
    expect(names).to_have_text(["a/1", "a/2", "b"])
    names.first.click()
    expect(page.locator("h2")).to_have_text("flat/a/1")
    expect(names).to_have_count(3)
    page.get_by_role("link", name="End the search").click()
    expect(names).to_have_text(["a/ 2 keys", "b"])
