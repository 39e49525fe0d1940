"""Tests when a configuration file that has served objects to founding a cluster."""

import json
import os
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

from tests.other_disk import beside_the_disk
from tests.wording import mentions
from zetcd.commands.main import main
from zetcd.config import load_config
from zetcd.errors import CannotJoin
from zetcd.runtime.files.served import founding_objection, record_path, refuse_missing_mount


@pytest.fixture
def tmpfs(tmp_path):
    with beside_the_disk(tmp_path) as directory:
        yield directory


def serve(home, data_dir):
    """Write a file in ``home``, make its member's directory, and record it as the unit does."""
    file = home / "config.toml"
    file.write_text(f'data-dir = "{data_dir}"')
    Path(data_dir, "member").mkdir(parents=True, exist_ok=True)
    done = CliRunner().invoke(main, ["config", "record", str(file)])
    assert (done.exit_code, done.output) == (0, "")
    return file


def objection(file):
    return founding_objection(file, load_config(file))


def test_data_on_another_disk_is_missed_also_through_a_link_to_the_file(tmp_path, tmpfs):
    file = serve(tmpfs, tmp_path / "data")
    shutil.rmtree(tmp_path / "data")
    assert f"{tmp_path}/data" in objection(file)
    (tmp_path / "link.toml").symlink_to(file)
    assert f"rm {file}.served ;" in objection(tmp_path / "link.toml")


def test_deleting_data_on_the_files_disk_or_on_a_tmpfs_is_a_reset(tmp_path, tmpfs):
    for data_dir in (tmp_path / "data", tmpfs / "data"):
        file = serve(tmp_path, data_dir)
        shutil.rmtree(data_dir)
        assert objection(file) == ""
        file.write_text(f'data-dir = "{tmp_path}/next"')
        assert objection(file) == ""


@pytest.mark.parametrize("change", ["working directory", "link", "setting"])
def test_a_path_that_leads_away_from_the_data_is_noticed(tmp_path, monkeypatch, change):
    first, second = tmp_path / os.fsdecode(b"first\xff"), tmp_path / "second"
    for each in (first / "real", second):
        each.mkdir(parents=True)
    (first / "link").symlink_to("real")
    monkeypatch.chdir(first)
    file = serve(tmp_path, "link/data")
    if change == "working directory":
        monkeypatch.chdir(second)
    elif change == "link":
        (first / "link").unlink()
    else:
        file.write_text('data-dir = "typo"')
    assert f"{first}/real/data" in objection(file)


def test_the_record_follows_a_member_that_has_moved(tmp_path, tmpfs):
    serve(tmpfs, tmp_path / "data")
    file = serve(tmpfs, tmpfs / "data")
    shutil.rmtree(tmpfs / "data")
    assert objection(file) == ""


@pytest.mark.parametrize("content", [b"", b"\xff", b"{}"])
def test_a_damaged_record_objects_until_the_member_serves_again(tmp_path, content):
    file = serve(tmp_path, tmp_path / "data")
    record_path(file).write_bytes(content)
    assert str(record_path(file)) in objection(file)
    refuse_missing_mount(file, load_config(file))
    assert objection(serve(tmp_path, tmp_path / "data")) == ""


def test_a_copied_project_is_not_sent_to_the_originals_data(tmp_path, monkeypatch):
    (tmp_path / "original").mkdir()
    monkeypatch.chdir(tmp_path / "original")
    serve(Path.cwd(), "data")
    shutil.copytree(Path.cwd(), tmp_path / "copy", ignore=shutil.ignore_patterns("data"))
    monkeypatch.chdir(tmp_path / "copy")
    assert objection(Path("config.toml")) == ""


def test_a_record_that_moves_with_its_file_still_guards_the_same_data(tmp_path):
    (tmp_path / "old").mkdir()
    file = serve(tmp_path / "old", tmp_path / "disk/data")
    on_disk = {"mount_point": f"{tmp_path}/disk", "is_on_other_disk": True}
    record_path(file).write_text(json.dumps(json.loads(record_path(file).read_text()) | on_disk))
    moved = file.parent.rename(tmp_path / "new") / file.name
    with pytest.raises(CannotJoin, match=f"{tmp_path}/disk,"):
        refuse_missing_mount(moved, load_config(moved))


def test_a_record_keeps_the_fields_of_0_14_0_and_needs_no_others(tmp_path, tmpfs):
    file = serve(tmpfs, tmp_path / "data")
    old = {"data_dir": f"{tmp_path}/data", "is_on_other_disk": True}
    assert json.loads(record_path(file).read_text()).items() > old.items()
    record_path(file).write_text(json.dumps(old))
    refuse_missing_mount(file, load_config(file))
    assert mentions(objection(file), "missing", f"rm {file}.served ;")


def test_a_missing_mount_stops_only_a_member_below_it(tmp_path):
    file = serve(tmp_path, tmp_path / "disk/data")
    place = json.loads(record_path(file).read_text()) | {"mount_point": f"{tmp_path}/disk"}
    record_path(file).write_text(json.dumps(place))
    refuse_missing_mount(file, load_config(file))
    record_path(file).write_text(json.dumps(place | {"is_on_other_disk": True}))
    with pytest.raises(CannotJoin, match=f"{tmp_path}/disk,"):
        refuse_missing_mount(file, load_config(file))
    file.write_text(f'data-dir = "{tmp_path}/moved"')
    refuse_missing_mount(file, load_config(file))
    assert "Mount it" in objection(file)


def test_the_members_user_can_read_what_root_has_recorded(tmp_path):
    previous = os.umask(0o077)
    try:
        file = serve(tmp_path, tmp_path / "data")
    finally:
        os.umask(previous)
    assert record_path(file).stat().st_mode & 0o777 == 0o644


def test_nothing_is_recorded_for_a_member_that_does_not_exist(tmp_path):
    file = tmp_path / "config.toml"
    file.write_text(f'data-dir = "{tmp_path}/data"')
    assert CliRunner().invoke(main, ["config", "record", str(file)]).exit_code == 1
    assert list(tmp_path.iterdir()) == [file]
