"""Tests how the console displays long names, emoji, and writing systems that use invisible characters."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from tests.console.browser import url_of

pytestmark = pytest.mark.timeout(600)

#: Names that are displayed unchanged: a heart, a family, a keycap, the Scottish flag, "I want" in Persian, and a Hindi
#: half form.
AS_THEY_ARE = (
    "\u2764\ufe0f",
    "\U0001f468\u200d\U0001f469\u200d\U0001f467",
    "1\ufe0f\u20e3",
    "\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f",
    "\u0645\u06cc\u200c\u062e\u0648\u0627\u0647\u0645",
    "\u0915\u094d\u200d\u0937",
)
#: Names in which invisible characters have no visible effect, and are therefore shown as escapes.
SPELLED = {
    "ad\u200cmin": "ad\\u{200c}min",
    "a\ufe0f": "a\\u{fe0f}",
    "\u2764\ufe0f\ufe0f": "\u2764\ufe0f\\u{fe0f}",
    "\u0645\u06cc\u200c": "\u0645\u06cc\\u{200c}",
    "\u062f\u200c\u0645": "\u062f\\u{200c}\u0645",
}


def test_a_character_is_spelled_out_only_where_it_cannot_be_seen(page, node, client):
    shown = {each: each for each in AS_THEY_ARE} | SPELLED
    for name in shown:
        client.put(f"scripts/{name}".encode(), " ".join(shown).encode())
    page.goto(url_of(node, "keys?in=scripts/"))
    names = page.locator(".names a")
    expect(names).to_have_count(len(shown))
    assert names.all_text_contents() == [shown[each] for each in sorted(shown)]
    names.first.click()
    assert page.locator(".value").text_content() == " ".join(shown.values())


def test_a_long_key_is_shortened_in_lists_and_whole_on_its_page(page, node, client):
    name = "first" + "x" * 3000 + "last"
    lease = client.lease_grant(600).id
    revision = client.put(f"long/{name}".encode(), lease=lease).header.revision
    client.put(b"long/" + b"\xff" * 300)
    page.goto(url_of(node, "keys?in=long/"))
    names = page.locator(".names a")
    expect(names).to_have_text([f"{name[:48]}…{name[-24:]}", "\\xff" * 12 + "…" + "\\xff" * 6])
    names.first.click()
    expect(page.locator("h2")).to_have_text(f"long/{name}")
    short = f"long/{name[:43]}…{name[-24:]}"
    page.goto(url_of(node, f"leases?id={lease:x}"))
    expect(page.locator("li a")).to_have_text([short])
    page.goto(url_of(node, f"watch?prefix=long/f&from={revision}"))
    expect(page.locator("summary .mono")).to_have_text([short])
