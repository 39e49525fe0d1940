"""Tests for directory permissions, exclusive locking by the supervisor and the incarnation counter."""

from __future__ import annotations

import errno
import os
import signal
import socket
from pathlib import Path

import pytest

from zetcd.errors import DataDirMismatch, DiskFailed
from zetcd.runtime.files.runtime_directory import (
    INCARNATION_MAX,
    INCARNATIONS_RESERVED,
    UNFINISHED_NAME,
    DataDirectory,
    clear_fallback_sockets,
    clear_sockets,
    make_private_directory,
    remove_runtime_dir,
    socket_directory,
)
from zetcd.supervision.node_status import SUPERVISOR_NAME


def test_makes_a_private_directory_with_its_parents(tmp_path: Path) -> None:
    path = tmp_path / "a" / "b"
    make_private_directory(path, "runtime-dir")
    assert path.stat().st_mode & 0o777 == 0o700
    make_private_directory(path, "runtime-dir")


@pytest.mark.parametrize("mode", [0o750, 0o701, 0o777, 0o720])
def test_refuses_a_directory_that_others_may_use(tmp_path: Path, mode: int) -> None:
    path = tmp_path / "open"
    path.mkdir()
    path.chmod(mode)
    with pytest.raises(DataDirMismatch, match=f"mode {mode:04o}.*run: chmod 700 {path}"):
        make_private_directory(path, "runtime-dir")


def test_refuses_a_file_and_a_link(tmp_path: Path) -> None:
    file, link, private = tmp_path / "file", tmp_path / "link", tmp_path / "private"
    file.touch()
    private.mkdir(mode=0o700)
    link.symlink_to(private)
    for path in (file, link):
        with pytest.raises(DataDirMismatch, match="is not a directory"):
            make_private_directory(path, "runtime-dir")


def test_sockets_are_where_they_should_be_if_only_this_user_can_enter(short_path: Path) -> None:
    wanted, spare = short_path / "data" / "run", short_path / "spare"
    assert socket_directory(wanted, spare) == wanted
    # Volume managers may grant a group access to everything on a volume.
    wanted.chmod(0o2770)
    assert socket_directory(wanted, spare) == wanted
    assert wanted.stat().st_mode & 0o777 == 0o700
    assert list(wanted.iterdir()) == []
    assert not spare.exists()


def test_sockets_are_elsewhere_if_others_can_enter_for_good(short_path: Path) -> None:
    link, spare = short_path / "run", short_path / "spare"
    (short_path / "real").mkdir(mode=0o700)
    link.symlink_to(short_path / "real")
    assert socket_directory(link, spare) == spare
    assert spare.stat().st_mode & 0o777 == 0o700


def test_sockets_are_elsewhere_if_a_disk_takes_none(
    short_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class NoSockets(socket.socket):
        def bind(self, address: object) -> None:
            raise OSError(errno.EOPNOTSUPP, os.strerror(errno.EOPNOTSUPP))

    wanted, spare = short_path / "run", short_path / "spare"
    monkeypatch.setattr(socket, "socket", NoSockets)
    assert socket_directory(wanted, spare) == spare
    with pytest.raises(
        DataDirMismatch, match=r"sockets in runtime-dir .*: Operation not supported"
    ):
        socket_directory(wanted, None)


def test_a_directory_for_sockets_that_a_person_named_stays_as_it_is(short_path: Path) -> None:
    wanted = short_path / "run"
    wanted.mkdir()
    wanted.chmod(0o755)
    with pytest.raises(DataDirMismatch, match="run: chmod 700"):
        socket_directory(wanted, None)


def test_the_fallback_directory_is_cleared_but_not_through_a_link(short_path: Path) -> None:
    spare, link = short_path / "spare", short_path / "link"
    spare.mkdir()
    link.symlink_to(spare)
    (spare / "file").touch()
    with socket.socket(socket.AF_UNIX) as left:
        left.bind(str(spare / "control"))
    for other in (link, short_path / "missing", None):
        clear_fallback_sockets(other)
    assert (spare / "control").is_socket()
    clear_fallback_sockets(spare)
    assert [each.name for each in spare.iterdir()] == ["file"]


def test_a_restore_that_was_interrupted_is_no_data_directory(tmp_path: Path) -> None:
    (tmp_path / UNFINISHED_NAME).touch()
    with pytest.raises(DataDirMismatch, match="restore again"):
        DataDirectory.open(tmp_path)


def test_the_lock_excludes_a_second_owner_and_names_the_first(tmp_path: Path) -> None:
    first = DataDirectory.open(tmp_path / "data")
    pauses: list[float] = []
    with pytest.raises(DataDirMismatch, match=f"pid {os.getpid()}"):
        DataDirectory.open(tmp_path / "data", patience_seconds=0.1, pause=pauses.append)
    assert sum(pauses) == pytest.approx(0.1)
    first.close()
    DataDirectory.open(tmp_path / "data", patience_seconds=0).close()


def test_the_lock_is_held_until_the_last_inheritor_is_gone(tmp_path: Path) -> None:
    first = DataDirectory.open(tmp_path / "data")
    child = os.fork()
    if child == 0:
        while True:
            signal.pause()
    first.close()
    with pytest.raises(DataDirMismatch):
        DataDirectory.open(tmp_path / "data", patience_seconds=0)

    def end_child(_seconds: float) -> None:
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)

    DataDirectory.open(tmp_path / "data", patience_seconds=0.02, pause=end_child).close()


