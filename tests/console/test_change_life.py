"""Tests that every change is under way and then done, refused or unknown, and that no edit is lost on the way."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from tests.console.browser import PHONE, edit, expect_notice, held, press, sign_in, url_of
from tests.console.clients import value_of

pytestmark = pytest.mark.timeout(600)


def lose_next_answer(page):
    page.route("**/kv/txn", lambda route: (route.fetch(), route.abort()), times=1)


def finish_double_click(page, moved):
    """Send the second half of a double click to an element that the first half has moved there."""
    moved.hover()
    page.mouse.down(click_count=2)
    page.mouse.up(click_count=2)


def expect_state(page, state):
    expect(page.locator(".banner[data-state]")).to_have_attribute("data-state", state)
    expect(page.locator(".banner[data-state]")).to_be_in_viewport(ratio=1)


def overwrite(page, revision):
    press(page, f"Overwrite revision {revision:,}")


def test_neither_enter_nor_save_overwrites_another_clients_change(page, node, client):
    client.put(b"life/enter", b"old")
    edit(page, node, "life/enter").fill("mine")
    revision = client.put(b"life/enter", b"theirs").header.revision
    page.get_by_role("button", name="Save").press("Enter")
    expect_state(page, "refused")
    expect(page.get_by_role("alert")).to_be_focused()
    page.keyboard.press("Enter")
    press(page, "Save")
    expect(page.get_by_role("alert")).to_be_focused()
    assert value_of(client, b"life/enter") == b"theirs"
    overwrite(page, revision)
    expect_state(page, "done")
    assert value_of(client, b"life/enter") == b"mine"


@pytest.mark.parametrize("winner", ["mine", "theirs"])
def test_a_clash_spares_other_lines_and_outlasts_a_second_conflict(page, node, client, winner):
    client.put(b"life/merge", b"a\nb\nc\nd\ne")
    box = edit(page, node, "life/merge")
    box.fill("mine\nb\nc\nD\ne")
    first = client.put(b"life/merge", b"theirs\nB\nc\nd\ne").header.revision
    press(page, "Save")
    expect(box).to_have_value("mine\nB\nc\nD\ne")
    second = client.put(b"life/merge", b"theirs\nB\nc\nd\ne\nf").header.revision
    overwrite(page, first)
    expect(box).to_have_value("mine\nB\nc\nD\ne\nf")
    expect(page.get_by_role("alert")).to_contain_text("You both changed line 1,")
    if winner == "mine":
        overwrite(page, second)
    else:
        press(page, "Use their lines")
        press(page, "Save")
    expect_state(page, "done")
    assert value_of(client, b"life/merge") == winner.encode() + b"\nB\nc\nD\ne\nf"


#: The base, my text and theirs, and then the merged text when I win and when they do. Each letter is a line.
MERGES = [
    ("abc", "Abc", "abC", "AbC", "AbC"),
    ("abc", "aXc", "aXC", "aXC", "aXC"),
    ("abc", "aXbc", "aYbcd", "aXbcd", "aYbcd"),
    ("abcde", "ae", "abCdeF", "aeF", "abCdeF"),
    ("abcde", "aBcDe", "aXe", "aBcDe", "aXe"),
    ("abc", "bc", "abcd", "bcd", "bcd"),
    ("ab", "aBc", "abc", "aBc", "abc"),
    (f"a{'-' * 2100}b-c", f"A{'-' * 2100}b-C", f"a{'-' * 2100}B-c", *[f"A{'-' * 2100}B-C"] * 2),
]


def test_a_merge_keeps_every_change_that_does_not_clash(page, node):
    script = """async (cases) => {
        const { merge } = await import(new URL("diff.js", location.href));
        return cases.map((texts) => {
            const { mine, theirs, clashes } = merge(...texts.map((text) => [...text]));
            return [mine.join(""), theirs.join(""), clashes.length > 0];
        });
    }"""
    page.goto(url_of(node))
    found = page.evaluate(script, [list(each[:3]) for each in MERGES])
    assert found == [[mine, theirs, mine != theirs] for *_, mine, theirs in MERGES]


def test_a_save_under_way_takes_no_input_and_its_refusal_follows_the_user(page, node, client):
    client.put(b"life/slow", b"old")
    box = edit(page, node, "life/slow")
    box.fill("mine")
    with held(page, "**/kv/txn"):
        press(page, "Save")
        expect_state(page, "under way")
        expect(box).not_to_be_editable()
        for name in ("Save", "Cancel"):
            expect(page.get_by_role("button", name=name)).to_be_disabled()
            page.get_by_role("button", name=name).click(force=True)
        page.get_by_role("link", name="Sizes").click()
        expect(box).to_have_count(0)
        client.put(b"life/slow", b"theirs")
    expect_state(page, "refused")
    page.get_by_role("link", name="Back to your edit").click()
    expect(box).to_have_value("mine")
    expect(box).to_be_editable()


def test_a_double_click_undoes_once(page, node, client):
    page.set_viewport_size(PHONE)
    client.put(b"life/undo", b"old")
    edit(page, node, "life/undo").fill("new")
    press(page, "Save")
    expect_state(page, "done")
    with held(page, "**/kv/txn"):
        press(page, "Undo")
        expect_state(page, "under way")
        finish_double_click(page, page.get_by_role("link", name="Back to the list"))
        expect(page.get_by_role("button", name="Delete")).to_be_disabled()
    expect_notice(page, "Undone as revision")
    expect(page.locator(".value")).to_have_text("old")
    (stored,) = client.get(b"life/undo").kvs
    assert (stored.value, stored.version) == (b"old", 3)


def test_a_save_continues_the_users_own_unanswered_one(page, node, client):
    client.put(b"life/own", b"old")
    box = edit(page, node, "life/own")
    box.fill("new")
    lose_next_answer(page)
    press(page, "Save")
    expect_state(page, "unknown")
    box.fill("old")
    press(page, "Save")
    expect_state(page, "done")
    assert value_of(client, b"life/own") == b"old"


@pytest.mark.parametrize("action", ["Edit", "Create", "Delete"])
def test_a_retry_does_not_repeat_a_change_that_someone_has_reverted(page, node, client, action):
    key, old = f"life/reverted/{action}", None if action == "Create" else b"old"
    if old:
        client.put(key.encode(), old)
    client.compact(client.put(b"life/later").header.revision)
    page.goto(url_of(node, f"keys?key={key}"))
    for name in ("Asks before changes", action):
        press(page, name)
    lose_next_answer(page)
    if action != "Delete":
        page.get_by_role("textbox", name="Value").fill("mine")
    press(page, "Delete" if action == "Delete" else "Save")
    expect_state(page, "unknown")
    revert = client.put(key.encode(), old) if old else client.delete(key.encode())
    press(page, "Try again" if action == "Delete" else "Save")
    expect_state(page, "done")
    assert value_of(client, key.encode()) == old
    expect_notice(page, f"as revision {revert.header.revision - 1:,}. The key has changed again")


def test_an_edit_after_an_unanswered_save_is_merged_from_that_save(page, node, client):
    client.put(b"life/further", b"a\nb\nc")
    box = edit(page, node, "life/further")
    box.fill("A\nb\nc")
    lose_next_answer(page)
    press(page, "Save")
    expect_state(page, "unknown")
    client.put(b"life/further", b"a\nB\nc")
    box.fill("A\nb\nC")
    press(page, "Save")
    expect_state(page, "refused")
    expect(box).to_have_value("a\nB\nC")
    expect(page.get_by_role("alert")).to_contain_text("An earlier attempt was saved as revision")


def test_a_retry_that_learns_nothing_does_not_deny_the_first_attempt(page, node, client):
    client.put(b"life/doubt", b"old")
    edit(page, node, "life/doubt").fill("mine")
    lose_next_answer(page)
    press(page, "Save")
    expect_state(page, "unknown")
    page.context.set_offline(True)
    press(page, "Save")
    expect(page.get_by_role("button", name="Save")).to_be_enabled()
    assert page.locator(".banner[data-state]").get_attribute("data-state") == "unknown"
    page.context.set_offline(False)
    client.compact(client.put(b"life/doubt", b"old").header.revision)
    press(page, "Save")
    expect_state(page, "refused")
    expect(page.get_by_role("alert")).to_contain_text("An earlier attempt may have been saved.")
    assert value_of(client, b"life/doubt") == b"old"


def test_a_key_that_is_created_again_gets_its_lease_back(page, node, client):
    lease = client.lease_grant(600).id
    client.put(b"life/leased", b"old", lease=lease)
    edit(page, node, "life/leased").fill("mine")
    client.delete(b"life/leased")
    for name in ("Save", "Create it again"):
        press(page, name)
    expect_state(page, "done")
    assert client.get(b"life/leased").kvs[0].lease == lease
    client.lease_revoke(lease)


def test_the_second_half_of_a_double_click_confirms_nothing(page, node, client):
    client.put(b"life/double", b"old")
    page.goto(url_of(node, "keys?key=life/double"))
    for name in ("Delete", "Allow changes"):
        press(page, name)
    finish_double_click(page, page.get_by_role("dialog").get_by_role("button", name="Delete"))
    assert page.get_by_role("dialog").is_visible()
    press(page, "Keep it")
    assert value_of(client, b"life/double") == b"old"


def test_a_refused_file_is_not_saved_as_an_empty_value(page, node, client, tmp_path):
    with (tmp_path / "large").open("wb") as file:
        file.truncate(33 * 2**20)
    page.goto(url_of(node, "keys?key=life/file"))
    for name in ("Create", "Allow changes"):
        press(page, name)
    page.get_by_label("Or from a file").set_input_files(tmp_path / "large")
    expect_state(page, "refused")
    press(page, "Save")
    expect(page.get_by_role("alert")).to_be_focused()
    expect(page.get_by_role("alert")).to_contain_text("33 MiB")
    assert value_of(client, b"life/file") is None
    page.get_by_role("textbox", name="Value").fill("typed")
    press(page, "Save")
    expect_state(page, "done")
    assert value_of(client, b"life/file") == b"typed"


def test_the_edit_stays_on_the_page_while_the_member_is_down(page, cluster, node, client):
    client.put(b"life/down", b"old")
    box = edit(page, node, "life/down")
    box.fill("mine")
    try:
        node.kill()
        press(page, "Save")
        expect_state(page, "refused")
        page.get_by_role("link", name="Sizes").click()
        expect(box).to_have_count(0)
        page.go_back()
        expect(page.get_by_text("The key could not be read")).to_be_visible()
        expect(box).to_have_value("mine")
    finally:
        cluster.start_missing()
        cluster.wait_serving()
    press(page, "Save")
    expect_state(page, "done")
    assert value_of(client, b"life/down") == b"mine"


def test_a_save_during_a_change_of_the_leader_is_applied_once(page, cluster, node, client):
    leader = cluster.nodes[1]
    client.put(b"life/leader", b"old")
    box = edit(page, node, "life/leader")
    box.fill("mine")
    cluster.move_leader(leader)
    ended = page.locator(".banner[data-state]:not([data-state='under way'])")
    leader.freeze()
    try:
        press(page, "Save")
        state = ended.get_attribute("data-state")
    finally:
        leader.thaw()
        cluster.wait_serving()
    allowed = {"done": [b"mine"], "refused": [b"old"], "unknown": [b"old", b"mine"]}
    assert value_of(client, b"life/leader") in allowed[state]
    if state != "done":
        expect(box).to_have_value("mine")
        cluster.leader()
        press(page, "Save")
    expect_state(page, "done")
    (stored,) = client.get(b"life/leader").kvs
    assert (stored.value, stored.version) == (b"mine", 2)


def test_a_save_goes_on_after_its_token_has_expired(page, node, root):
    root.put(b"only/token", b"old")
    page.goto(url_of(node, "keys?key=only/token"))
    sign_in(page, "una", "pw")
    for name in ("Edit", "Allow changes"):
        press(page, name)
    page.get_by_role("textbox", name="Value").fill("mine")
    with held(page, "**/kv/txn"):
        # A save reads first. If that read is rejected, there is no write to hold.
        with page.expect_request("**/kv/txn"):
            press(page, "Save")
        expect_state(page, "under way")
        root.user_change_password("una", "new")
    sign_in(page, "una", "new")
    expect_state(page, "done")
    (stored,) = root.get(b"only/token").kvs
    assert (stored.value, stored.version) == (b"mine", 2)


def test_a_user_with_one_prefix_is_refused_outside_it_and_keeps_the_text(page, node, root):
    page.goto(url_of(node, "keys"))
    sign_in(page, "una", "pw")
    for name in ("New key", "Allow changes"):
        press(page, name)
    page.get_by_role("textbox", name="Value").fill("typed")
    name = page.get_by_role("textbox", name="Key")
    name.fill("outside")
    name.press("Enter")
    expect_state(page, "refused")
    name.fill("only/inside")
    name.press("Enter")
    expect_state(page, "done")
    assert [value_of(root, key) for key in (b"outside", b"only/inside")] == [None, b"typed"]
    press(page, "Undo")
    expect_notice(page, "Undone")
    assert value_of(root, b"only/inside") is None


def test_distant_edits_of_a_large_value_merge(page, node, client):
    def text(*changed):
        return "\n".join(f"line {n}: {'new' if n in changed else 'value'}" for n in range(1, 3001))

    client.put(b"life/large", text().encode())
    box = edit(page, node, "life/large")
    box.evaluate("(box, text) => { box.value = text; }", "first\n" + text(6, 2991))
    client.put(b"life/large", text(1501).encode())
    press(page, "Save")
    expect(page.get_by_role("alert")).to_contain_text("is now merged")
    assert box.input_value() == "first\n" + text(6, 1501, 2991)


def test_a_rewrite_that_is_too_large_to_compare_is_not_passed_off_as_a_merge(page, node):
    script = """async () => {
        const { merge } = await import("./diff.js");
        const lines = (word) => Array.from({ length: 6000 }, (_, at) => word + at);
        return merge(lines("old"), lines("new"), lines("old").with(3000, "theirs"));
    }"""
    page.goto(url_of(node))
    assert page.evaluate(script) is None


def test_a_refused_deletion_says_what_to_do_next(page, node, client):
    client.put(b"life/kept", b"old")
    page.goto(url_of(node, "keys?key=life/kept"))
    for name in ("Delete", "Allow changes"):
        press(page, name)
    client.put(b"life/kept", b"theirs")
    press(page, "Delete")
    expect_notice(page, "Nothing was deleted: the key has since been modified")
    expect_notice(page, "Check that change, and delete it again if you still want to.")
    page.get_by_role("link", name="Open the key").click()
    expect(page.locator(".value")).to_have_text("theirs")
