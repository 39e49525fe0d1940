"""Checks the log's background work on a real block device, by counting requests and cutting the power."""

import os
import subprocess
import sys
from contextlib import closing

import pytest

from bench.systems.device import FILE_SYSTEMS, Device
from tests.compatibility.record import PREVIOUS_RELEASE, RELEASES
from tests.compatibility.released import environment_of, is_in_history
from tests.integration.cluster import wait_until
from tests.integration.devices import require_devices
from zetcd.errors import DiskFailed, WalCorruption
from zetcd.messages.raft import (
    ConfState,
    EntryType,
    HardState,
    HistoryState,
    KnownLogs,
    LogEntry,
    SnapshotMetadata,
)
from zetcd.messages.storage import StorageAppend
from zetcd.offline.log_salvage import intact_parts
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_background import LogBackground
from zetcd.runtime.files.log_options import LogOptions
from zetcd.runtime.files.log_scan import PREPARED_NAME
from zetcd.runtime.files.log_storage import open_log
from zetcd.runtime.files.log_tail import LogTailer

pytestmark = pytest.mark.integration

_SEGMENT_BYTES = 8 << 20
_DATA = b"x" * 10_000
_COUNT_ENTRIES = f"""
import sys
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_storage import LogOptions, open_log
log = open_log(OSFileSystem(), sys.argv[1], LogOptions(1, 1, {_SEGMENT_BYTES}))
print(len(log.read(1, log.last_index + 1, 1 << 30)))
"""


@pytest.fixture(params=FILE_SYSTEMS)
def device(request, tmp_path):
    require_devices()
    with Device(tmp_path / "disk", request.param) as made:
        made.slow(0.003)
        yield made


def opened(device):
    log = open_log(OSFileSystem(), str(device.path), LogOptions(1, 1, _SEGMENT_BYTES))
    log.background = LogBackground(str(device.path), _SEGMENT_BYTES)
    return closing(log)


def append(log, data=_DATA):
    entry = LogEntry(EntryType.NORMAL, 2, log.last_index + 1, data)
    log.append([StorageAppend((entry,), HardState(2, 1, entry.index))])


def start_spare(log):
    for _ in range(5):
        log.background.record_batch(0, 1.0, needs_spare=True)


def fill_spare(log):
    start_spare(log)
    wait_until(lambda: log.background.has_filled_spare, "the spare segment is filled")


def after_power_loss(device):
    device.cut_power()
    device.remount()
    with opened(device) as log:
        return [each.data for each in log.read(log.first_index, log.last_index + 1, 1 << 30)]


def test_a_batch_in_a_spare_segment_takes_one_request(device):
    with opened(device) as log:
        fill_spare(log)
        requests = []
        for _ in range(21):
            before = device.usage().requests
            append(log)
            requests.append(device.usage().requests - before)
        assert sorted(requests)[10] == 1
        assert log.segments_count == 2
    assert after_power_loss(device) == [_DATA] * 21


def test_a_segment_that_is_closed_early_frees_its_unused_space(device):
    with opened(device) as log:
        append(log)
        fill_spare(log)
        append(log)
    closed = min(device.path.glob("*.wal")).stat()
    assert closed.st_size == _SEGMENT_BYTES
    assert closed.st_blocks * 512 < _SEGMENT_BYTES // 8
    assert after_power_loss(device) == [_DATA] * 2


def test_a_spare_segment_can_be_taken_while_it_is_filled(device):
    large = b"y" * _SEGMENT_BYTES
    with opened(device) as log:
        device.slow(0.003, bytes_per_second=1e6)
        start_spare(log)
        goal = device.usage().written_bytes + 300_000
        wait_until(lambda: device.usage().written_bytes > goal, "zeros are written")
        device.slow(0.02)
        append(log, large)
        device.heal()
    assert after_power_loss(device) == [large]


def test_a_spare_segment_does_not_hide_a_lost_segment(device):
    with opened(device) as log:
        fill_spare(log)
        append(log)
        fill_spare(log)
    max(device.path.glob("*.wal")).unlink()
    with pytest.raises(WalCorruption, match="is missing"):
        opened(device)


def test_every_reader_finds_a_segment_whose_rename_was_lost(device):
    with opened(device) as log:
        fill_spare(log)
        append(log)
        append(log)
    max(device.path.glob("*.wal")).rename(device.path / PREPARED_NAME)
    with closing(LogTailer(OSFileSystem(), str(device.path), 1)) as tail:
        tail.advance()
        assert len(tail.entries(1, 3, 1 << 30)) == 2
    (part,) = intact_parts(OSFileSystem(), str(device.path))
    with closing(part):
        assert part.index.last_index == 2
    with opened(device) as log:
        assert log.last_index == 2


@pytest.mark.skipif(not is_in_history(RELEASES[PREVIOUS_RELEASE]), reason="needs the git history")
@pytest.mark.parametrize("is_rename_lost", [False, True])
def test_the_previous_release_opens_a_log_with_spare_segments(device, is_rename_lost):
    with opened(device) as log:
        append(log)
        fill_spare(log)
        append(log)
        if not is_rename_lost:
            fill_spare(log)
    if is_rename_lost:
        max(device.path.glob("*.wal")).rename(device.path / PREPARED_NAME)
    device.heal()
    command = [sys.executable, "-c", _COUNT_ENTRIES, device.path]
    assert (
        subprocess.check_output(command, env=os.environ | environment_of(PREVIOUS_RELEASE))
        == b"2\n"
    )


def test_a_nearly_full_disk_gets_no_spare_segment_until_a_later_attempt(device):
    with opened(device) as log, (device.path / "filler").open("wb") as filler:
        os.posix_fallocate(filler.fileno(), 0, OSFileSystem().free_bytes(str(device.path)))
        start_spare(log)
        log.background._spare.result()
        assert not (device.path / PREPARED_NAME).exists()
        append(log)
        filler.truncate(0)
        os.fsync(filler.fileno())
        log.background.record_batch(0, 5.0, needs_spare=True)
        wait_until(lambda: log.background.has_filled_spare, "the spare segment is filled")
    assert after_power_loss(device) == [_DATA]


@pytest.mark.parametrize("has_failed", [False, True])
def test_a_release_does_not_wait_for_the_disk(device, has_failed):
    with opened(device) as log:
        append(log)
        fill_spare(log)
        log.append([StorageAppend(snapshot=SnapshotMetadata(1, 2, ConfState((1,))))])
        device.stall()
        try:
            assert log.release(1) == 1
        finally:
            (device.fail if has_failed else device.heal)()
        log.background.wait()
        if has_failed:
            with pytest.raises(DiskFailed):
                log.upgrade()
        else:
            assert len(list(device.path.glob("*.wal"))) == 1


def test_only_hints_in_the_history_file_are_written_in_the_background(device):
    hint = HistoryState(known_logs=KnownLogs(acknowledged=((2, 7),)))
    promise = HistoryState(known_logs=KnownLogs(admitted=((2, 9),)))
    with opened(device) as log:
        device.stall()
        log.append([StorageAppend(history=hint)])
        device.heal()
        log.append([StorageAppend(history=promise)])
        device.cut_power()
    device.remount()
    with opened(device) as log:
        assert log.history == promise
