"""Tests that no tab shows or receives a user's data after a sign-out, or once the user is gone."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from tests.console.browser import press, sign_in, url_of, wait_for_history
from tests.console.timing import skip_time, wait_for_update
from tests.waiting import wait_until
from zetcd.client import Client
from zetcd.messages.auth import PermissionType

pytestmark = [pytest.mark.timeout(600), pytest.mark.usefixtures("quick_polls")]


@pytest.fixture(scope="module")
def root(cluster):
    with Client(cluster.endpoints, timeout=60) as client:
        client.user_add("root", "pw")
        client.user_grant_role("root", "root")
        client.role_add("mine")
        client.role_grant_permission("mine", PermissionType.READWRITE, b"mine/", b"mine0")
        client.auth_enable()
    with Client(cluster.endpoints, timeout=60, user="root", password="pw") as client:
        yield client
        client.auth_disable()
    with Client(cluster.endpoints, timeout=60) as client:
        client.user_delete("root")
        client.role_delete("mine")


@pytest.fixture
def user(root, request):
    """The name of a user who may use one prefix."""
    name = request.node.name
    root.user_add(name, "pw")
    root.user_grant_role(name, "mine")
    root.put(b"mine/private", b"classified")
    yield name
    if name in root.user_list().users:
        root.user_delete(name)


def open_key(page, node, user):
    page.goto(url_of(node, "keys?key=mine/private"))
    sign_in(page, user, "pw")
    expect(page.locator(".value")).to_have_text("classified")


def copy_of(page, url):
    """Open a tab that inherits the sign-in, as a duplicated tab does."""
    with page.expect_popup() as opened:
        page.evaluate("url => void open(url)", url)
    expect(opened.value.locator(".user")).to_be_visible()
    return opened.value


def watch_in_copy(page, node, root):
    tab = copy_of(page, url_of(node, "watch?prefix=mine/"))
    expect(tab.locator(".age")).to_contain_text("as of")
    root.put(b"mine/private", b"classified")
    expect(tab.locator("summary")).to_have_count(1)
    return tab


def expect_nothing_in(*tabs):
    for tab in tabs:
        expect(tab.locator("header").get_by_text("Sign in")).to_be_visible()
        expect(tab.locator("body")).not_to_contain_text("private")
        expect(tab.locator("body")).not_to_contain_text("classified")
        expect(tab.locator(".events, textarea")).to_have_count(0)
        assert not tab.evaluate("sessionStorage.token")


def test_a_deleted_user_leaves_nothing_in_any_tab(page, node, root, user):
    open_key(page, node, user)
    watch, overview = watch_in_copy(page, node, root), copy_of(page, url_of(node))
    expect(overview.locator(".events")).to_be_visible()
    for name in ("Delete", "Allow changes"):
        press(page, name)
    expect(page.get_by_role("dialog")).to_contain_text("private")
    root.user_delete(user)
    expect_nothing_in(page, watch, overview)


def test_signing_out_reaches_every_tab_even_one_that_was_elsewhere(page, node, root, user):
    open_key(page, node, user)
    watch, away = watch_in_copy(page, node, root), copy_of(page, page.url)
    away.goto(f"{node.client_url}/version")
    with watch.expect_navigation(), page.expect_navigation():
        press(page, "Sign out")
    away.goto(page.url)
    expect(away.get_by_label("Password")).to_be_visible()
    expect_nothing_in(page, watch, away)


def test_signing_out_hides_an_unsaved_edit_without_asking_until_its_user_is_back(page, node, user):
    open_key(page, node, user)
    other = copy_of(page, page.url)
    for name in ("Edit", "Allow changes"):
        press(page, name)
    page.get_by_role("textbox", name="Value").fill("draft")
    wait_for_history(page)
    press(other, "Sign out")
    expect_nothing_in(page, other)
    page.locator("main").get_by_role("button", name="Sign in").click()
    sign_in(page, user, "pw")
    expect(page.get_by_role("textbox", name="Value")).to_have_value("draft")


def test_a_watch_resumes_after_its_user_signs_in_again(page, node, root, user):
    open_key(page, node, user)
    watch = watch_in_copy(page, node, root)
    root.user_change_password(user, "new")
    expect_nothing_in(watch)
    root.put(b"mine/meanwhile")
    watch.evaluate("document.querySelector('main button').click()")
    sign_in(watch, user, "new")
    expect(watch.locator("summary .mono")).to_have_text(["mine/meanwhile", "mine/private"])


def test_an_idle_tab_hides_its_page_until_it_has_checked_its_user(page, node, user):
    open_key(page, node, user)
    skip_time(page, 31 * 60)
    expect(page.get_by_text("inactive for 30 minutes")).to_be_visible()
    expect(page.locator("body")).not_to_contain_text("classified")
    page.keyboard.press("Shift")
    expect(page.locator(".value")).to_have_text("classified")


def test_an_idle_tab_watches_without_its_token_until_its_user_is_gone(page, node, root, user):
    page.goto(url_of(node, "watch?prefix=mine/"))
    sign_in(page, user, "pw")
    expect(page.locator(".age")).to_contain_text("as of")
    root.put(b"mine/early")
    expect(page.locator("summary")).to_have_count(1)

    def is_anonymous_check(request):
        return request.url.endswith("/overview") and "grpc-metadata-token" not in request.headers

    with page.expect_request(is_anonymous_check):
        skip_time(page, 31 * 60)
    root.put(b"mine/private")
    expect(page.locator("summary")).to_have_count(2)
    requests = []
    page.on("request", lambda request: requests.append(is_anonymous_check(request)))
    for _ in range(2):
        wait_for_update(page)
    assert all(requests)
    expect(page.locator(".outdated")).to_be_empty()
    root.user_delete(user)
    expect(page.get_by_text("inactive for 30 minutes")).to_be_visible()
    expect(page.locator("body")).not_to_contain_text("private")


def test_a_revoked_role_takes_its_keys_off_the_screen(page, node, root, user):
    open_key(page, node, user)
    watch = watch_in_copy(page, node, root)
    knows_roles = "import('./session.js').then(({ session }) => session.permissions)"
    wait_until(lambda: all(tab.evaluate(knows_roles) for tab in (page, watch)), "the roles load")
    root.user_revoke_role(user, "mine")
    for tab in (page, watch):
        expect(tab.get_by_text("Your roles do not allow this.", exact=True).first).to_be_visible()
        expect(tab.locator(".value, summary")).to_have_count(0)
        expect(tab.locator(".user")).to_have_text(user)
