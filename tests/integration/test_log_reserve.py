"""Checks the log's reserve on a real block device that becomes slow, fills up or loses power."""

import errno
import itertools
import os
import shutil
import subprocess
import sys
import threading
from contextlib import closing, suppress

import pytest

from bench.systems.device import FILE_SYSTEMS, Device
from tests.compatibility.record import PREVIOUS_RELEASE
from tests.compatibility.released import environment_of, is_in_history
from tests.compatibility.spare_segments import OPTIONS, append
from tests.integration.devices import require_devices
from zetcd.errors import DiskFailed
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_background import RESERVE_NAME, LogBackground
from zetcd.runtime.files.log_scan import PREPARED_NAME
from zetcd.runtime.files.log_storage import open_log

pytestmark = pytest.mark.integration

#: Two of these entries do not fit into one segment.
_LARGE = "x" * (OPTIONS.segment_bytes * 2 // 3)
_COUNT_ENTRIES = f"""
import sys
try:
    from zetcd.runtime.files.durable import OSFileSystem
    from zetcd.runtime.files.log_storage import LogOptions, open_log
except ImportError:
    from zetcd.runtime.files import OSFileSystem
    from zetcd.runtime.log_storage import LogOptions, open_log
for directory in sys.argv[1:]:
    log = open_log(OSFileSystem(), directory, LogOptions(1, 1, {OPTIONS.segment_bytes}))
    print(len(log.read(1, log.last_index + 1, 1 << 30)))
"""


@pytest.fixture(params=FILE_SYSTEMS)
def device(request, tmp_path):
    require_devices()
    with Device(tmp_path / "disk", request.param) as made:
        yield made


def opened(directory):
    log = open_log(OSFileSystem(), str(directory), OPTIONS)
    log.background = LogBackground(str(directory), OPTIONS.segment_bytes)
    return closing(log)


def report_batches(log, count=100, seconds=0.0, size=100):
    """Report the duration of batches, and wait for the background work that they cause."""
    for _ in range(count):
        log.background.record_batch(size, seconds, needs_spare=True)
    if log.background._spare is not None:
        log.background._spare.result()


def test_a_start_writes_no_reserve_and_removes_an_old_one(device):
    (device.path / RESERVE_NAME).write_bytes(b"unknown")
    with opened(device.path) as log:
        report_batches(log, 10)
        assert not list(device.path.glob("*.tmp"))


def test_a_fast_disk_keeps_one_reserve_through_new_segments(device):
    with opened(device.path) as log:
        report_batches(log)
        before = (device.path / PREPARED_NAME).stat()
        for _ in range(4):
            append(log, _LARGE)
            report_batches(log)
        assert log.segments_count == 4
        assert log.background.has_reserve
    assert (device.path / PREPARED_NAME).stat().st_mtime_ns == before.st_mtime_ns
    assert (device.path / PREPARED_NAME).read_bytes() == bytes(before.st_size)


@pytest.mark.parametrize(("count", "seconds"), [(1, 1.0), (3, 0.2)])
def test_the_log_switches_to_a_reserve_each_time_that_the_disk_slows(device, count, seconds):
    with opened(device.path) as log:
        for _ in range(2):
            report_batches(log)
            append(log, _LARGE)
            report_batches(log)
            with (device.path / PREPARED_NAME).open("rb") as reserve:
                device.slow(0.003)
                report_batches(log, count, seconds)
                append(log, "on a slow disk")
                device.heal()
                assert b"on a slow disk" in reserve.read()


def test_the_switch_to_the_reserve_takes_two_syncs(device, monkeypatch):
    synced, fdatasync = [], os.fdatasync
    with opened(device.path) as log:
        report_batches(log)
        report_batches(log, 1, 1.0)
        monkeypatch.setattr(os, "fdatasync", lambda file: synced.append(fdatasync(file)))
        append(log, "on a slow disk")
        assert (log.segments_count, len(synced)) == (2, 2)


def test_a_full_disk_gets_the_space_of_the_reserve_back(device):
    with opened(device.path) as log, (device.path / "filler").open("wb") as filler:
        report_batches(log)
        log.background.check_reserve()
        assert log.background.has_reserve
        os.posix_fallocate(filler.fileno(), 0, OSFileSystem().free_bytes(str(device.path)))
        log.background.check_reserve()
        assert not list(device.path.glob("*.tmp"))
        append(log, _LARGE)
        append(log, _LARGE)


@pytest.mark.parametrize("harm", [os.unlink, lambda path: os.truncate(path, 1000)])
def test_a_reserve_that_was_removed_or_truncated_is_given_up(device, harm):
    with opened(device.path) as log:
        report_batches(log)
        harm(device.path / PREPARED_NAME)
        append(log, _LARGE)
        append(log, _LARGE)
        report_batches(log, 0)
        assert not list(device.path.glob("*.tmp"))


@pytest.mark.parametrize("call", ["posix_fallocate", "pwrite", "fdatasync", "rename"])
def test_a_failure_to_create_the_reserve_stops_nothing(tmp_path, monkeypatch, call):
    def fail(*_):
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    with opened(tmp_path) as log:
        with monkeypatch.context() as patch:
            patch.setattr(os, call, fail)
            report_batches(log)
        assert not list(tmp_path.glob("*.tmp"))
        append(log, _LARGE)
        append(log, _LARGE)


def cut_power_at(step, device, directory, patch):
    """Cut the power at the given step, which is just before a sync or just after a rename has reached the disk."""
    steps, is_cut, fsync, rename = itertools.count(), threading.Event(), os.fsync, os.rename

    def before(sync):
        def call(descriptor):
            if next(steps) == step:
                device.cut_power()
                is_cut.set()
            sync(descriptor)

        return call

    def rename_and_cut(*paths):
        rename(*paths)
        if next(steps) == step:
            OSFileSystem().sync_directory(str(directory))
            device.cut_power()
            is_cut.set()

    patch.setattr(os, "fsync", before(fsync))
    patch.setattr(os, "fdatasync", before(os.fdatasync))
    patch.setattr(os, "rename", rename_and_cut)
    return is_cut


def use_reserve(log):
    """Create a reserve, start a segment beside it and switch to it. Return the number of acknowledged entries."""
    acknowledged = 0
    with suppress(OSError, DiskFailed):
        for text, count, seconds in ((_LARGE, 100, 0), (_LARGE, 0, 0), ("a", 1, 1.0), ("b", 0, 0)):
            report_batches(log, 0)
            report_batches(log, count, seconds)
            append(log, text)
            acknowledged += 1
    return acknowledged


def count_entries(release, *directories):
    """Open or create each log with an earlier release, and return the number of entries in each."""
    command = [sys.executable, "-c", _COUNT_ENTRIES, *directories]
    output = subprocess.check_output(command, env=os.environ | environment_of(release))
    return list(map(int, output.split()))


@pytest.mark.skipif(not is_in_history(), reason="needs the git history")
@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("device", "creator"), [("ext4", "0.6.0"), ("xfs", "0.1.0")], indirect=["device"]
)
def test_the_previous_release_opens_the_log_after_a_power_loss_at_each_step(
    device, creator, tmp_path, monkeypatch
):
    count_entries(creator, tmp_path / "empty")
    counts, left = [], tmp_path / "left"
    for step in itertools.count():
        directory = shutil.copytree(tmp_path / "empty", device.path / f"{step:02}")
        OSFileSystem().sync_directory(str(device.path))
        with monkeypatch.context() as patch, opened(directory) as log:
            is_cut = cut_power_at(step, device, directory, patch)
            acknowledged = use_reserve(log)
        device.cut_power()
        device.remount()
        shutil.copytree(directory, left / directory.name)
        with opened(directory) as log:
            assert log.last_index >= acknowledged
            counts.append(acknowledged)
        if not is_cut.is_set():
            break
    assert acknowledged == 4
    assert {any(each.read_bytes()) for each in left.glob(f"*/{RESERVE_NAME}")} == {False}
    found = count_entries(PREVIOUS_RELEASE, *sorted(left.iterdir()))
    assert all(kept >= due for kept, due in zip(found, counts, strict=True)), (found, counts)
