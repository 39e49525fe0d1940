"""Tests editing keys in the console. Every change is conditional on the key's revision and can be undone."""

from __future__ import annotations

import base64
import json
import os
import shlex
from functools import partial

import pytest
from playwright.sync_api import expect

from tests.console.browser import edit, expect_notice, lift_timeouts, press, url_of
from tests.console.clients import value_of
from zetcd.messages.cluster import AlarmAction, AlarmRequest, AlarmResponse, AlarmType

pytestmark = pytest.mark.timeout(600)


def test_a_new_user_finds_the_value_from_before_and_puts_it_back(page, node, client):
    client.put(b"story/timeout", b"30s")
    client.put(b"story/timeout", b"3s")
    page.goto(url_of(node))
    for name in ("Keys", "story/", "timeout"):
        page.get_by_role("link", name=name).first.click()
    expect(page.locator(".diff > *")).to_have_text(["- 30s", "+ 3s"])
    for name in ("Put back the value before", "Allow changes", "Put back"):
        press(page, name)
    expect(page.locator(".value")).to_have_text("30s")
    assert value_of(client, b"story/timeout") == b"30s"
    press(page, "Undo")
    expect_notice(page, "Undone as revision")
    assert value_of(client, b"story/timeout") == b"3s"


def test_a_revision_that_repeats_after_a_restore_is_a_conflict(page, node, client):
    client.put(b"restored", b"after the restore")

    def as_before_the_restore(route):
        answer = route.fetch().json()
        for entry in answer.get("kvs", []):
            entry["value"] = base64.b64encode(b"before").decode()
        route.fulfill(json=answer)

    page.route("**/kv/range", as_before_the_restore)
    box = edit(page, node, "restored")
    expect(box).to_have_value("before")
    page.unroute_all(behavior="wait")
    box.fill("mine")
    press(page, "Save")
    expect(page.get_by_role("alert")).to_contain_text("Nothing was saved")
    assert value_of(client, b"restored") == b"after the restore"


def test_saving_an_unchanged_value_writes_nothing(page, node, client):
    client.put(b"unchanged", b"same")
    box = edit(page, node, "unchanged")
    press(page, "Save")
    expect(box).to_have_count(0)
    assert client.get(b"unchanged").kvs[0].version == 1


def test_a_console_that_only_reads_gives_the_command_instead(page, cluster, client):
    client.put(b"read/it's", b"-a 'b'\n$c")
    client.put(b"read/it's", b"new")
    page.goto(url_of(cluster.nodes[1], "keys?key=read/it%27s"))
    press(page, "Put back the value before")
    words = shlex.split(page.locator("dialog code").text_content())
    assert words == ["zetcdctl", "put", "--", "read/it's", "-a 'b'\n$c"]
    press(page, "Close")
    for name in ("Edit", "Delete", "New key", "Asks before changes"):
        expect(page.get_by_role("button", name=name)).to_have_count(0)


def test_an_edit_keeps_the_lease_the_line_ends_and_the_byte_order_mark(page, node, client):
    lease = client.lease_grant(600).id
    client.put(b"edit/crlf", b"\xef\xbb\xbfa\r\nb\r\n", lease=lease)
    box = edit(page, node, "edit/crlf")
    box.fill(box.input_value().replace("b", "é"))
    press(page, "Save")
    expect_notice(page, "Saved as revision")
    (stored,) = client.get(b"edit/crlf").kvs
    assert (stored.value, stored.lease) == (b"\xef\xbb\xbfa\r\n\xc3\xa9\r\n", lease)


def test_a_binary_value_is_replaced_by_a_file(page, node, client):
    client.put(b"edit/binary", b"\xff\0")
    box = edit(page, node, "edit/binary")
    file = {"name": "new", "mimeType": "application/octet-stream", "buffer": b"\xfe\r"}
    page.get_by_label("Replace it by a file").set_input_files(file)
    expect(page.get_by_text("What Save changes")).to_be_visible()
    expect(box).to_have_count(0)
    press(page, "Save")
    expect_notice(page, "Saved as revision")
    assert value_of(client, b"edit/binary") == b"\xfe\r"


@pytest.mark.parametrize(
    ("theirs", "said", "button", "result"),
    [
        (b"a\nb\nC\nd", "is now merged into your text", "Save", b"A\nb\nC\nd"),
        (b"x\nb\nc", "You both changed line 1,", "Overwrite revision", b"A\nb\nc"),
        (b"a\r\nb\r\nc\r\n", "is now merged into your text", "Save", b"A\r\nb\r\nc\r\n"),
        (b"a\nb\nc\xff", "cannot be merged", "Overwrite revision", b"A\nb\nc"),
        (None, "the key has since been deleted", "Create it again", b"A\nb\nc"),
    ],
    ids=["other lines", "same line", "line endings", "binary", "deleted"],
)
def test_a_conflict_saves_nothing_until_the_user_has_seen_it(
    page, node, client, theirs, said, button, result
):
    client.put(b"conflict", b"a\nb\nc")
    edit(page, node, "conflict").fill("A\nb\nc")
    if theirs is None:
        client.delete(b"conflict")
    else:
        client.put(b"conflict", theirs)
    press(page, "Save")
    expect(page.get_by_role("alert")).to_contain_text(said)
    assert value_of(client, b"conflict") == theirs
    page.get_by_role("button", name=button).click()
    expect_notice(page, "Saved as revision")
    assert value_of(client, b"conflict") == result


