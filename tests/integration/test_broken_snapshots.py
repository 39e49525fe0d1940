"""Checks with real clients that a broken download never looks complete, and leaves nothing on the member."""

import asyncio
import os
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from socketserver import BaseRequestHandler, ThreadingTCPServer
from urllib.parse import urlsplit

import pytest

from bench.peers.build import BuildUnavailable, build_program
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from zetcd.actors.snapshot.client_snapshots import IDLE_SECONDS_MAX
from zetcd.client import AsyncClient, Client
from zetcd.config.sections import MIB
from zetcd.messages.cluster import SnapshotReadRequest, SnapshotReadResponse

pytestmark = pytest.mark.integration

#: On a busy machine, a member throttles a snapshot for a tenth of its client's timeout.
TIMEOUT_SECONDS = 20
TIMEOUTS = (f"--dial-timeout={TIMEOUT_SECONDS}s", f"--command-timeout={TIMEOUT_SECONDS}s")
ZETCDCTL = (sys.executable, "-m", "zetcd.commands.zetcdctl.main")


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """Yield a member that keeps its copies on disk. Its snapshot is larger than a client's buffers."""
    directory = tmp_path_factory.mktemp("snapshots")
    with Cluster(directory, size=1, extra='[apply]\nstore-location = "disk"') as cluster:
        with Client(cluster.nodes[0].endpoint, timeout=PATIENCE_SECONDS) as client:
            for _ in range(32):
                client.put(b"key", bytes(MIB))
        yield cluster.nodes[0]


def endpoint_of(node, protocol):
    return node.endpoint if protocol == "native" else f"http://127.0.0.1:{node.client_port}"


def copies(node):
    return list(Path(node.data_dir).rglob("backup-*"))


def await_removal(node):
    wait_until(lambda: not copies(node), "no copy is left to expire", IDLE_SECONDS_MAX / 2)


def relay(source, target, after_one_mib):
    passed = 0
    with suppress(OSError):
        while data := source.recv(65_536):
            target.sendall(data)
            if passed < MIB <= passed + len(data):
                after_one_mib()
            passed += len(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


def interrupted_save(program, endpoint, target, interrupt):
    """Run ``snapshot save``, call ``interrupt`` with its process while the download waits, and return its errors."""
    url = urlsplit(endpoint)

    class Connection(BaseRequestHandler):
        def handle(self):
            with (
                socket.create_connection((url.hostname, url.port)) as member,
                ThreadPoolExecutor(1) as upstream,
            ):
                upstream.submit(relay, self.request, member, lambda: None)
                relay(member, self.request, lambda: interrupt(saving))

    with ThreadingTCPServer(("127.0.0.1", 0), Connection) as proxy, ThreadPoolExecutor(1) as pool:
        address = f"{url.scheme}://127.0.0.1:{proxy.server_address[1]}"
        command = [
            *program,
            "--endpoints",
            address,
            *TIMEOUTS,
            "snapshot",
            "save",
            target,
        ]
        with subprocess.Popen(command, stderr=subprocess.PIPE) as saving:
            pool.submit(proxy.serve_forever, 0.05)
            try:
                errors = saving.communicate(timeout=PATIENCE_SECONDS)[1]
            finally:
                saving.kill()
                proxy.shutdown()
    assert saving.returncode
    assert not target.exists()
    return errors


@pytest.mark.parametrize("client", ["native", "grpc", "etcdctl"])
def test_a_command_fails_if_the_copy_is_damaged_in_the_middle(node, client, tmp_path):
    try:
        program = (build_program("etcdctl"),) if client == "etcdctl" else ZETCDCTL
    except BuildUnavailable as error:
        pytest.skip(str(error))

    def damage(_process):
        (copy,) = copies(node)
        os.truncate(copy, copy.stat().st_size * 3 // 4)

    errors = interrupted_save(program, endpoint_of(node, client), tmp_path / "saved", damage)
    assert b"damaged" in errors
    await_removal(node)


def full_volume(_blob):
    raise OSError("no space left on device")


@pytest.mark.parametrize("protocol", ["native", "grpc"])
def test_a_copy_is_removed_when_a_client_gives_up_but_stays_connected(node, protocol):
    async def cancel_one():
        async with AsyncClient(endpoint_of(node, protocol), timeout=TIMEOUT_SECONDS) as client:
            task = asyncio.create_task(client.save_snapshot(lambda _: task.cancel()))
            await asyncio.wait([task])
            await asyncio.to_thread(await_removal, node)

    with Client(endpoint_of(node, protocol), timeout=TIMEOUT_SECONDS) as client:
        with pytest.raises(OSError, match="no space"):
            client.save_snapshot(full_volume)
        await_removal(node)
    asyncio.run(cancel_one())


def test_a_native_download_continues_in_a_new_session(node):
    with Client(node.endpoint, timeout=TIMEOUT_SECONDS) as client:
        first = client.call(SnapshotReadRequest(), SnapshotReadResponse)
    with Client(node.endpoint, timeout=TIMEOUT_SECONDS) as client:
        offset = len(first.blob)
        while offset < first.total_bytes:
            part = client.call(SnapshotReadRequest(first.id, offset), SnapshotReadResponse)
            offset += len(part.blob)
    assert offset == first.total_bytes
    await_removal(node)


def test_a_copy_is_removed_when_its_command_is_killed(node, tmp_path):
    found = []

    def kill(process):
        found.extend(copies(node))
        process.kill()

    interrupted_save(ZETCDCTL, endpoint_of(node, "grpc"), tmp_path / "saved", kill)
    assert found
    await_removal(node)
