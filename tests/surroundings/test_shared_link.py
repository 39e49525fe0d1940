"""Checks that a member with 512 MiB drops no watcher that reads as fast as a shared, thin link allows."""

from __future__ import annotations

import os
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack
from pathlib import Path

import grpc
import pytest

from bench.systems.network import Line, Network, in_own_process, network_missing
from tests.certificates import Authority
from tests.integration.cluster import Cluster, client_of, wait_until
from tests.integration.memory_limits import under_limit
from tests.integration.slow_watchers import NativeWatcher
from zetcd.config.sections import MIB
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]
VALUE_BYTES = 800_000


def grpc_watches(stack, node, keys, kind, authority):
    """Create the watches, and return a function that reads an event from each. grpcio never resumes a watch."""

    def channel():
        address, options = (
            f"{node.host}:{node.client_port}",
            [("grpc.use_local_subchannel_pool", 1)],
        )
        if kind != "tls":
            return stack.enter_context(grpc.insecure_channel(address, options))
        trust = grpc.ssl_channel_credentials(authority.file.read_bytes())
        return stack.enter_context(grpc.secure_channel(address, trust, options))

    shared, calls = channel(), []
    for key in keys:
        watch = (shared if kind == "one connection" else channel()).stream_stream(
            "/etcdserverpb.Watch/Watch",
            pb.WatchRequest.SerializeToString,
            pb.WatchResponse.FromString,
        )
        calls.append(watch(iter([pb.WatchRequest(create_request={"key": key})])))
        assert next(calls[-1]).created

    def read():
        with ThreadPoolExecutor(len(calls)) as pool:
            sizes = {len(each.events[0].kv.value) for each in pool.map(next, calls)}
        assert sizes == {VALUE_BYTES}

    return read


def native_watches(stack, node, keys):
    watchers = [NativeWatcher(node.endpoint, 0, key) for key in keys]
    for each in watchers:
        stack.enter_context(each.socket)
        # Those that do not fit into the budget hear nothing until the first have finished.
        each.socket.settimeout(600)
    wait_until(lambda: int(node.actor("watch-0").facts["streams"]) == len(keys), "they all watch")

    def read_one(watcher):
        while not watcher.revisions:
            watcher.read()

    def read():
        with ThreadPoolExecutor(len(watchers)) as pool:
            list(pool.map(read_one, watchers))

    return read


def crowd_reads(directory, kind, mbit, count, keys_count):
    with Network(home_line=Line(megabits=mbit)) as network, ExitStack() as stack:
        machine, authority = network.machine(), Authority(directory)
        # BBR can mistake the link's losses for a policer, and then sends one connection 1 kbit/s for many minutes.
        with machine.entered():
            Path("/proc/sys/net/ipv4/tcp_congestion_control").write_text("reno")
        # Unlike a library, a `NativeWatcher` sends no PINGs of its own.
        extra = '[gateway]\nping-interval = "600s"\n'
        if kind == "tls":
            own = authority.issue("member", addresses=(machine.address,))
            extra += f'[client-transport-security]\ncert-file = "{own.certificate}"\nkey-file = "{own.key}"'
        cluster = Cluster(directory, 1, extra, machines=[machine])
        if kind == "tls":
            path = cluster.nodes[0].config_path
            path.write_text(path.read_text().replace("http://", "https://"))
        node, group = stack.enter_context(under_limit(cluster, 512 * MIB))
        pool = stack.enter_context(ThreadPoolExecutor(1))
        keys = [b"%d" % (at % keys_count) for at in range(count)]
        if kind == "native":
            read = native_watches(stack, node, keys)
        else:
            read = grpc_watches(stack, node, keys, kind, authority)
        client = stack.enter_context(client_of(cluster, 60))
        started, reading = time.monotonic(), pool.submit(read)
        for key in set(keys):
            client.put(key, os.urandom(VALUE_BYTES))
        while not wait([reading], 0.5).done:
            client.put(b"unrelated", b"")
        # An error of grpcio cannot be pickled, so only its text can leave this process.
        assert not reading.exception(), repr(reading.exception())
        assert not group.kills()
        return time.monotonic() - started


@pytest.mark.parametrize(
    ("kind", "mbit", "count", "keys_count"),
    [
        ("grpc", 50, 200, 1),
        ("tls", 50, 200, 1),
        ("one connection", 50, 200, 1),
        ("native", 50, 200, 1),
        # Small groups also take the reserve.
        ("grpc", 20, 120, 30),
        ("native", 20, 120, 30),
        # One budget takes over a minute.
        ("grpc", 5, 80, 1),
        ("native", 5, 80, 1),
    ],
)
def test_no_reader_is_dropped(tmp_path, kind, mbit, count, keys_count):
    if network_missing():
        pytest.skip(network_missing())
    seconds = in_own_process(crowd_reads, tmp_path, kind, mbit, count, keys_count)
    print(f"{seconds:.0f} s, of which the link needs {count * VALUE_BYTES * 8e-6 / mbit:.0f} s")