def test_a_write_of_the_same_bytes_is_no_conflict_and_undo_compares_too(page, node, client):
    client.put(b"again", b"1")
    edit(page, node, "again").fill("2")
    client.put(b"again", b"1")
    press(page, "Save")
    expect_notice(page, "Saved as revision")
    client.put(b"again", b"3")
    press(page, "Undo")
    expect_notice(page, "Nothing was undone: the key has since been modified at revision")
    assert value_of(client, b"again") == b"3"


@pytest.mark.parametrize("is_revoked", [False, True])
def test_undoing_a_deletion_gives_the_lease_back_if_it_exists(page, node, client, is_revoked):
    lease = client.lease_grant(600).id
    client.put(b"deleted", b"1", lease=lease)
    page.goto(url_of(node, "keys?key=deleted"))
    for name in ("Asks before changes", "Delete"):
        press(page, name)
    expect(page.get_by_role("button", name="Keep it")).to_be_focused()
    press(page, "Delete")
    expect_notice(page, "Deleted as revision")
    assert value_of(client, b"deleted") is None
    if is_revoked:
        client.lease_revoke(lease)
    press(page, "Undo")
    expect_notice(page, "Its lease no longer exists" if is_revoked else "Undone")
    assert client.get(b"deleted").kvs[0].lease == (0 if is_revoked else lease)


def test_a_new_key_never_replaces_one(page, node, client):
    client.put(b"new/taken", b"1")
    page.goto(url_of(node, "keys?in=new/"))
    for name in ("New key", "Allow changes"):
        press(page, name)
    page.get_by_role("textbox", name="Value").fill("2")
    page.get_by_role("textbox", name="Key").fill("new/taken")
    press(page, "Save")
    expect(page.get_by_role("alert")).to_have_text("Nothing was saved: this key already exists.")
    page.get_by_role("textbox", name="Key").fill("new/free")
    press(page, "Save")
    expect(page.locator(".value")).to_have_text("2")
    press(page, "Undo")
    expect(page.locator(".names a")).to_have_text(["taken"])
    assert [each.value for each in client.get_prefix(b"new/").kvs] == [b"1"]


def test_a_save_whose_answer_is_lost_is_not_repeated(page, node, client):
    client.put(b"lost", b"1")
    edit(page, node, "lost").fill("2")
    page.route("**/kv/txn", lambda route: (route.fetch(), route.abort()), times=1)
    press(page, "Save")
    expect(page.get_by_role("alert")).to_contain_text("may or may not have been saved")
    expect(page.locator(".diff").last.locator("*")).to_have_text(["- 1", "+ 2"])
    press(page, "Save")
    expect(page.locator(".value")).to_have_text("2")
    assert client.get(b"lost").kvs[0].version == 2


def test_the_page_asks_again_without_input(page, node):
    page.clock.install()
    page.goto(url_of(node, "watch"))
    press(page, "Asks before changes")
    expect(page.get_by_role("button", name="Changes allowed")).to_be_visible()
    page.clock.fast_forward("15:30")
    expect(page.get_by_role("button", name="Asks before changes")).to_be_visible()


def test_put_back_restores_the_lease_of_then_and_undo_the_one_of_now(page, node, client):
    lease = client.lease_grant(600).id
    client.put(b"permanent", b"1")
    client.put(b"permanent", b"2", lease=lease)
    page.goto(url_of(node, "keys?key=permanent"))
    for name in ("Asks before changes", "Put back the value before"):
        press(page, name)
    expect(page.get_by_role("dialog")).to_contain_text("and not expire")
    press(page, "Put back")
    expect_notice(page, "Saved as revision")
    assert client.get(b"permanent").kvs[0].lease == 0
    press(page, "Undo")
    expect_notice(page, "Undone")
    assert client.get(b"permanent").kvs[0].lease == lease
    client.lease_revoke(lease)
    page.reload()
    for name in ("Asks before changes", "Put back the value before"):
        press(page, name)
    expect(page.get_by_role("dialog")).to_contain_text("will have no lease and never expire")


