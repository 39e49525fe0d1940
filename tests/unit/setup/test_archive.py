"""Tests that the archive's place and key are stated once, and that the recovery file follows a move."""

from __future__ import annotations

import os
import shlex
import shutil
import socket
import time
from functools import partial
from pathlib import Path

import pytest

from tests.aged_archive import Age, write_aged
from tests.unit.setup.hosts import state, verifies, zetcd
from zetcd.backup.continuity import MemberNotReady
from zetcd.backup.points import RestoreTarget
from zetcd.backup.recoverable import mounted_archive, why_unrestorable
from zetcd.backup.repository import StoredArchive
from zetcd.backup.stores.directory import DirectoryStore
from zetcd.commands.backup.options import ArchiveSource
from zetcd.common.keys.authority import certificate_pem, new_self_signed
from zetcd.config import config_from_table, load_config
from zetcd.config.installation import archive_target, setup_directory
from zetcd.config.shared import changed_settings
from zetcd.core.archive.choice import TAKE_OVER_NAME
from zetcd.core.archive.retention import Retention
from zetcd.core.archive.segment import DIGEST_AT_START, Timestamp
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.runtime.tls.certificate_files import certificate_files
from zetcd.setup import found, recovery, units
from zetcd.setup.credentials import renew_certificates
from zetcd.setup.host import Host
from zetcd.setup.member_config import member_address_of, with_shared
from zetcd.setup.report import SetupError
from zetcd.setup.secret import DAY_SECONDS, own_secret


def problem(host, folder, recipient=""):
    secret, target = state(host)[0], archive_target(host.directory)
    used = str(folder), (recipient or secret.archive.recipient,)
    return why_unrestorable(DirectoryStore(folder), used, target, secret.cluster_id)


def move(host, folder):
    folder.mkdir(exist_ok=True)
    return zetcd("rotate", "archive", "--to", folder, "--dir", host.directory)


def restore(host, *flags):
    place = ("--dir", host.directory.with_name("b"), "--address", "127.0.0.1")
    return zetcd("init", "--restore", host.recovery_file, *place, *flags)


def test_no_unit_contains_the_archive_and_renew_records_it_after_an_upgrade(host):
    secret, config = state(host)
    text = "".join([units.archiver_unit(host), *units.units_of(host).values()])
    assert (secret.archive.url in text, "age1" in text, "MountsFor" in text) == (False,) * 3
    (host.directory / "archive-target.env").unlink()
    assert (setup_directory(config), archive_target(host.directory)) == (host.directory, None)
    zetcd("renew", "--dir", host.directory)
    assert archive_target(host.directory) == (secret.archive.url, secret.archive.recipient)


def test_an_archiver_learns_why_the_recovery_file_cannot_restore(host, tmp_path):
    archive, copy = tmp_path / "archive", tmp_path / "copy"
    assert problem(host, archive) == ""
    assert "not encrypted for" in problem(host, archive, "age1other")
    copy.mkdir()
    assert "this cluster's keys" in problem(host, copy)
    shutil.copytree(archive, copy, dirs_exist_ok=True)
    assert "not in the place" in problem(host, copy)


def test_nothing_is_written_to_a_bare_mount_point(host, tmp_path):
    archive = tmp_path / "archive"
    store = mounted_archive(str(archive), archive_target(host.directory))
    assert store.put("a/before", [b""])
    archive.rename(tmp_path / "disk")
    archive.mkdir()
    for use in (lambda: store.put("a/b", [b""]), lambda: store.check("a/b"), store.list_objects):
        with pytest.raises(MemberNotReady):
            use()
    for step in ("begin", "archive"):
        assert zetcd("rotate", step, "--dir", host.directory).exit_code == 7
    assert list(archive.iterdir()) == []
    (tmp_path / "disk").replace(archive)
    assert store.put("a/b", [b""])


def test_a_moved_archive_has_the_keys_and_each_old_one_names_its_successor(host, tmp_path):
    first, second, third = tmp_path / "archive", tmp_path / 'b "$x', tmp_path / "c"
    (first / "setup/linked.age").symlink_to(host.secret_file)
    assert move(host, second).exit_code == 0
    assert not (second / "setup/linked.age").exists()
    assert (archive_target(host.directory).url, problem(host, second)) == (str(second), "")
    assert "has moved" in problem(host, first)
    shutil.copytree(second, third)
    move(host, third)
    store = DirectoryStore(third)
    kept = recovery.read_archived_secret(
        store, recovery.list_archived_secrets(store)[-1], host.recovery_file
    )
    assert kept.disk_keys == state(host)[0].disk_keys
    assert f"--archive '{second}'" in restore(host).output
    assert f"--archive {third}" in restore(host, "--archive", second).output
    move(host, first)
    assert problem(host, first) == ""


def test_the_archive_is_not_moved_into_that_of_another_cluster(init, host, tmp_path):
    (tmp_path / "other").mkdir()
    init("--dir", tmp_path / "b", "--archive", tmp_path / "other")
    assert move(host, tmp_path / "other").exit_code == 7
    assert archive_target(host.directory).url == str(tmp_path / "archive")


