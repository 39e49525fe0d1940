"""Tests that a member refuses to start with an empty store in a directory that contains etcd data.

The error must include the command that imports the data.
"""

from __future__ import annotations

import os
import shlex
from functools import partial
from pathlib import Path

import pytest

from zetcd.commands.zetcdutl.files import UnreadableFile, store_in
from zetcd.config import Config, config_from_table
from zetcd.core.etcd_snapshot.bolt import BoltWriter
from zetcd.errors import DataDirMismatch
from zetcd.runtime.files.etcd_files import block_etcd, record_import, refuse_etcd_data

LOG = "0000000000000000-0000000000000000.wal"


def config_of(data_dir: Path, **more: str) -> Config:
    return config_from_table({"data-dir": str(data_dir), **more})


@pytest.mark.parametrize("file", ["member/snap/db", f"member/wal/{LOG}"])
def test_files_of_an_etcd_are_refused(tmp_path: Path, file: str) -> None:
    (tmp_path / file).parent.mkdir(parents=True)
    (tmp_path / file).touch()
    config = config_of(tmp_path)
    with pytest.raises(DataDirMismatch) as caught:
        refuse_etcd_data(config)
    command = caught.value.detail.partition("run: ")[2].partition(
        "   and then start with data-dir "
    )
    assert shlex.split(command[0]) == [
        "zetcdutl", "import", str(tmp_path), "--data-dir", f"{tmp_path}/zetcd", "--name", "default",
        "--initial-cluster", "default=tcp://127.0.0.1:2380", "--initial-cluster-token", "etcd-cluster",
        "--initial-advertise-peer-urls", "tcp://127.0.0.1:2380",
    ]  # fmt: skip
    assert command[2] == f"{tmp_path}/zetcd"


def write_store(data_dir: Path, index: int) -> None:
    with (data_dir / "member/snap/db").open("wb") as file:
        writer = BoltWriter(partial(os.pwrite, file.fileno()))
        writer.begin_bucket(b"meta")
        writer.add(b"consistent_index", index.to_bytes(8, "big"))
        writer.end_bucket()
        writer.finish()


def test_an_existing_import_is_advised_unless_etcd_has_run_since(tmp_path: Path) -> None:
    for file in ("member/snap/db", f"member/wal/{LOG}", "zetcd/wal/00000001-0000000000000001.wal"):
        (tmp_path / file).parent.mkdir(parents=True)
        (tmp_path / file).touch()
    write_store(tmp_path, 7)
    record_import(tmp_path / "zetcd")
    for index in (7, 8):
        write_store(tmp_path, index)
        with pytest.raises(DataDirMismatch) as caught:
            refuse_etcd_data(config_of(tmp_path))
        assert ("zetcdutl import" in caught.value.detail) == (index == 8)


def test_a_member_of_several_imports_what_the_others_do(tmp_path: Path) -> None:
    (tmp_path / "member" / "snap").mkdir(parents=True)
    (tmp_path / "member" / "snap" / "db").touch()
    config = config_of(
        tmp_path, **{"initial-cluster": "default=tcp://127.0.0.1:2380,b=tcp://10.0.0.2:2380"}
    )
    with pytest.raises(DataDirMismatch, match="choose one member's directory"):
        refuse_etcd_data(config)


def test_the_log_of_an_etcd_is_refused_where_the_log_should_be(tmp_path: Path) -> None:
    (tmp_path / "wal").mkdir()
    (tmp_path / "wal" / LOG).touch()
    config = config_of(tmp_path / "data", **{"wal-dir": str(tmp_path / "wal")})
    with pytest.raises(DataDirMismatch, match=r"wal-dir .* contains an etcd log"):
        refuse_etcd_data(config)


def test_a_member_of_ours_starts_whatever_is_beside(tmp_path: Path) -> None:
    refuse_etcd_data(config_of(tmp_path))
    (tmp_path / "member" / "snap").mkdir(parents=True)
    (tmp_path / "member" / "snap" / "db").touch()
    (tmp_path / "wal").mkdir()
    (tmp_path / "wal" / "00000001-0000000000000001.wal").touch()
    refuse_etcd_data(config_of(tmp_path))


@pytest.mark.parametrize("buckets", [[], [b"meta"]])
def test_the_blank_store_of_a_refused_etcd_is_not_data(tmp_path: Path, buckets) -> None:
    (tmp_path / "member/snap").mkdir(parents=True)
    with (tmp_path / "member/snap/db").open("wb") as file:
        writer = BoltWriter(partial(os.pwrite, file.fileno()))
        for name in buckets:
            writer.begin_bucket(name)
            writer.end_bucket()
        writer.finish()
    block_etcd(tmp_path, tmp_path / "wal")
    assert (tmp_path / "member/wal/zetcd.wal").read_bytes() == b""
    refuse_etcd_data(config_of(tmp_path))
    with pytest.raises(UnreadableFile, match="blank"):
        store_in(tmp_path)


def test_the_marker_is_not_put_among_the_files_of_a_log(tmp_path: Path) -> None:
    block_etcd(tmp_path, tmp_path / "member/wal")
    (tmp_path / "member/wal" / LOG).touch()
    block_etcd(tmp_path, tmp_path / "wal")
    assert [each.name for each in (tmp_path / "member/wal").iterdir()] == [LOG]
