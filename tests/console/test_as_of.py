"""Tests viewing the keys as of a time that the user enters."""

from __future__ import annotations

import re
import time
from datetime import UTC, datetime

import pytest
from playwright.sync_api import expect

from tests.console.browser import press, url_of
from tests.integration.cluster import wait_until
from zetcd.health.overview import from_json

pytestmark = pytest.mark.timeout(600)


def ask(page, text):
    page.get_by_label("Time", exact=True).fill(text)
    press(page, "Show")


def test_a_typed_time_finds_a_key_that_was_deleted_later(page, node, client):
    revision = client.put(b"then/gone", b"precious").header.revision
    seconds, moments = [], []

    def is_sampled():
        seconds.append(int(time.time()))
        url = f"http://127.0.0.1:{node.client_port}/v3/zetcd/overview"
        answer = page.request.post(url, data={"since": seconds[-1]}).json()
        moments.append(from_json(answer["overview"]).moment)
        return moments[-1] is not None and moments[-1].revision >= revision

    wait_until(is_sampled, "the gateway has noted the revision")
    client.delete(b"then/gone")
    page.goto(url_of(node, "keys?in=then/"))
    press(page, "As of…")
    for text, problem in (
        ("<b>noon", '"<b>noon" is not a valid time'),
        ("2999-01-01 00:00", "is in the future"),
        ("2020-01-01 00:00", "This member has no timestamps before"),
    ):
        ask(page, text)
        expect(page.locator("dialog").get_by_role("alert")).to_contain_text(problem)
    typed = f"{datetime.fromtimestamp(seconds[-1], UTC):%Y-%m-%dT%H:%M:%SZ}"
    ask(page, typed)
    page.get_by_role("link", name="gone").click()
    expect(page.locator(".value")).to_have_text("precious")
    expect(page.locator(".past")).to_contain_text(f"revision {moments[-1].revision:,}.")
    expect(page.locator(".past time")).to_have_attribute("datetime", typed)
    page.get_by_role("link", name="Back to now").click()
    expect(page.get_by_text("This key does not exist.")).to_be_visible()
    assert "at=" not in page.url


#: This is 00:30 on December 27 in Berlin.
NOW = "2026-12-26T23:30:00Z"
TIMES = {
    "0:10": "2026-12-26T23:10:00Z",
    "23:50:07": "2026-12-26T22:50:07Z",
    "23:10Z": "2026-12-26T23:10:00Z",
    "10m ago": "2026-12-26T23:20:00Z",
    "2 h": "2026-12-26T21:30:00Z",
    "2026-07-01 12:00": "2026-07-01T10:00:00Z",
    "2026-12-24T14:30:05.123-0500": "2026-12-24T19:30:05Z",
    "25:00": None,
    "2026-02-30 12:00": None,
    "1430": None,
}


def test_a_time_is_local_unless_it_has_a_zone_and_past_unless_it_has_a_day(browser, node):
    def seconds(text):
        return text and datetime.fromisoformat(text).timestamp()

    script = """async ([texts, now]) => {
        const { parseTime } = await import(new URL("asof.js", location.href));
        return texts.map((text) => parseTime(text, now) || null);
    }"""
    with browser.new_context(timezone_id="Europe/Berlin") as context:
        page = context.new_page()
        page.goto(url_of(node))
        found = page.evaluate(script, [list(TIMES), seconds(NOW)])
    assert found == [seconds(each) for each in TIMES.values()]


@pytest.mark.parametrize("upto", [99, 3_200_000_000_099, 1_000_000_000_000_099])
def test_the_banner_names_revisions_of_any_length(page, node, upto):
    page.goto(url_of(node, f"keys?rev={upto - 9}&at=1800000000&upto={upto}"))
    expect(page.locator(".past")).to_contain_text(
        f"revision {upto - 9:,}. Changes up to revision {upto:,} were made"
    )
    page.goto(url_of(node, f"keys?rev={upto}&at=1800000000&upto={upto}"))
    expect(page.locator(".past p")).to_have_text(re.compile(f"revision {upto:,}\\. $"))