def test_retention_is_read_from_a_unit_and_from_an_archiver():
    unit = "# --keep 1d\nExecStart=zetcd backup run --to /a --keep=9d \\\n --keep-daily 3 --every 5"
    assert units.retention_in(unit) == "--keep=9d --keep-daily 3"
    assert Retention(40 * 86_400, 30).flags == "--keep 40d --keep-daily 30 --keep-weekly 0"


def test_a_new_member_takes_limits_but_no_paths():
    own = {"name": "a", "audit": {"file": "/secret"}, "raft": {"leader-priority": 5}}
    limits = {"quota-backend-bytes": 8 << 30, "max-txn-ops": 9, "gateway": {"sessions-max": 7}}
    told = changed_settings(config_from_table(own | limits))
    assert (told["audit.file"], "/secret" in str(told)) == ("", False)
    told |= {"max-of-a-later-release": "1", "data-dir": '"/elsewhere"'}
    defaults = {"auto-compaction-retention": "0", "auto-disarm-nospace": False}
    assert with_shared({"auto-disarm-nospace": True}, told) == limits | defaults


def test_a_member_reports_its_token_options_without_the_key_files(host):
    config = load_config(host.config_file)
    assert changed_settings(config)["auth-token"] == '"jwt,sign-method=ES256,ttl=1h"'
    assert changed_settings(config_from_table({"auth-token": ""}))["auth-token"] == '""'


def test_certificates_and_commands_follow_the_host_name_and_a_new_address(host, monkeypatch):
    monkeypatch.setattr(socket, "gethostname", lambda: "Node7.example.test")
    host.config_file.write_text(host.config_file.read_text().replace("127.0.0.1", "127.0.0.2"))
    assert own_secret(host).endpoints[0].startswith("https://127.0.0.2:")
    zetcd("renew", "--dir", host.directory)
    for name in ("node7", "node7.example.test"):
        assert verifies(host.directory, "ca.crt", "server.crt", "-verify_hostname", name)


def test_a_member_reports_when_its_certificate_becomes_valid(host):
    (secret, config), later = state(host), time.time() + 40 * DAY_SECONDS
    renew_certificates(host, secret, config, later)
    files = certificate_files(config.peer_transport_security, "peer")
    assert max(each.begins for each in files) == pytest.approx(later - 3600, abs=2)


def test_renew_keeps_credentials_that_were_edited_under_an_earlier_release(host):
    path, edited = host.directory / "archive.env", 'AWS_SECRET_ACCESS_KEY="new"\n'
    path.write_text(edited)
    zetcd("renew", "--dir", host.directory)
    assert path.read_text() == edited


def test_edited_credentials_are_adopted_when_none_are_exported(init, host, monkeypatch):
    monkeypatch.setattr(os, "environ", os.environ.copy())
    path = host.directory / "archive.env"
    runs = {"rotate": lambda: zetcd("rotate", "archive", "--dir", host.directory), "init": init}
    for name, run in runs.items():
        path.write_text(f"""# A="old"\nA="a\\$\n"\nB=b#c \nexport C='{name}'\n""")
        assert run().exit_code == 0
        assert state(host)[0].archive.variables == {"A": "a$\n", "B": "b#c", "C": name}
        assert 'B="b#c"' in path.read_text()


@pytest.mark.parametrize(
    ("edit", "is_refused"), [("\n", False), ("A=b # new\n", True), ('A="$(cat b)"\n', True)]
)
def test_a_blank_file_or_shell_syntax_never_replaces_the_credentials(
    host, monkeypatch, edit, is_refused
):
    monkeypatch.setattr(os, "environ", os.environ.copy())
    for text in ("A=a\n", edit):
        (host.directory / "archive.env").write_text(text)
        result = zetcd("rotate", "archive", "--dir", host.directory)
    assert bool(result.exit_code) == is_refused
    assert state(host)[0].archive.variables == {"A": "a"}


def test_additional_recipients_are_carried_over_only_from_this_clusters_unit():
    unit = (
        '# --recipient age1x\nExecStart=zetcd --recipient="age1ann" --recipient age1own --keep 9d'
    )
    assert units.inherited_flags(unit, "age1own") == "--keep 9d --recipient age1ann"
    assert units.inherited_flags(unit, "age1new") == "--keep 9d"


def test_a_move_to_another_name_of_the_same_folder_leaves_it_restorable(host, tmp_path):
    renamed = (tmp_path / "archive").rename(tmp_path / "renamed")
    (tmp_path / "archive").symlink_to(renamed)
    assert move(host, renamed).exit_code == 0
    assert problem(host, renamed) == ""


