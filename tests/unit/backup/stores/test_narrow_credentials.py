"""Tests for archivers whose credentials do not allow listing the root of the archive.

These archivers must continue to work, and must still archive each copy of a cluster separately.
"""

from __future__ import annotations

from contextlib import ExitStack, closing
from itertools import count

import pytest
from structlog.testing import capture_logs

from tests.unit.backup.history import CLUSTER
from tests.unit.backup.members import FIRST, LATER, Copy, keys_in, own_keys
from tests.unit.commands.backup.command_line import run
from zetcd.backup.repository import StoredArchive
from zetcd.backup.stores.opening import open_store
from zetcd.errors import ArchiveMismatch

pytest.importorskip("zetcd.backup.stores.cloud", reason="zetcd[backup] is not installed")

URL = "s3://bucket/prod"
EVERYTHING, ONE_CLUSTER = ("",), (f"prod/{FIRST}",)
#: The only folders that a version 0.4.0 archiver accesses.
ONE_HISTORY = (f"prod/{FIRST}/", f"prod/{LATER}/")


@pytest.fixture
def copy(server, tmp_path):
    server.allowed, numbers = ONE_CLUSTER, count()
    stored = StoredArchive(open_store(URL, "--to"), CLUSTER)
    with ExitStack() as stack:
        yield lambda history=0xB: stack.enter_context(
            closing(Copy(tmp_path / str(next(numbers)), stored, history))
        )


@pytest.mark.parametrize(("allowed", "warnings"), [(EVERYTHING, 0), (ONE_HISTORY, 1)])
def test_the_archiver_works_and_warns_once(server, copy, allowed, warnings) -> None:
    server.allowed = allowed
    with capture_logs() as logs:
        one = copy().archive().write(b"key", 2).archive()
    assert [each["log_level"] for each in logs if "denied" in each] == ["warning"] * warnings
    server.allowed = EVERYTHING
    assert len(keys_in(URL)) == one.key_count


@pytest.mark.slow
def test_two_living_copies_of_a_restored_cluster_need_a_choice(server, copy) -> None:
    copy(0xA).archive().stop()
    original = copy().write(b"prod", 2).archive()
    clone = copy().write(b"staging", 4).archive()
    folder = clone.name
    assert original.archive().is_disputed
    assert clone.stop().archive().is_disputed
    assert (original.name, clone.name) == (LATER, folder)

    server.allowed = EVERYTHING
    assert len(own_keys(original, URL) & own_keys(clone, URL)) == 3
    assert run("get", URL).exit_code == 1
    assert run("choose", URL, original.name).exit_code == 0
    server.allowed = ONE_CLUSTER
    assert not original.archive().is_disputed


def test_a_copy_is_found_after_the_folder_of_an_earlier_one_was_removed(server, copy) -> None:
    original, removed, _ = (copy().write(each, 2).archive() for each in (b"a", b"b", b"c"))
    server.objects = {k: v for k, v in server.objects.items() if removed.name not in k}
    assert original.archive().is_disputed


@pytest.mark.slow
def test_a_copy_that_may_not_have_a_folder_stops_and_writes_nothing(server, copy) -> None:
    server.allowed = ONE_HISTORY
    running = copy().archive()
    copy().write(b"prod", 2).archive()
    before = dict(server.objects)
    for each in (running, copy()):
        with pytest.raises(ArchiveMismatch, match=f"{FIRST}-"):
            each.write(b"staging", 4).archive()
    assert server.objects == before


def test_credentials_that_allow_nothing_are_an_error(server) -> None:
    server.allowed = ()
    with pytest.raises(PermissionError):
        StoredArchive(open_store(URL, "--to"), CLUSTER).ranking()
