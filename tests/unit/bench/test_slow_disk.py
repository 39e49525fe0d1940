"""Tests for the slow-disk simulator, and for the sweep's check that it does not distort the results."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from bench.guard import Refused
from bench.sweep.run import distortions
from bench.systems.slow_disk import SlowDisk, require_slow_disks
from tests.unit.bench.samples import measurement, session
from tests.wording import mentions

_SYNCING = """
import ctypes, os, sys, time
from concurrent.futures import ThreadPoolExecutor
file = os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY)
def sync(call):
    began = time.monotonic()
    call(file)
    return time.monotonic() - began
# Portable builds of Python lack pwritev2.
RWF_DSYNC, RWF_APPEND = 0x2, 0x10
def pwritev2(file, flags):
    vector = (ctypes.c_char_p * 2)(b"x", 1)
    assert ctypes.CDLL(None).pwritev2(file, vector, 1, ctypes.c_long(0), flags) == 1
os.write(file, b"x")
pwritev2(file, RWF_APPEND)
calls = (os.fdatasync, os.fsync, lambda file: pwritev2(file, RWF_DSYNC))
if os.fork() == 0:
    print(list(ThreadPoolExecutor(3).map(sync, calls)), flush=True)
    os._exit(0)
os.wait()
"""


def test_each_sync_of_threads_and_children_is_delayed_and_no_other_call_is_held(tmp_path):
    try:
        require_slow_disks()
    except Refused as error:
        pytest.skip(str(error))
    disk = SlowDisk(tmp_path / "disk")
    disk.delay(200)
    command = [*disk.command(), sys.executable, "-c", _SYNCING, str(tmp_path / "log")]
    # The output pipe stays open until the notifier process has also exited.
    seconds = json.loads(subprocess.check_output(command))
    assert min(seconds) >= 0.2
    assert disk.calls() == len(seconds) == 3


def test_a_rate_that_the_instrument_changes_is_reported():
    made = session()
    made.measurements += [
        measurement("etcd", 0, 950, workload="put-100+0ms"),
        measurement("zetcd", 0, 1000, workload="put-100+0ms"),
        measurement("zetcd", 1, 250, workload="put-100+0ms"),
    ]
    (note,) = distortions(made)
    assert mentions(note, "put-100", "zetcd", "0.50")
