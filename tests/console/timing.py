"""Helpers that keep tests from waiting for the console's timers."""

from __future__ import annotations

from playwright.sync_api import expect

#: Shortens the pauses between polls and retries, and the time until a view is overdue. Requests keep their time-outs.
QUICK_POLLS = """{
    const [original, shorter] = [setTimeout, { 2000: 500, 5000: 500, 12000: 3000 }];
    setTimeout = (then, ms) => original(then, shorter[ms] ?? ms);
}"""


def skip_time(page, seconds):
    """Move the tab's clock forward. Unlike Playwright's clock, this lets no request time out."""
    page.evaluate("ms => { const { now } = Date; Date.now = () => now() + ms; }", seconds * 1000)


def wait_for_update(page):
    """Wait until the page has confirmed once more that it is current."""
    expect(page.locator(".age")).not_to_have_text(page.locator(".age").inner_text())
