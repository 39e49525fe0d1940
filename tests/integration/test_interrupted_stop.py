"""Checks that a stop needs few journal commits, and that a power loss at any step of it loses nothing."""

from __future__ import annotations

import itertools
import os
import tempfile
from pathlib import Path

import pytest

from bench.systems.device import FILE_SYSTEMS, Device
from tests.integration.devices import require_devices
from zetcd.runtime.files import stamps
from zetcd.runtime.lmdb import trust
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.lmdb.memory_directory import default_bases
from zetcd.runtime.lmdb.places import StoreDirectories
from zetcd.runtime.lmdb.saved_file import load_file

pytestmark = pytest.mark.integration
CONTENT = bytes(range(256)) * 512


class PowerLoss(Exception):
    """Ends the stop at the moment when the device loses power."""


@pytest.fixture
def memory():
    with tempfile.TemporaryDirectory(dir=default_bases()[0]) as name:
        yield Path(name)


def running_member(data: Path, memory: Path) -> tuple[stamps.MemberDirectories, StoreDirectories]:
    parts, places = (
        stamps.MemberDirectories(data, data / "wal"),
        StoreDirectories(memory, data / "db", data / "wal"),
    )
    for directory in (parts.wal_dir, places.disk, places.memory):
        directory.mkdir(parents=True, exist_ok=True)
    (parts.wal_dir / "00000000-0000000000000001.wal").touch()
    stamps.stamp_start(parts)
    (places.memory / TABLES_NAME).write_bytes(CONTENT)
    trust.mark_open(places.memory)
    places.bind()
    return parts, places


def stop(parts: stamps.MemberDirectories, places: StoreDirectories, observe) -> None:
    """Write what a stop writes, and call ``observe`` before each sync and rename on the disk."""

    def observed(call):
        def run(target, *rest):
            if os.stat(target).st_dev == places.disk.stat().st_dev:  # noqa: PTH116 - may be a descriptor
                observe(call.__name__)
            return call(target, *rest)

        return run

    with pytest.MonkeyPatch.context() as patch:
        for name in ("fsync", "fdatasync", "rename"):
            patch.setattr(os, name, observed(getattr(os, name)))
        stamps.stamp_stop(parts)
        places.save()


def test_a_stop_syncs_after_only_two_renames(tmp_path, memory):
    calls = []
    stop(*running_member(tmp_path, memory), calls.append)
    syncs = [len(each.split()) for each in " ".join(calls).split("rename")]
    assert syncs == [3, 4, 1], "the stamps, the files of the store, and the marker's name"


def test_restarts_while_the_disk_of_the_log_fails_leave_matching_stamps(tmp_path):
    require_devices()
    with Device(tmp_path / "disk") as device:
        parts = stamps.MemberDirectories(tmp_path / "data", device.path)
        (parts.wal_dir / "00000000-0000000000000001.wal").touch()
        stamps.stamp_start(parts)
        before = parts.log_stamp.read_bytes()
        device.fail()
        for _ in range(2):
            stamps.stamp_stop(parts)
            stamps.stamp_start(parts)
        device.remount()
        assert parts.log_stamp.read_bytes() == before
        stamps.refuse_mixed_directories(parts)


def stop_until(
    step: int, device: Device, parts: stamps.MemberDirectories, places: StoreDirectories
) -> bool:
    """Cut the power at the given step, or else after the stop. Return whether the stop finished."""
    steps = itertools.count()

    def observe(_name: str) -> None:
        if next(steps) == step:
            device.cut_power()
            raise PowerLoss

    try:
        stop(parts, places, observe)
    except PowerLoss, OSError:
        assert next(steps) > step
        return False
    device.cut_power()
    return True


@pytest.mark.timeout(300)
@pytest.mark.parametrize("file_system", FILE_SYSTEMS)
def test_a_power_loss_leaves_matching_stamps_and_no_trusted_partial_store(
    tmp_path, memory, file_system
):
    require_devices()
    with Device(tmp_path / "disk", file_system) as device:
        for step in itertools.count():
            parts, places = running_member(device.path / str(step), memory)
            has_finished = stop_until(step, device, parts, places)
            device.remount()
            stamps.refuse_mixed_directories(parts)
            assert not stamps.is_overwritten(parts)
            if is_trusted := trust.is_trusted(places.disk, "another boot"):
                load_file(places.disk / TABLES_NAME, memory / "loaded")
                assert (memory / "loaded").read_bytes() == CONTENT
            if has_finished:
                break
    assert is_trusted
    assert step > 5
