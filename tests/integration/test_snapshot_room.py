"""Checks that snapshots use spare memory, and spare a disk that is full or slow."""

import io
import os
import shutil
from contextlib import closing

import grpc
import pytest

from tests.integration.cluster import PATIENCE_SECONDS
from tests.integration.devices import DeviceCluster, require_devices
from tests.rig.node import member_device
from zetcd.client import Client
from zetcd.config.sections import MIB
from zetcd.errors import RetryClass, SnapshotUnavailable
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.write_behind import QUEUED_BYTES_MAX, WriteWindow

pytestmark = pytest.mark.integration


@pytest.fixture
def full(tmp_path, request):
    """Yield a member whose disk has room only for its log. The parameter is the location of its store."""
    with DeviceCluster(tmp_path, 1, f'[apply]\nstore-location = "{request.param}"') as cluster:
        (node,) = cluster.nodes
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            client.put(b"key", os.urandom(MIB))
        with (node.device.path / "neighbour").open("wb") as file:
            os.posix_fallocate(
                file.fileno(), 0, shutil.disk_usage(node.device.path).free - 32 * MIB
            )
        yield node


@pytest.mark.parametrize("full", ["auto"], indirect=True)
def test_a_snapshot_that_fits_in_memory_needs_no_disk_space(full):
    saved = io.BytesIO()
    with Client(full.endpoint, timeout=PATIENCE_SECONDS) as client:
        client.save_snapshot(saved.write)
        assert client.get(b"key").kvs[0].value in saved.getvalue()


@pytest.mark.parametrize("full", ["disk"], indirect=True)
def test_a_snapshot_that_fits_nowhere_fails_with_an_error_that_clients_do_not_retry(full):
    for endpoint in (full.endpoint, f"http://127.0.0.1:{full.client_port}"):
        with (
            Client(endpoint, timeout=PATIENCE_SECONDS) as client,
            pytest.raises(SnapshotUnavailable, match="No space") as refusal,
        ):
            client.save_snapshot(len)
        assert refusal.value.retry is RetryClass.NEVER
    with grpc.insecure_channel(f"127.0.0.1:{full.client_port}") as channel:
        call = channel.unary_stream("/etcdserverpb.Maintenance/Snapshot")(b"")
        assert call.code() is grpc.StatusCode.RESOURCE_EXHAUSTED


def test_a_large_file_stays_just_ahead_of_a_slow_disk_and_reports_its_failure(tmp_path):
    require_devices()
    with (
        member_device(tmp_path, "ext4") as device,
        closing(OSFileSystem().open(str(device.path / "file"), is_new=True)) as file,
    ):
        file.pwrite(bytes(13 * MIB), 0)
        device.slow(bytes_per_second=20e6)
        before = device.usage().written_bytes
        # The clock stands still, so that a busy machine does not count as the disk's latency.
        window = WriteWindow(lambda: 0.0)
        for offset in range(0, 12 * MIB, MIB):
            window.flush(file, offset, MIB)
            assert device.usage().written_bytes - before >= offset - QUEUED_BYTES_MAX
        device.fail()
        file.pwrite(bytes(MIB), 0)
        file.drop_cache()
        with pytest.raises(OSError, match="Input/output error"):
            file.wait_for_writeback(13 * MIB)
