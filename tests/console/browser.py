"""Helpers for starting Debian's Chromium and opening a member's console in it."""

from __future__ import annotations

import contextlib
import json
import shutil
from base64 import b64decode
from pathlib import Path

from playwright.sync_api import expect, sync_playwright

from tests.integration.cluster import Cluster
from tests.integration.snapshot_files import zetcdutl
from zetcd.client import Client

CHROMIUM = shutil.which("chromium") or shutil.which("chromium-browser")
#: Sample Kubernetes objects as encoded by k8s.io/api 0.37, with the JSON and stored forms for each key.
OBJECTS = json.loads((Path(__file__).parents[1] / "testdata/console/objects.json").read_text())
PATIENCE_MS = 60_000
WIDE = {"width": 1280, "height": 800}
PHONE = {"width": 390, "height": 800}
_SETTINGS = "bcrypt-cost = 4\nheartbeat-interval = 250\nelection-timeout = 2500\n"


def console_cluster(directory, editing=(0,)):
    """Return a three-member cluster in which the consoles of the given members allow editing."""
    edit = dict.fromkeys(editing, 'console = "edit"\n')
    return Cluster(directory, extra=_SETTINGS, extra_of=edit)


def save_snapshot(node, file):
    with Client(node.endpoint, timeout=60) as client, file.open("wb") as opened:
        client.save_snapshot(opened.write)


def restore(cluster, file, *flags):
    """Replace the data of all members by a snapshot, and leave them stopped."""
    cluster.kill_all()
    for node in cluster.nodes:
        node.wipe()
        zetcdutl(
            "snapshot", "restore", file, *flags, "--data-dir", node.data_dir, "--name", node.name,
            "--initial-cluster", cluster.initial_cluster,
            "--initial-advertise-peer-urls", node.peer_url,
        )  # fmt: skip


def put_objects(client):
    for key, each in OBJECTS.items():
        client.put(key.encode(), b64decode(each["stored"]))


@contextlib.contextmanager
def chromium(program=CHROMIUM):
    expect.set_options(timeout=PATIENCE_MS)
    # Prevent Chromium's background requests from leaving this machine.
    arguments = ["--disable-gpu", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, args=arguments)
        yield browser
        browser.close()


def url_of(node, place=""):
    return f"http://127.0.0.1:{node.client_port}/console/#/{place}"


def press(page, name):
    """Click the button with the given name. If a dialog is open, only its buttons are considered."""
    page.locator("body:not(:has(dialog)), dialog").get_by_role(
        "button", name=name, exact=True
    ).click()


def edit(page, node, key):
    """Open the editor for a key and return its text box."""
    page.goto(url_of(node, f"keys?key={key}"))
    press(page, "Edit")
    press(page, "Allow changes")
    return page.get_by_role("textbox", name="Value")


def wait_for_history(page):
    """Wait for a key's last read. If a read is rejected, the page opens the sign-in dialog unasked."""
    expect(page.locator(".history h4")).to_be_visible()


def lift_timeouts(page):
    page.evaluate("() => { AbortSignal.timeout = () => new AbortController().signal; }")


@contextlib.contextmanager
def held(page, pattern):
    """Delay the page's next request that matches the pattern until the block ends."""
    routes = []

    def hold(route):
        routes.append(route)

    # The request must not time out, however long the block takes.
    lift_timeouts(page)
    page.route(pattern, hold, times=1)
    yield
    while not routes:
        page.evaluate("new Promise(requestAnimationFrame)")
    routes[0].continue_()


def expect_notice(page, text):
    expect(page.locator("main > [role=status]").first).to_contain_text(text)


def sign_in(page, user, password):
    """Submit the dialog. Unless the same user returns, the tab then reloads."""
    page.get_by_label("User").fill(user)
    page.get_by_label("Password").fill(password)
    page.get_by_label("Password").press("Enter")


def token_of(page):
    return page.evaluate("sessionStorage.token")