def test_a_value_that_is_too_large_says_so_and_a_failure_ends_the_last_notice(page, node, client):
    client.put(b"size/small", b"1")
    client.put(b"size/large", b"x" * 300_000)
    edit(page, node, "size/small").fill("2")
    press(page, "Save")
    expect_notice(page, "Saved as revision")
    page.get_by_role("link", name="large").click()
    expect(page.locator("h2")).to_have_text("size/large")
    press(page, "Edit")
    expect(page.get_by_text("larger than 256 KiB cannot be edited as text")).to_be_visible()
    client.delete(b"size/large")
    file = {"name": "value", "mimeType": "text/plain", "buffer": b"short"}
    page.get_by_label("Replace it by a file").set_input_files(file)
    expect(page.get_by_text("What Save changes")).to_be_visible()
    press(page, "Save")
    expect(page.get_by_role("alert")).to_contain_text("Nothing was saved")
    expect(page.get_by_text("Saved as revision")).to_have_count(0)


@pytest.mark.parametrize("is_chosen_again", [True, False])
def test_a_corrected_file_is_never_saved_with_its_old_bytes(
    page, node, client, tmp_path, is_chosen_again
):
    client.put(b"corrected", b"old")
    file = tmp_path / "value"
    file.write_text("wrong")
    edit(page, node, "corrected")
    chooser, preview = page.get_by_label("Or from a file"), page.locator(".editor .diff ins")
    chooser.set_input_files(file)
    expect(preview).to_have_text("+ wrong")
    file.write_text("right")
    os.utime(file, (0, file.stat().st_mtime + 10))
    if not is_chosen_again:
        press(page, "Save")
        expect(page.get_by_role("alert")).to_contain_text("Choose it again")
        assert value_of(client, b"corrected") == b"old"
    chooser.set_input_files(file)
    expect(preview).to_have_text("+ right")
    press(page, "Save")
    expect_notice(page, "Saved as revision")
    assert value_of(client, b"corrected") == b"right"


def test_cancel_asks_before_it_discards_an_edit(page, node, client):
    client.put(b"canceled", b"old")
    box = edit(page, node, "canceled")
    for name in ("Cancel", "Edit"):
        press(page, name)
    box.fill("typed")
    press(page, "Cancel")
    expect(page.get_by_role("button", name="Keep editing")).to_be_focused()
    press(page, "Keep editing")
    expect(box).to_have_value("typed")
    for name in ("Cancel", "Discard"):
        press(page, name)
    expect(page.locator(".value")).to_have_text("old")


def test_every_field_for_a_name_shows_how_it_reads_backslashes(page, node, client):
    hint = page.locator(".escapes:visible code:first-child")
    page.goto(url_of(node, "watch"))
    page.get_by_label("Key or prefix").fill(r"C:\x41")
    expect(hint).to_have_text("C:A")
    page.goto(url_of(node, "keys"))
    page.get_by_role("searchbox").fill(r"C:\x42")
    expect(hint).to_have_text("C:B")
    press(page, "Search…")
    expect(hint).to_have_text(["C:B", "C:B"])
    press(page, "Cancel")
    page.get_by_role("searchbox").fill("")
    for name in ("New key", "Allow changes"):
        press(page, name)
    expect(hint).to_have_count(0)
    page.get_by_role("textbox", name="Key").fill(r"\\\\host\\x41\temp")
    expect(hint).to_have_text(r"\\host\x41\temp")
    press(page, "Save")
    expect_notice(page, "Saved as revision")
    assert value_of(client, rb"\\host\x41\temp") == b""


@pytest.mark.usefixtures("quick_polls")
def test_a_full_store_promises_no_undo(page, node, client):
    client.put(b"full", b"precious")
    page.goto(url_of(node, "keys?key=full"))
    lift_timeouts(page)
    for name in ("Asks before changes", "Delete"):
        press(page, name)
    dialog = page.get_by_role("dialog")
    expect(dialog).to_contain_text("You can undo this.")
    press(page, "Keep it")

    def at_the_quota(route):
        overview = json.loads(route.fetch().json()["overview"])
        for member in overview["verdict"]["members"]:
            member["store_bytes"] = member["quota_bytes"]
        route.fulfill(json={"overview": json.dumps(overview)})

    # Only a refused write raises the alarm, so a store can be full without one.
    page.route("**/overview", at_the_quota)
    press(page, "Delete")
    expect(dialog).to_contain_text("Undo may be refused")
    press(page, "Keep it")
    page.unroute_all(behavior="wait")
    alarm = partial(AlarmRequest, member_id=node.member_id(), alarm=AlarmType.NOSPACE)
    client.call(alarm(AlarmAction.ACTIVATE), AlarmResponse)
    try:
        expect(page.locator(".alerts")).to_contain_text("NOSPACE")
        press(page, "Delete")
        expect(dialog).to_contain_text("Undo may be refused")
        expect(dialog).not_to_contain_text("You can undo")
        with page.expect_download() as download:
            press(page, "Download")
        assert download.value.path().read_bytes() == b"precious"
        press(page, "Delete")
        expect_notice(page, "Undo may be refused")
        press(page, "Undo")
        expect_notice(page, "Nothing was undone")
    finally:
        client.call(alarm(AlarmAction.DEACTIVATE), AlarmResponse)
    press(page, "Try again")
    expect_notice(page, "Undone")
    assert value_of(client, b"full") == b"precious"
