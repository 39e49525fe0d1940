"""Tests that the console works by keyboard, on phones and behind a proxy, and blocks cross-origin access."""

from __future__ import annotations

import contextlib
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from tests.console.browser import PATIENCE_MS, PHONE, WIDE, press, url_of

pytestmark = pytest.mark.timeout(600)

LONG = "look/" + "long" * 40


@pytest.mark.parametrize(("viewport", "scheme"), [(WIDE, "light"), (PHONE, "dark")])
def test_every_page_fits_and_axe_finds_nothing(browser, node, client, viewport, scheme):
    lease = client.lease_grant(600).id
    start = client.put(LONG.encode(), b'{"a":1}', lease=lease).header.revision
    client.put(LONG.encode(), b'{"a":"%b"}' % (b"wide" * 99), lease=lease)
    states = [
        ("", ["node0"], "Processes of node0"),
        ("keys?in=look/", [], "longlong"),
        (f"keys?key={LONG}", [], "Put back the value before"),
        (
            f"keys?key={LONG}",
            ["Asks before changes", "Put back the value before"],
            "will change like this",
        ),
        (f"keys?key={LONG}", ["Cancel", "Edit"], "Or from a file"),
        (f"watch?prefix=look/&from={start}", [], "longlong"),
        (f"leases?start={lease:x}", [], "longlong"),
    ]
    # Bypass the page's Content Security Policy, which would block the injected axe script.
    with browser.new_context(viewport=viewport, color_scheme=scheme, bypass_csp=True) as context:
        context.set_default_timeout(PATIENCE_MS)
        page, axe = context.new_page(), Axe()
        for place, buttons, text in states:
            page.goto(url_of(node, place))
            for name in buttons:
                press(page, name)
            expect(page.get_by_text(text).first).to_be_visible()
            assert page.evaluate("document.documentElement.scrollWidth") == viewport["width"], place
            found = axe.run(page)
            assert not found.violations_count, f"{place}\n{found.generate_report()}"


def tab_to(page, role, name):
    """Press Tab until the given element has focus, and then press Enter."""
    target = page.get_by_role(role, name=name, exact=True)
    expect(target).to_be_visible()
    for _ in range(40):
        if target.evaluate("element => element === document.activeElement"):
            return page.keyboard.press("Enter")
        page.keyboard.press("Tab")
    raise AssertionError(f"Tab does not reach {name}")


def test_a_value_is_found_changed_and_undone_by_keyboard_alone(page, node, client):
    client.put(b"typed/key", b"old")
    page.goto(url_of(node))
    tab_to(page, "link", "Keys")
    expect(page.get_by_role("searchbox")).to_be_visible()
    page.keyboard.press("/")
    page.keyboard.type("typed/")
    tab_to(page, "link", "key")
    tab_to(page, "button", "Edit")
    tab_to(page, "button", "Allow changes")
    expect(page.get_by_role("textbox", name="Value")).to_be_focused()
    page.keyboard.press("Control+A")
    page.keyboard.type("a/b")
    tab_to(page, "button", "Save")
    expect(page.locator(".value")).to_have_text("a/b")
    tab_to(page, "button", "Undo")
    expect(page.locator(".value")).to_have_text("old")


def test_a_poll_keeps_the_focus(page, node, client):
    page.goto(url_of(node))
    name = page.get_by_role("button", name="node0")
    name.focus()
    revision = client.put(b"polled").header.revision
    expect(page.locator("dt:text-is('Revision') + dd")).to_have_text(f"{revision:,}")
    expect(name).to_be_focused()


@contextlib.contextmanager
def proxy(node):
    """Yield the URL of a reverse proxy that serves the member under /ops/store and an empty page elsewhere."""

    class Handler(BaseHTTPRequestHandler):
        def serve(self):
            status, headers, body = 200, [("Content-Type", "text/html")], b"<body>"
            if self.path.startswith("/ops/store/"):
                sent = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                del self.headers["Host"]
                with contextlib.closing(HTTPConnection("127.0.0.1", node.client_port)) as member:
                    path = self.path.removeprefix("/ops/store")
                    member.request(self.command, path, sent, dict(self.headers))
                    answer = member.getresponse()
                    status, headers, body = answer.status, answer.getheaders(), answer.read()
            with contextlib.suppress(ConnectionError):
                self.send_response_only(status)
                for name, value in headers:
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body)

        do_GET = do_POST = serve  # noqa: N815

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def test_it_works_below_the_path_of_a_proxy(page, node, client):
    client.put(b"proxied", b"through")
    with proxy(node) as url:
        page.goto(f"{url}/ops/store/console#/keys?key=proxied")
        expect(page.locator(".value")).to_have_text("through")


def test_another_origin_can_neither_frame_the_page_nor_read_its_files_and_calls(browser, node):
    member = f"http://127.0.0.1:{node.client_port}"
    is_readable = "([url, method]) => fetch(url, { method }).then(() => true, () => false)"
    frame = """url => new Promise(onload =>
        document.body.append(Object.assign(document.createElement("iframe"), { src: url, onload })))"""
    with proxy(node) as url, browser.new_context() as context:
        page = context.new_page()
        page.goto(url)
        assert not page.evaluate(is_readable, [f"{member}/v3/maintenance/status", "POST"])
        assert not page.evaluate(is_readable, [f"{member}/v3/zetcd/children", "POST"])
        assert not page.evaluate(is_readable, [f"{member}/console/main.js", "GET"])
        page.evaluate(frame, f"{member}/console/")
        assert page.frames[1].url.startswith("chrome-error:")
