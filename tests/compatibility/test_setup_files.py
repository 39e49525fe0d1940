"""Tests that the files that the setup commands of 0.5.0 and later releases wrote can still be used."""

from __future__ import annotations

import json
import time
from pathlib import Path

import pytest

from tests.compatibility.directories import unpack
from tests.compatibility.record import recorded, releases_since
from tests.compatibility.setup_files import SELECTION, VALUES
from tests.integration.sites import Site
from zetcd.errors import PermissionDenied
from zetcd.setup import recovery, rotate
from zetcd.setup.secret import Stage, read_secret

JOIN_SECRET, RECOVERY_FILE = Path("a/join.secret"), Path("a/recovery.secret")


@pytest.fixture(autouse=True, params=releases_since("0.5.0"))
def expected(request, tmp_path, monkeypatch):
    found = unpack(recorded(request.param, "setup_files"), "site", tmp_path)
    monkeypatch.chdir(tmp_path / "site")
    return found


def test_a_join_secret_is_read_whole_and_written_back_unchanged():
    secret = read_secret(JOIN_SECRET)
    assert (secret.stage, secret.active_generation.number, secret.newest.number) == (
        Stage.BEGIN,
        1,
        2,
    )
    assert json.loads(secret.text()) == json.loads(JOIN_SECRET.read_text())


def test_a_recovery_file_names_the_archive_and_decrypts_its_keys_and_endpoints(expected):
    secret = read_secret(JOIN_SECRET)
    first_name = "old-archive" if Path("old-archive").exists() else "archive"
    first_url = secret.archive.url.removesuffix("archive") + first_name
    assert recovery.archive_named_in(RECOVERY_FILE) == first_url
    store = recovery.open_archive(recovery.access_from_environment("archive"))
    first, last = (
        recovery.read_archived_secret(store, e, RECOVERY_FILE)
        for e in recovery.list_archived_secrets(store)
    )
    assert (first.generations, last) == (secret.generations[1:], secret)
    assert recovery.known_endpoints(store, last, RECOVERY_FILE) == expected["endpoints"]


@pytest.mark.integration
@pytest.mark.timeout(300)
def test_a_recovery_file_restores_the_data_and_the_access_of_an_application():
    site = Site(Path.cwd())
    site.type("c", f"init --restore {RECOVERY_FILE} --archive archive")
    try:
        site.start("c")
        with site.native_shop("c") as shop:
            assert {each.key: each.value for each in shop.get_prefix(b"/shop/").kvs} == VALUES
            with pytest.raises(PermissionDenied):
                shop.get(b"/other")
    finally:
        site.stop("c")


@pytest.mark.parametrize("expected", releases_since("0.6.0"), indirect=True)
def test_a_moved_archive_refuses_a_restore_and_names_its_new_place():
    advice = f"--archive {read_secret(JOIN_SECRET).archive.url}"
    Site(Path.cwd()).type("c", f"init --restore {RECOVERY_FILE} --archive old-archive", advice)


@pytest.mark.integration
@pytest.mark.parametrize("expected", releases_since("0.6.0"), indirect=True)
def test_a_restore_may_be_repeated_only_with_its_recorded_options():
    site, restore = Site(Path.cwd()), f"init --restore {RECOVERY_FILE} --archive archive"
    site.type("c", restore)
    Path("restored-with").replace("c/restored-with")
    site.type("c", f"{restore} {SELECTION}")
    site.type("c", restore, refusal=SELECTION)


@pytest.mark.integration
@pytest.mark.timeout(300)
@pytest.mark.parametrize("expected", ["0.8.0"], indirect=True)
def test_a_rotation_that_an_earlier_release_began_is_finished_and_asks_for_another():
    site = Site(Path.cwd())
    site.type("c", f"init --restore {RECOVERY_FILE} --archive archive")
    for stage in ("switch", "finish"):
        try:
            site.start("c")
            said = site.type("c", f"rotate {stage}")
        finally:
            site.stop("c")
    assert "rotate again" in said
    assert "stop working" not in said
    finished = read_secret(Path("c/join.secret"))
    assert rotate.at_stage(finished, Stage.BEGIN, time.time()).has_new_keys is True
