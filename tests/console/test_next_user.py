"""Tests that a user sees nothing that the tab has loaded for somebody else, and stays signed in while active."""

from __future__ import annotations

import contextlib
import time

import pytest
from playwright.sync_api import Error, expect

from tests.console.browser import edit, press, sign_in, token_of, url_of, wait_for_history
from tests.integration.cluster import Cluster, wait_until
from zetcd.client import Client
from zetcd.core.auth.tokens import read_token

pytestmark = [pytest.mark.timeout(600), pytest.mark.usefixtures("quick_polls")]

#: Long enough for a member to restart on a busy machine.
TOKEN_SECONDS = 20


def ask_to_sign_in(page):
    expect(page.locator("header").get_by_text("Sign in")).to_be_visible()
    # A rejected read may have opened the dialog already.
    page.evaluate("void import('./session.js').then(({ signIn }) => signIn())")


def expect_denial(page):
    expect(page.locator(".user")).to_have_text("una")
    expect(page.get_by_text("Your roles do not allow this.").first).to_be_visible()
    assert "classified" not in page.content()


@pytest.mark.usefixtures("users")
@pytest.mark.parametrize("was_signed_in", [False, True])
def test_what_was_loaded_without_authentication_is_gone_after_a_sign_in(
    page, cluster, node, client, was_signed_in
):
    client.put(b"open/key", b"classified")
    if was_signed_in:
        client.auth_enable()
        page.goto(url_of(node, "keys"))
        sign_in(page, "una", "pw")
        expect(page.locator(".user")).to_have_text("una")
        with Client(cluster.endpoints, timeout=60, user="root", password="pw") as root:
            root.auth_disable()
        expect(page.locator(".user")).to_have_count(0)
    page.goto(url_of(node, "keys?key=open/key"))
    expect(page.locator(".value")).to_have_text("classified")
    wait_for_history(page)
    client.auth_enable()
    ask_to_sign_in(page)
    sign_in(page, "una", "pw")
    expect_denial(page)


@pytest.mark.usefixtures("users")
def test_an_edit_from_before_authentication_stays_hidden_if_the_reload_is_declined(
    page, node, client
):
    client.put(b"open/edited", b"classified")
    # Unlike the fixture's tab, this one may ask before it reloads.
    tab = page.context.new_page()
    edit(tab, node, "open/edited").fill("classified draft")
    wait_for_history(tab)
    client.auth_enable()
    ask_to_sign_in(tab)
    with tab.expect_event("dialog") as asked:
        sign_in(tab, "una", "pw")
    asked.value.dismiss()
    expect(tab.get_by_text("let the page reload")).to_be_visible()
    press(tab, "Cancel")
    expect(tab.locator("main").get_by_role("button", name="Sign in")).to_be_visible()
    assert "classified" not in tab.content()
    tab.on("dialog", lambda dialog: dialog.accept())
    ask_to_sign_in(tab)
    sign_in(tab, "una", "pw")
    expect_denial(tab)


@pytest.mark.usefixtures("root")
def test_the_page_renews_its_token_and_asks_for_a_denied_page_once(page, node):
    asked = []
    page.goto(url_of(node, "top"))
    sign_in(page, "una", "pw")
    expect(page.get_by_text("This page requires the root role.")).to_be_visible()
    page.on("request", lambda request: asked.append(request.url))
    first = read_token(token_of(page)).issued_at
    wait_until(lambda: read_token(token_of(page)).issued_at > first + 1, "the token is renewed")
    assert not [each for each in asked if each.endswith("/top")]


def test_an_active_user_stays_signed_in_at_every_gateway_and_over_a_restart(page, tmp_path):
    settings = f"bcrypt-cost = 4\nauth-token-ttl = {TOKEN_SECONDS}\n[gateway]\netcd-processes = 2\n"
    with Cluster(tmp_path, size=1, extra=settings) as cluster:
        (node,) = cluster.nodes
        with Client(node.endpoint, timeout=60) as client:
            client.put(b"private", b"1")
            client.user_add("root", "pw")
            client.user_grant_role("root", "root")
            client.auth_enable()
        page.goto(url_of(node, "keys?key=private"))
        sign_in(page, "root", "pw")
        expect(page.locator(".value")).to_have_text("1")
        first = token_of(page)
        expires = read_token(first).issued_at + TOKEN_SECONDS + 2

        def status_with(token):
            """Read on a new connection, which either gateway may accept."""
            headers = {"Grpc-Metadata-Token": token, "Connection": "close"}
            url = f"{node.client_url}/v3/kv/range"
            with contextlib.suppress(Error):
                return page.request.post(url, data={"key": "YQ=="}, headers=headers).status
            return None

        wait_until(lambda: time.time() > expires, "the first token is older than its lifetime")
        assert {status_with(token_of(page)) for _ in range(16)} == {200}
        node.kill()
        node.start()
        wait_until(lambda: status_with(token_of(page)) == 200, "the member accepts the token")
        assert status_with(first) == 401
        page.reload()
        expect(page.locator(".value")).to_have_text("1")
        expect(page.locator(".user")).to_have_text("root")
