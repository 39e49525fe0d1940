"""Tests the Sizes page together with `zetcdctl du`, as well as key search."""

from __future__ import annotations

import json
from base64 import b64decode

import pytest
from playwright.sync_api import expect

from tests.console.browser import press, url_of
from tests.console.clients import put_all, zetcdctl

pytestmark = pytest.mark.timeout(600)


def test_the_page_and_the_command_show_the_largest_children_first(page, node, client):
    put_all(client, [b"sized/many/%03d" % number for number in range(400)])
    for _ in range(3):
        client.put(b"sized/<b>hot", bytes(2_036))
    page.goto(url_of(node, "sizes?in=sized/"))
    rows = page.locator("tbody tr")
    expect(rows.first.locator("td")).to_have_text(
        ["<b>hot", "", "6 KiB", "1", "2 KiB", "2", "4 KiB"]
    )
    page.get_by_role("link", name="many/").click()
    expect(rows).to_have_count(51)
    expect(rows.last.locator("td")).to_have_text(
        ["350 others", "", "4.8 KiB", "350", "4.8 KiB", "0", "0 bytes"]
    )
    table = zetcdctl(f"--endpoints={node.endpoint}", "du", "sized/").splitlines()
    assert " ".join(table[1].split()) == "6.0 KiB 52 % 1 2.0 KiB 2 4.0 KiB sized/<b>hot"
    url = f"--endpoints=http://127.0.0.1:{node.client_port}"
    found = json.loads(zetcdctl(url, "du", "sized/many/", "--limit=1", "-w", "json"))
    assert (found["child_count"], found["total"]["live_bytes"]) == (400, 400 * 14)
    assert [b64decode(each["key"]) for each in found["children"]] == [b"sized/many/000"]


def test_progress_shows_before_the_first_answer(page, node):
    page.add_init_script(
        """const send = fetch;
        fetch = (url, ...rest) => (url.endsWith("/sizes") ? new Promise(() => {}) : send(url, ...rest));"""
    )
    page.goto(url_of(node, "sizes"))
    expect(page.get_by_role("progressbar")).to_be_visible()


def test_a_search_finds_a_text_at_any_level_and_deleted_keys_on_request(page, node, client):
    put_all(client, [b"hay/%03d/needle" % number for number in range(120)] + [b"hay/straw"])
    client.delete(b"hay/007/needle")
    page.goto(url_of(node, "keys"))
    names = page.locator(".names a")
    press(page, "Search…")
    page.get_by_label("The name contains").fill("needle")
    press(page, "Search")
    expect(page.get_by_text("Keys that contain needle")).to_be_visible()
    expect(names).to_have_count(100)
    press(page, "Show more")
    expect(page.get_by_text("Found 119 among")).to_be_visible()
    press(page, "Search…")
    page.get_by_label("The name contains").fill("07/nee")
    page.get_by_label("Also deleted keys").check()
    press(page, "Search")
    expect(names).to_have_text(["hay/007/needle deleted", "hay/107/needle"])
    names.first.click()
    expect(page.get_by_text("This key does not exist.")).to_be_visible()
    expect(names).to_have_count(2)
    page.get_by_role("link", name="End the search").click()
    expect(page.get_by_role("link", name="hay/ 100+ keys", exact=True)).to_be_visible()
