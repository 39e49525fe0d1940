"""Tests for importing data directories written by a real etcd.

An import must never lose a write silently, and the imported members must still form a single cluster.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from tests.compatibility import directories
from tests.compatibility.record import recorded
from tests.unit.commands.zetcdutl.etcd_directories import (
    KILLED_WRITES,
    kubeadm_settings,
    peer_url,
    unpack,
)
from tests.unit.core.etcd_snapshot.etcd_records import frame, v2_entry, v2_snapshot
from tests.unit.core.etcd_snapshot.stores import exported, sample
from tests.wording import mentions
from zetcd.backup.archiver import _acquire_hold
from zetcd.commands.etcd_image import IMAGE_VARIABLE
from zetcd.commands.zetcdutl.main import run
from zetcd.config import config_from_table
from zetcd.core.apply.recovery import first_entry, first_term
from zetcd.core.etcd_snapshot.protobuf import number_field
from zetcd.errors import DataDirMismatch, ExitCode
from zetcd.offline.check.log_check import read_log
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.etcd_files import refuse_etcd_data
from zetcd.runtime.files.import_source import refuse_outdated_import
from zetcd.runtime.files.runtime_directory import DataDirectory


@pytest.fixture
def etcd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    unpack(tmp_path)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.mark.parametrize("source", ["killed", "killed/member/snap/db"])
def test_a_killed_etcd_is_refused(etcd: Path, source: str, capsys) -> None:
    assert run(["import", source, "--data-dir", "new"]) == ExitCode.DATA_DIR
    assert f"contains {KILLED_WRITES} more writes" in capsys.readouterr().err
    assert not (etcd / "new").exists()


@pytest.mark.usefixtures("etcd")
def test_the_advice_recovers_every_write(capsys) -> None:
    assert run(["import", "recovered", "--data-dir", "new"]) == 0
    out, err = capsys.readouterr()
    assert f"revision {1 + KILLED_WRITES}\n" in out
    assert err.count("Note:") - err.count("chown") == 2 * err.count("are stale") == 2
    assert mentions(err, "--initial-cluster-token", "Patroni")


@pytest.mark.usefixtures("etcd")
def test_the_first_leader_exceeds_the_term_of_etcd_and_keeps_its_revision() -> None:
    assert run(["import", "recovered", "--data-dir", "new"]) == 0
    with closing(read_log(OSFileSystem(), "new/wal")) as log:
        identity, stored = log.index.log_identity, log.index.hard_state.term
    assert stored == 1 < identity.restored_term < first_term(identity, 0)
    assert first_entry(identity, 1_800_000_000) == b""


@pytest.mark.usefixtures("etcd")
@pytest.mark.parametrize(
    "command",
    ["import killed --skip-wal-check", "snapshot restore killed/member/snap/db --skip-hash-check"],
)
def test_writes_are_left_out_only_on_request_and_with_a_warning(command: str, capsys) -> None:
    assert run([*command.split(), "--data-dir", "new"]) == 0
    said = capsys.readouterr().err
    assert "These writes will not be restored" in said
    assert "the revision rises" in said


@pytest.mark.parametrize(
    ("has_served", "flags", "is_recovery"),
    [(False, [], True), (False, ["--bump-revision=0"], False), (True, [], False)],
)
def test_what_etcdutl_has_just_restored_is_a_recovery(etcd, has_served, flags, is_recovery, capsys):
    (log,) = (etcd / "recovered/member/wal").glob("*.wal")
    added = frame(2, number_field(1, 1) + number_field(2, 1) + number_field(3, 1))
    led = frame(2, number_field(2, 2) + number_field(3, 2))
    log.write_bytes(added + led * has_served)
    assert run(["import", "recovered", "--data-dir", "new", *flags]) == 0
    assert ("the revision rises" in capsys.readouterr().err) == is_recovery


@pytest.mark.parametrize(("method", "example"), [(b"PUT", "/logged"), (b"DELETE", "/saved")])
def test_v2_keys_are_left_out_with_a_warning(etcd: Path, method, example, capsys) -> None:
    member = etcd / "recovered/member"
    (member / f"snap/{9:016x}-{9000:016x}.snap").write_bytes(v2_snapshot("/1/saved"))
    (member / f"snap/{9:016x}-{9001:016x}.snap").write_bytes(b"damaged")
    log = v2_entry(9000, b"PUT", b"/1/expired") + v2_entry(9001, method, b"/1/logged")
    (member / f"wal/{9:016x}-{9000:016x}.wal").write_bytes(log)
    assert run(["import", "recovered", "--data-dir", "new"]) == 0
    assert repr(example) in capsys.readouterr().err


def test_a_wal_elsewhere_is_checked_or_missed(etcd: Path, capsys) -> None:
    (etcd / "killed/member/wal").rename(etcd / "disk")
    assert run(["import", "killed", "--data-dir", "a", "--etcd-wal-dir", "disk"]) == 7
    assert run(["import", "killed", "--data-dir", "a", "--etcd-wal-dir", "n1"]) != 0
    assert "n1 does not contain any etcd WAL files" in capsys.readouterr().err
    assert run(["import", "killed", "--data-dir", "a"]) == 0
    assert "no etcd WAL was found in" in capsys.readouterr().err


def advice(directory: Path, settings: dict[str, str]) -> str:
    with pytest.raises(DataDirMismatch) as caught:
        refuse_etcd_data(config_from_table({"data-dir": str(directory), **settings}))
    return caught.value.detail


def test_the_printed_commands_make_one_cluster_from_kubeadms_flags(etcd: Path, capsys) -> None:
    for number in (1, 2, 3):
        # etcd ignores the cluster token when a member joins an existing cluster.
        settings = kubeadm_settings(number) | {"initial-cluster-token": f"token-{number}"}
        command = advice(etcd / f"n{number}", settings).split("zetcdutl ")[1].split("   ")[0]
        assert run(shlex.split(command)) == 0
    out, err = capsys.readouterr()
    made = re.findall(r"member (\w+) of cluster (\w+), revision 2", out)
    assert len({member for member, _ in made}) == 3
    assert len({cluster for _, cluster in made}) == 1
    assert err.count("Note:") - err.count("chown") == 2 * err.count("are stale") == 6


def printed_clusters(directory, settings):
    return re.findall(r"--initial-cluster (\S+)", advice(directory, settings))


def test_both_lists_are_offered_only_if_the_store_and_the_flags_disagree(etcd):
    one, three = (kubeadm_settings(each)["initial-cluster"] for each in (1, 3))
    assert printed_clusters(etcd / "n3", kubeadm_settings(3)) == [three]
    assert printed_clusters(etcd / "n1", kubeadm_settings(1)) == [three, one]
    outdated = kubeadm_settings(1) | {"initial-cluster": three}
    assert printed_clusters(etcd / "recovered", outdated) == [one, three]
    assert "member list" in advice(etcd / "n1", kubeadm_settings(1))
    assert "member list" not in advice(etcd / "n3", kubeadm_settings(3))


def test_a_store_that_lists_an_address_twice_is_shown_but_not_used(etcd):
    store, settings = etcd / "n1/member/snap/db", kubeadm_settings(1)
    store.write_bytes(store.read_bytes().replace(peer_url(2).encode(), peer_url(1).encode()))
    assert printed_clusters(etcd / "n1", settings) == [settings["initial-cluster"]]
    assert peer_url(3) in advice(etcd / "n1", settings)


@pytest.fixture
def owner(etcd):
    if os.geteuid():
        pytest.skip("only root can give files away")
    os.chown(etcd / "recovered/member/snap/db", 4711, 4712)
    return 4711, 4712


def owners(tree):
    return {(each.stat().st_uid, each.stat().st_gid) for each in (tree, *tree.rglob("*"))}


def test_an_import_by_root_belongs_to_the_owner_of_etcds_files(etcd, owner):
    assert run(["import", "recovered", "--data-dir=recovered/zetcd", "--wal-dir=new/log"]) == 0
    assert owners(etcd / "recovered/zetcd") == owners(etcd / "new") == {owner}
    assert etcd.stat().st_uid == 0


@pytest.mark.usefixtures("owner")
@pytest.mark.parametrize(("source", "prepared"), [("recovered", "n1/zetcd"), ("n2", "n1")])
def test_the_owner_of_the_destination_outranks_that_of_a_copy(etcd, source, prepared, capsys):
    (etcd / prepared).mkdir(exist_ok=True)
    os.chown(prepared, 997, 997)
    assert run(["import", source, "--data-dir=n1/zetcd"]) == 0
    assert owners(etcd / "n1/zetcd") == {(997, 997)}
    assert "user 997" in capsys.readouterr().err


@pytest.mark.usefixtures("owner")
def test_an_import_that_root_has_served_can_be_maintained(etcd):
    assert run(["import", "recovered", "--data-dir=new"]) == 0
    DataDirectory.open(etcd / "new").close()
    _acquire_hold(MemberPaths.of_config(config_from_table({"data-dir": f"{etcd}/new"}))).close()
    assert (etcd / "new/wal/archived").stat().st_uid == 0
    assert run(["force-new-cluster", "--data-dir=new"]) == 0


def test_an_import_gives_away_nothing_behind_a_link(etcd, owner, capsys):
    (etcd / "other").mkdir()
    (etcd / "recovered/zetcd").symlink_to(etcd / "other")
    assert run(["import", "recovered", "--data-dir=recovered/zetcd"]) == 0
    assert owner not in owners(etcd / "other")
    assert "chown" in capsys.readouterr().err


def test_an_import_in_the_image_suits_the_unchanged_service(etcd, owner, monkeypatch, capsys):
    monkeypatch.setenv(IMAGE_VARIABLE, "1")
    assert run(["import", "recovered", "--data-dir=recovered/zetcd"]) == 0
    assert "unchanged" in capsys.readouterr().out
    assert owner not in owners(etcd / "recovered/zetcd")
    assert run(["import", "recovered", "--data-dir=elsewhere"]) == 0
    assert "--data-dir" in capsys.readouterr().out


def test_no_command_is_printed_for_a_joiner_that_etcd_does_not_list(etcd: Path) -> None:
    assert "To import the data" not in advice(etcd / "recovered", kubeadm_settings(2))


@pytest.mark.usefixtures("etcd")
def test_an_import_of_a_part_of_the_cluster_is_warned_of(capsys) -> None:
    own = ["--name", "n1", "--initial-advertise-peer-urls", peer_url(1)]
    assert run(["import", "n1", *own, "--initial-cluster", f"n1={peer_url(1)}"]) == 0
    assert kubeadm_settings(3)["initial-cluster"] in capsys.readouterr().err


@pytest.mark.parametrize(
    ("command", "source", "advice"),
    [
        ("import", "node0/data", "is a zetcd data directory"),
        ("import", "archive", "zetcd backup restore"),
        ("import", "node0/data/db/data.mdb", "zetcdutl export"),
        ("snapshot restore", "node0/data/member/snap/*.checkpoint", "zetcdutl export"),
        ("snapshot restore", "archive/*/log/*", "zetcd backup restore"),
    ],
)
def test_zetcds_own_files_are_named(
    command: str, source: str, advice: str, tmp_path, capsys
) -> None:
    directories.unpack(recorded("0.2.0", "features"), "users-stopped", tmp_path)
    (path,) = (tmp_path / "users-stopped").glob(source)
    assert run([*command.split(), str(path), "--data-dir", str(tmp_path / "new")]) != 0
    assert advice in capsys.readouterr().err
    assert not (tmp_path / "new").exists()


def test_a_store_of_a_later_etcd_is_refused(etcd: Path, capsys) -> None:
    store = etcd / "n1/member/snap/db"
    store.write_bytes(store.read_bytes().replace(b"storageVersion3.6.0", b"storageVersion3.8.0"))
    assert run(["import", "n1", "--data-dir", "new"]) != 0
    assert mentions(capsys.readouterr().err, "version 3.8", "3.7")
    assert not (etcd / "new").exists()


@pytest.mark.parametrize(
    ("source", "flags", "is_recovery"),
    [("own.db", [], True), ("own.db", ["--bump-revision=0"], False), ("etcd.db", [], False)],
)
def test_a_file_that_zetcd_saved_is_a_recovery(etcd, source, flags, is_recovery, capsys):
    (etcd / "own.db").write_bytes(exported(sample()))
    (etcd / "recovered/member/snap/db").rename("etcd.db")
    assert run(["import", source, "--data-dir", "new", *flags]) == 0
    said = capsys.readouterr().err
    assert ("the revision rises" in said, "cannot be renewed" in said) == (is_recovery,) * 2
    assert all(x in said for x in ("60 s wait", "drill", "--bump-revision 0")) == is_recovery


@pytest.mark.parametrize(
    ("source", "new"), [("n1", "new"), ("n1/member/snap/db", "new"), ("n2", "n1/zetcd")]
)
def test_an_import_is_refused_once_etcd_has_moved_on(etcd: Path, source: str, new: str) -> None:
    assert run(["import", source, "--data-dir", new]) == 0
    refuse_outdated_import(etcd / new)
    shutil.copy(etcd / "n3/member/snap/db", etcd / "n1/member/snap/db")
    with pytest.raises(DataDirMismatch) as refused:
        refuse_outdated_import(etcd / new)
    assert f"{etcd}/n1 " in refused.value.detail
    subprocess.run(
        shlex.split(refused.value.detail.rpartition("run: ")[2].partition(" ;")[0]), check=True
    )
    refuse_outdated_import(etcd / new)


def test_an_import_outlasts_etcds_directory_but_not_a_damaged_record(etcd: Path) -> None:
    assert run(["import", "n1", "--data-dir", "new"]) == 0
    shutil.rmtree(etcd / "n1")
    refuse_outdated_import(etcd / "new")
    (etcd / "new/etcd-sources").write_bytes(b"\xff")
    with pytest.raises(DataDirMismatch):
        refuse_outdated_import(etcd / "new")
