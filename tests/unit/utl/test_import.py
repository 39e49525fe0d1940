"""Imports of directories that a real etcd wrote: no write is lost silently, and a cluster stays one."""

from __future__ import annotations

import re
import shlex
from io import BytesIO
from pathlib import Path

import pytest

from tests.unit.utl.etcd_directories import KILLED_WRITES, kubeadm_settings, peer_url, unpack
from zetcd.config import config_from_table
from zetcd.errors import DataDirMismatch, ExitCode
from zetcd.etcd_snapshot.etcd_log import files_after, unapplied
from zetcd.runtime.files.etcd_files import refuse_data_of_etcd
from zetcd.utl.main import run
from zetcd.varint import number_field, octets_field


@pytest.fixture
def etcd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    unpack(tmp_path)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.mark.parametrize("source", ["killed", "killed/member/snap/db"])
def test_a_killed_etcd_is_refused(etcd: Path, source: str, capsys) -> None:
    assert run(["import", source, "--data-dir", "new"]) == ExitCode.DATA_DIR
    assert f"has {KILLED_WRITES} more writes" in capsys.readouterr().err
    assert not (etcd / "new").exists()


@pytest.mark.usefixtures("etcd")
def test_the_advice_recovers_every_write(capsys) -> None:
    assert run(["import", "recovered", "--data-dir", "new"]) == 0
    out, err = capsys.readouterr()
    assert f"revision {1 + KILLED_WRITES}\n" in out
    assert not err


@pytest.mark.usefixtures("etcd")
@pytest.mark.parametrize(
    "command",
    ["import killed --skip-wal-check", "snapshot restore killed/member/snap/db --skip-hash-check"],
)
def test_writes_are_left_out_only_on_request_and_with_a_warning(command: str, capsys) -> None:
    assert run([*command.split(), "--data-dir", "new"]) == 0
    assert "Those writes are left out" in capsys.readouterr().err


def test_a_wal_elsewhere_is_checked_or_missed(etcd: Path, capsys) -> None:
    (etcd / "killed/member/wal").rename(etcd / "disk")
    assert run(["import", "killed", "--data-dir", "a", "--etcd-wal-dir", "disk"]) == 7
    assert run(["import", "killed", "--data-dir", "a", "--etcd-wal-dir", "n1"]) != 0
    assert "n1 has no WAL files" in capsys.readouterr().err
    assert run(["import", "killed", "--data-dir", "a"]) == 0
    assert "etcd's WAL is not in" in capsys.readouterr().err


def advice(directory: Path, settings: dict[str, str]) -> str:
    with pytest.raises(DataDirMismatch) as caught:
        refuse_data_of_etcd(config_from_table({"data-dir": str(directory), **settings}))
    return caught.value.detail


def test_the_printed_commands_make_one_cluster_from_kubeadms_flags(etcd: Path, capsys) -> None:
    for number in (1, 2, 3):
        # etcd ignores the token of a member that joins.
        settings = kubeadm_settings(number) | {"initial-cluster-token": f"token-{number}"}
        command = advice(etcd / f"n{number}", settings).split("zetcdutl ")[1].split("   ")[0]
        assert run(shlex.split(command)) == 0
    out, err = capsys.readouterr()
    made = re.findall(r"member (\w+) of cluster (\w+), revision 2", out)
    assert len({member for member, _ in made}) == 3
    assert len({cluster for _, cluster in made}) == 1
    assert not err


def test_no_command_is_printed_for_a_joiner_that_etcd_does_not_list(etcd: Path) -> None:
    assert "Take it over" not in advice(etcd / "recovered", kubeadm_settings(2))


@pytest.mark.usefixtures("etcd")
def test_an_import_of_a_part_of_the_cluster_is_warned_of(capsys) -> None:
    own = ["--name", "n1", "--initial-advertise-peer-urls", peer_url(1)]
    assert run(["import", "n1", *own, "--initial-cluster", f"n1={peer_url(1)}"]) == 0
    assert kubeadm_settings(3)["initial-cluster"] in capsys.readouterr().err


def frame(kind: int, content: bytes) -> bytes:
    record = number_field(1, kind) + octets_field(3, content)
    padding = -len(record) % 8
    length = len(record) | ((0x80 | padding) << 56 if padding else 0)
    return length.to_bytes(8, "little") + record + bytes(padding)


def entry(index: int, field: int = 4) -> bytes:
    """Return an entry with a request in ``field``: 4 is a put, 11 a checkpoint of leases."""
    return frame(2, number_field(3, index) + octets_field(4, octets_field(field, b"request")))


@pytest.mark.parametrize(
    ("log", "changes", "is_behind_snapshot"),
    [
        (entry(5) + entry(6) + entry(7) + bytes(64), 2, False),
        (entry(6, 11) + frame(2, number_field(3, 7)), 0, False),
        (entry(6) + entry(7) + entry(6, 11), 0, False),
        (entry(6) + entry(7)[:-9], 1, False),
        (entry(6) + b"\xff" * 30, 1, False),
        (frame(5, number_field(1, 5)), 0, False),
        (frame(5, number_field(1, 9)), 0, True),
    ],
    ids=["puts", "no data", "replaced", "torn", "garbage", "old snapshot", "new snapshot"],
)
def test_what_counts_as_unapplied(log: bytes, changes: int, is_behind_snapshot: bool) -> None:
    assert unapplied([BytesIO(log).read], 5)[:2] == (changes, is_behind_snapshot)


def test_only_files_that_may_have_later_entries_are_read() -> None:
    names = [f"{number:016x}-{first:016x}.wal" for number, first in enumerate((0, 10, 20))]
    assert files_after([*names, "0.tmp"], 15) == names[1:]
    assert files_after(names[1:], 5) == names[1:]
