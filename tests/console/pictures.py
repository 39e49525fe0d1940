"""Takes screenshots of every page in light and dark mode, at desktop width and at 390 px.

Run this script with `make suite NAME=console-pictures`. The screenshots are saved in build/console-pictures
for review, and those used in the manual are copied to docs/images.
"""

from __future__ import annotations

import json
import random
import shutil
import sys
import tempfile
import time
from pathlib import Path

from playwright.sync_api import expect

from tests.console.browser import (
    OBJECTS,
    PATIENCE_MS,
    PHONE,
    WIDE,
    chromium,
    console_cluster,
    press,
    put_objects,
    url_of,
)
from zetcd.client import Client

ROOT = Path(__file__).parents[2]
FOLDER = ROOT / "build" / "console-pictures"
#: The screenshots used in the README and the manual.
PUBLISHED = {
    "overview-wide-light": "console-overview",
    "key-wide-light": "console-key",
}
KEY = "config/ledger/production/limits.json"
LIMITS = {"rate_per_second": 250, "burst": 40, "timeout_ms": 800, "retry": {"attempts": 5}}


def put_limits(client, **changes):
    client.put(KEY.encode(), json.dumps(LIMITS | changes, indent=2).encode())


def fill(client):
    for name in ("database_url", "log_level", "features/invoices", "features/refunds"):
        client.put(f"config/ledger/production/{name}".encode(), b"on")
    for number, name in enumerate(("ledger/10.0.0.7", "ledger/10.0.0.8", "checkout/10.0.1.4")):
        lease = client.lease_grant(3600 * (number + 1)).id
        client.put(f"services/{name}:8080".encode(), b"ready", lease=lease)
    put_objects(client)
    put_limits(client)


def load(client, seconds):
    """Send reads and writes at a varying rate so that the charts have data to show."""
    chance, until = random.Random(7), time.monotonic() + seconds
    while time.monotonic() < until:
        pause, change_at = chance.uniform(0.04, 0.15), time.monotonic() + 7
        while time.monotonic() < change_at:
            client.put(b"jobs/%d" % chance.randrange(400), bytes(300))
            for _ in range(chance.randrange(6)):
                client.get(KEY.encode())
            time.sleep(pause)


def shoot(page, name):
    page.mouse.move(0, 0)
    for size, viewport in (("wide", WIDE), ("phone", PHONE)):
        page.set_viewport_size(viewport)
        for scheme in ("light", "dark"):
            page.emulate_media(color_scheme=scheme)
            page.screenshot(path=FOLDER / f"{name}-{size}-{scheme}.png", full_page=True)
    page.set_viewport_size(WIDE)
    print(name, flush=True)


def visit(page, url, text, name):
    page.goto(url)
    expect(page.get_by_text(text).first).to_be_visible()
    shoot(page, name)


def shoot_keys(page, node, client):
    visit(page, url_of(node, f"keys?key={KEY}"), "Put back the value before", "key")
    press(page, "Edit")
    press(page, "Allow changes")
    box = page.get_by_role("textbox", name="Value")
    box.fill(box.input_value().replace('"attempts": 5', '"attempts": 8'))
    put_limits(client, rate_per_second=500, timeout_ms=1200)
    press(page, "Save")
    expect(page.get_by_text("is now merged")).to_be_visible()
    shoot(page, "conflict")
    press(page, "Save")
    press(page, "Put back the value before")
    expect(page.get_by_role("dialog")).to_be_visible()
    shoot(page, "put-back")
    press(page, "Cancel")
    press(page, "Close")
    visit(page, url_of(node, f"keys?key={next(iter(OBJECTS))}"), "created the key", "pod")
    visit(page, url_of(node, "keys?rev=9"), "services/", "as-of")
    page.goto(url_of(node, "watch?prefix=config/&from=2"))
    page.locator("summary").first.click()
    visit(page, page.url, "Open the key", "watch")
    visit(page, url_of(node, "leases"), "2 h", "leases")
    visit(page, url_of(node, "sizes"), "old revision", "sizes")
    visit(page, url_of(node, "keys?find=limits&deleted=1"), "Found", "search")


def main(seconds="180"):
    FOLDER.mkdir(parents=True, exist_ok=True)
    with (
        tempfile.TemporaryDirectory() as directory,
        console_cluster(Path(directory), editing=range(3)) as cluster,
        Client(cluster.nodes[0].endpoint, timeout=30) as client,
        chromium() as browser,
    ):
        node, page = cluster.nodes[0], browser.new_page(viewport=WIDE)
        page.set_default_timeout(3 * PATIENCE_MS)
        page.on("pageerror", print)
        fill(client)
        load(client, int(seconds) / 2)
        put_limits(client, timeout_ms=1200)
        page.goto(url_of(node))
        load(client, int(seconds) / 2)
        put_limits(client, rate_per_second=300, timeout_ms=1200)
        expect(page.get_by_role("button", name="node2")).to_be_visible()
        visit(page, page.url, "Healthy.", "overview")
        press(page, "node1")
        shoot(page, "processes")
        shoot_keys(page, node, client)
        cluster.nodes[2].kill()
        page.goto(url_of(node))
        expect(page.locator(".events")).to_contain_text("node2 stopped responding.")
        visit(page, page.url, "One more failure", "member-down")
        cluster.kill_all()
        visit(page, page.url, "This member is not responding.", "no-answer")
    for name, published in PUBLISHED.items():
        shutil.copy(FOLDER / f"{name}.png", ROOT / "docs" / "images" / f"{published}.png")


if __name__ == "__main__":
    main(*sys.argv[1:])