def test_a_recovery_file_in_a_pipe_selects_the_archived_keys(host):
    secret, (reading, writing) = state(host)[0], os.pipe()
    with os.fdopen(reading):
        os.write(writing, host.recovery_file.read_bytes())
        os.close(writing)
        source = ArchiveSource(secret.archive.url, identity=Path(f"/dev/fd/{reading}"))
        archive = StoredArchive(source.store(), secret.cluster_id, source.keys())
        assert source.use_archived_keys(archive) == secret.archive.url
    assert Path(archive.keys.disk_key_file).read_text().split() == list(secret.disk_keys)


def aged_folder(host, tmp_path, seconds):
    """Fill the cluster's folder with changes that end so many seconds ago."""
    cluster_id = state(host)[0].cluster_id
    write_aged(tmp_path / "aged", Age(end=time.time() - seconds).times(0.002), cluster_id)
    shutil.copytree(tmp_path / "aged", tmp_path / "archive", dirs_exist_ok=True)
    return StoredArchive(DirectoryStore(tmp_path / "archive"), cluster_id)


@pytest.mark.parametrize(
    ("writes", "is_beside", "outcome"),
    [
        ("never", False, "takes over"),
        ("before the replay", False, "refused"),
        ("during the replay", False, "beside"),
        ("before the replay", True, "beside"),
        ("never", True, "beside"),
    ],
)
def test_a_restore_replaces_only_a_silent_cluster(host, tmp_path, writes, is_beside, outcome):
    folder, now = aged_folder(host, tmp_path, 60), int(time.time() * 1000)
    index = folder.contents().newest.last + 1

    def write(moment):
        if moment == writes:
            seen = Timestamp(now - 1000, now, index, 987_654)
            folder.put_segment([LogEntry(EntryType.NORMAL, 1, index)], DIGEST_AT_START, (seen,))

    def target(_):
        write("before the replay")
        return RestoreTarget(index=index - 1)

    order = found.RestoreOptions(host.recovery_file, "", "", target, "", is_beside)
    new, place = Host.of(tmp_path / "b"), member_address_of(state(host)[1])
    new.directory.mkdir()
    run = partial(found.init_restored, new, place, order, lambda _: write("during the replay"))
    if outcome == "refused":
        with pytest.raises(SetupError, match=r"987654.*--beside-original"):
            run()
        assert list(new.directory.iterdir()) == []
    else:
        run()
        takes_over = Path(state(new)[1].wal_dir, TAKE_OVER_NAME).exists()
        assert (state(new)[0].restores, takes_over) == (1, outcome == "takes over")


def test_a_restore_that_the_replay_refuses_leaves_no_keys(host, tmp_path):
    aged_folder(host, tmp_path, 600)
    port = ("--port", member_address_of(state(host)[1]).port)
    refused = restore(host, *port, "--to-revision", 987_654)
    assert (refused.exit_code, "987654" in refused.output) == (1, True)
    assert not (tmp_path / "b").exists()
    assert restore(host, *port, "--beside-original").exit_code == 0


def test_a_restore_stops_before_a_gap_only_on_request(host, tmp_path):
    config, folder = state(host)[1], aged_folder(host, tmp_path, 600)
    contents = folder.contents()
    for name in (*contents.bases, contents.segments[5]):
        folder.remove(name)
    port = ("--port", member_address_of(config).port)
    refused = restore(host, *port)
    _, *words = shlex.split(refused.output.splitlines()[-1])
    assert (refused.exit_code, words[-2]) == (1, "--to-revision")
    assert f"restored revision {words[-1]} " in zetcd(*words).output


@pytest.mark.parametrize("new_ms", [2000, 2**42], ids=["in the past", "ahead of the clock"])
def test_a_restore_defaults_to_a_replaced_cluster_that_was_chosen(host, tmp_path, new_ms):
    (secret, config), store = state(host), DirectoryStore(tmp_path / "archive")
    old, new = StoredArchive(store, secret.cluster_id), StoredArchive(store, 3)
    for folder, wall_ms in ((old, 1000), (new, new_ms)):
        seen = Timestamp(0, wall_ms, 5, 5)
        folder.put_segment([LogEntry(EntryType.NORMAL, 1, 5)], DIGEST_AT_START, (seen,))
    port = ("--port", member_address_of(config).port)
    assert restore(host, *port).output.count("init --restore") == 2
    zetcd("backup", "choose", tmp_path / "archive", old.name)
    said = restore(host, *port).output
    assert f"{old.name}-{0:016x}, which was chosen" in said
    assert f"Only the folder {old.name}-{0:016x} was searched" in said


def test_recover_finds_the_expired_certificate_of_a_stopped_member(host, monkeypatch):
    # The command sets this variable, which must not reach other tests.
    monkeypatch.setenv("ZETCD_ENCRYPTION_KEY_FILE", "")
    assert "zetcd renew" not in zetcd("recover", host.config_file).output
    expired = new_self_signed(["127.0.0.1"], time.time() - 2 * DAY_SECONDS, time.time() - 1)
    (host.directory / "peer.crt").write_bytes(certificate_pem(expired.certificate))
    assert "zetcd renew" in zetcd("recover", host.config_file).output