def test_incarnations_count_from_1_and_go_on_after_reopening(tmp_path: Path) -> None:
    data = DataDirectory.open(tmp_path / "data")
    assert [data.next_incarnation() for _ in range(3)] == [1, 2, 3]
    data.close()
    data = DataDirectory.open(tmp_path / "data")
    count = 2 * INCARNATIONS_RESERVED + 1
    first = 1 + INCARNATIONS_RESERVED
    assert [data.next_incarnation() for _ in range(count)] == list(range(first, first + count))
    data.close()


def test_an_incarnation_is_durable_before_it_is_given_out(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    counter = tmp_path / "data" / "incarnation"
    synced: list[bytes] = []
    monkeypatch.setattr(os, "fdatasync", lambda _: synced.append(counter.read_bytes()))
    data = DataDirectory.open(tmp_path / "data")
    for _ in range(INCARNATIONS_RESERVED + 1):
        # A power failure can revert the file to its last synced value, regardless of later writes.
        assert data.next_incarnation() <= int(synced[-1])
    assert len(synced) == 2
    data.close()


def test_a_counter_that_cannot_be_synced_gives_out_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(_: int) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    data = DataDirectory.open(tmp_path / "data")
    monkeypatch.setattr(os, "fdatasync", fail)
    with pytest.raises(DiskFailed, match="incarnation"):
        data.next_incarnation()
    data.close()


@pytest.mark.parametrize(
    "content", [b"12", b"abcdefghij", b"12345678901", b"-000000001", b"%d" % INCARNATION_MAX]
)
def test_a_damaged_counter_begins_anew(tmp_path: Path, content: bytes) -> None:
    counter = tmp_path / "data" / "incarnation"
    data = DataDirectory.open(tmp_path / "data")
    counter.write_bytes(content)
    count = INCARNATIONS_RESERVED + 1
    assert [data.next_incarnation() for _ in range(count)] == list(range(1, count + 1))
    assert int(counter.read_bytes()) == 2 * INCARNATIONS_RESERVED
    data.close()


def test_a_counter_that_is_damaged_while_in_use_does_not_go_back(tmp_path: Path) -> None:
    data = DataDirectory.open(tmp_path / "data")
    for _ in range(INCARNATIONS_RESERVED):
        data.next_incarnation()
    (tmp_path / "data" / "incarnation").write_bytes(b"damaged")
    assert data.next_incarnation() == INCARNATIONS_RESERVED + 1
    data.close()


def test_a_counter_lost_with_the_power_starts_again(tmp_path: Path) -> None:
    data = DataDirectory.open(tmp_path / "data")
    (tmp_path / "data" / "incarnation").write_bytes(b"\0" * 10)
    assert data.next_incarnation() == 1
    data.close()


def test_only_sockets_are_cleared(short_path: Path) -> None:
    (short_path / "file").touch()
    with socket.socket(socket.AF_UNIX) as stale:
        stale.bind(str(short_path / "raft-0"))
    clear_sockets(short_path)
    assert [each.name for each in short_path.iterdir()] == ["file"]


def test_a_runtime_directory_is_removed_unless_something_else_is_in_it(short_path: Path) -> None:
    path = short_path / "run"
    path.mkdir()
    (path / "file").touch()
    with socket.socket(socket.AF_UNIX) as stale:
        stale.bind(str(path / "control"))
    remove_runtime_dir(path)
    assert [each.name for each in path.iterdir()] == ["file"]
    (path / "file").unlink()
    remove_runtime_dir(path)
    assert not path.exists()
    remove_runtime_dir(path)


def test_a_directory_that_is_too_long_for_the_supervisors_socket_is_refused(short_path):
    longest = short_path / ("d" * (107 - len(f"{short_path}//{SUPERVISOR_NAME}")))
    assert socket_directory(longest, None) == longest
    with pytest.raises(DataDirMismatch, match=r"runtime-dir.*too long"):
        socket_directory(Path(f"{longest}d"), None)
