"""Tests that signed-in users see what their roles allow, and do not lose their input when a token expires."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from tests.console.browser import press, sign_in, url_of, wait_for_history
from zetcd.client import Client
from zetcd.messages.auth import PermissionType
from zetcd.messages.limits import Limit, LimitSetRequest, LimitSetResponse

pytestmark = [pytest.mark.timeout(600), pytest.mark.usefixtures("quick_polls")]

NAME = "<i>ada</i>"


@pytest.fixture(scope="module", autouse=True)
def root(cluster):
    with Client(cluster.endpoints, timeout=60) as client:
        for key in (b"team/own/a", b"team/shared/b", b"team/other/c", b"secret"):
            client.put(key, b"1")
        client.user_add("root", "pw")
        client.user_grant_role("root", "root")
        client.role_add("team")
        client.role_grant_permission("team", PermissionType.READWRITE, b"team/own/", b"team/own0")
        client.role_grant_permission("team", PermissionType.READ, b"team/shared/", b"team/shared0")
        client.user_add(NAME, "pw")
        client.user_grant_role(NAME, "team")
        client.auth_enable()
    with Client(cluster.endpoints, timeout=60, user="root", password="pw") as client:
        yield client
        client.auth_disable()
    with Client(cluster.endpoints, timeout=60) as client:
        for user in ("root", NAME):
            client.user_delete(user)
        client.role_delete("team")


def test_the_verdict_is_for_everybody_and_the_rest_for_users(page, node):
    page.goto(url_of(node))
    expect(page.get_by_text("Only signed-in users")).to_be_visible()
    expect(page.locator("tbody tr")).to_have_count(3)
    page.locator("main").get_by_role("button", name="Sign in").click()
    sign_in(page, NAME, "wrong")
    expect(page.get_by_role("alert")).to_have_text("Incorrect user name or password.")
    sign_in(page, NAME, "pw")
    expect(page.get_by_role("heading", name="Events")).to_be_visible()
    expect(page.locator(".user")).to_have_text(NAME)
    assert page.context.storage_state() == {"cookies": [], "origins": []}
    press(page, "Sign out")
    expect(page.get_by_text("Only signed-in users")).to_be_visible()


def test_a_user_sees_what_its_roles_allow(page, node):
    page.goto(url_of(node, "keys"))
    sign_in(page, NAME, "pw")
    names = page.locator(".names a")
    expect(names).to_have_text(["team/ 2 keys"])
    names.click()
    expect(names).to_have_text(["own/ 1 key", "shared/ 1 key"])
    page.goto(url_of(node, "keys?key=team/shared/b"))
    expect(page.locator(".value")).to_have_text("1")
    expect(page.get_by_role("button", name="Edit")).to_have_count(0)
    refusal = "Your roles do not allow this. You may read: team/own/… team/shared/…"
    for place in ("keys?key=secret", "keys?in=team/other/", "watch?prefix=team/"):
        page.goto(url_of(node, "leases"))
        expect(page.get_by_text("There is no lease on any key that you may read.")).to_be_visible()
        page.goto(url_of(node, place))
        expect(page.get_by_text(refusal)).to_be_visible()


def test_sizes_add_up_over_pages_within_the_roles_and_the_budget_of_a_user(page, node, root):
    root.call(LimitSetRequest(Limit(NAME, request_keys=1)), LimitSetResponse)
    try:
        page.goto(url_of(node, "sizes"))
        sign_in(page, NAME, "pw")
        cells = page.locator("tbody td")
        expect(cells).to_have_count(7)
        expect(cells.first).to_have_text("team/")
        expect(cells.nth(3)).to_have_text("2")
    finally:
        root.call(LimitSetRequest(Limit(NAME)), LimitSetResponse)


def test_an_expired_token_keeps_what_was_typed(page, node, root):
    page.goto(url_of(node, "keys?key=team/own/a"))
    sign_in(page, NAME, "pw")
    for name in ("Edit", "Allow changes"):
        press(page, name)
    page.get_by_role("textbox", name="Value").fill("typed")
    wait_for_history(page)
    # Changing the password invalidates the user's token.
    root.user_change_password(NAME, "pw")
    expect(page.get_by_text("Sign in again to return to this page.")).to_be_visible()
    expect(page.get_by_role("textbox", name="Value")).to_have_count(0)
    page.locator("main").get_by_role("button", name="Sign in").click()
    sign_in(page, NAME, "pw")
    expect(page.get_by_role("textbox", name="Value")).to_have_value("typed")
    press(page, "Save")
    expect(page.locator(".value")).to_have_text("typed")
    assert root.get(b"team/own/a").kvs[0].version == 2


def test_a_user_who_sees_some_keys_of_a_lease_is_not_offered_to_revoke_it(page, node, root):
    lease = root.lease_grant(600).id
    for key in (b"team/own/leased", b"secret-leased"):
        root.put(key, lease=lease)
    page.goto(url_of(node, f"leases?id={lease:x}"))
    sign_in(page, NAME, "pw")
    expect(page.get_by_text("1 key that you may read")).to_be_visible()
    expect(page.get_by_text("lease revoke")).to_have_count(0)
    root.lease_revoke(lease)


def test_top_is_for_administrators(page, node):
    page.goto(url_of(node, "top"))
    sign_in(page, NAME, "pw")
    expect(page.get_by_text("This page requires the root role.")).to_be_visible()
    with page.expect_navigation():
        press(page, "Sign out")
    sign_in(page, "root", "pw")
    expect(page.get_by_role("table", name="User")).to_be_visible()
    expect(page.get_by_role("table", name="Address").get_by_text("127.0.0.1")).to_be_visible()
