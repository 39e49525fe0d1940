"""Checks that the block device used by the tests and the benchmark injects and clears faults correctly."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from bench.systems.device import FILE_SYSTEMS, Device
from tests.integration.cluster import PATIENCE_SECONDS, client_of, wait_until
from tests.integration.devices import DeviceCluster, require_devices, waiting_in_kernel
from tests.rig.node import lose_power

pytestmark = pytest.mark.integration


@pytest.fixture(params=FILE_SYSTEMS)
def device(request, tmp_path):
    require_devices()
    with Device(tmp_path / "disk", request.param) as made:
        yield made


def write(file: Path, *options: str, source: str = "/dev/zero") -> subprocess.Popen:
    command = ["dd", f"if={source}", f"of={file}", "bs=4096", "count=5", "status=none"]
    return subprocess.Popen([*command, *options])


@pytest.mark.parametrize("speed", [(0.025, 0, 0), (0, 40, 0), (0, 0, 40 * 4096)])
def test_requests_are_no_faster_than_the_limits(device, speed):
    device.slow(*speed)
    before, start = device.usage(), time.monotonic()
    assert write(device.path / "file", "oflag=direct").wait() == 0
    assert time.monotonic() - start >= 0.1
    assert device.usage().written_bytes - before.written_bytes >= 5 * 4096


@pytest.mark.parametrize(
    ("fault", "end", "code"),
    [
        (Device.stall, Device.heal, 0),
        (Device.stall, Device.fail, 1),
        (Device.freeze, Device.heal, 0),
        (Device.freeze, Device.cut_power, 1),
    ],
)
def test_a_writer_waits_until_the_fault_ends(device, fault, end, code):
    fault(device)
    writer = write(device.path / "file", "conv=fsync")
    wait_until(lambda: waiting_in_kernel(writer.pid), "the writer waits")
    end(device)
    assert writer.wait(PATIENCE_SECONDS) == code
    device.remount()
    assert write(device.path / "file", "conv=fsync").wait() == 0


def test_a_power_loss_keeps_only_what_was_flushed(device):
    file = device.path / "file"
    assert write(file, "conv=fsync", source="/dev/urandom").wait() == 0
    synced = file.read_bytes()
    device.cut_power()
    device.remount()
    # This write only reaches the device's cache.
    assert write(file, "conv=notrunc", "oflag=direct").wait() == 0
    device.cut_power()
    device.remount()
    assert file.read_bytes() == synced


@pytest.mark.parametrize(
    ("patience", "ending"), [(180, "os.kill(os.getpid(), 9)"), (3, "os.utime(device.path)")]
)
def test_a_device_is_removed_if_its_owner_is_killed_or_stuck(tmp_path, patience, ending):
    require_devices()
    owner = f"""
import os, pathlib, sys
from bench.systems.device import Device
device = Device(pathlib.Path(sys.argv[1]), patience_seconds={patience})
device.freeze()
print("frozen", flush=True)
{ending}
"""
    done = subprocess.run(
        [sys.executable, "-c", owner, tmp_path / "disk"],
        env={**os.environ, "TMPDIR": str(tmp_path)},
        cwd=Path(__file__).parents[2],
        capture_output=True,
        check=False,
        timeout=PATIENCE_SECONDS,
    )
    assert done.stdout == b"frozen\n", done.stderr
    wait_until(lambda: str(tmp_path) not in Path("/proc/mounts").read_text(), "nothing is mounted")


def test_a_member_with_certificates_keeps_its_writes_through_a_power_loss(tmp_path):
    with DeviceCluster(tmp_path, size=1, peer_scheme="https", file_system="xfs") as cluster:
        (node,) = cluster.nodes
        with client_of(cluster) as client:
            client.put(b"key", b"value")
        lose_power((node, node.device))
        node.start_serving()
        with client_of(cluster) as client:
            assert client.get(b"key").kvs[0].value == b"value"


def test_flushes_are_counted_and_can_be_slow(tmp_path):
    require_devices()
    with Device(tmp_path / "disk") as device, (device.path / "file").open("wb", 0) as file:
        file.write(b"data")
        device.slow(flush_seconds=0.1)
        before, start = device.usage(), time.monotonic()
        os.fsync(file.fileno())
        assert time.monotonic() - start >= 0.1
        assert device.usage().flushes > before.flushes
