"""Checks that zetcd divides events into watch responses as etcd does, and checks the header revisions.

Each test runs against etcd too. A stream never has more than 128 unread responses, beyond which etcd merges revisions.
"""

from __future__ import annotations

import asyncio
import http.client
import json
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, closing

import grpc
import pytest
from google.protobuf import json_format

from bench.peers.build import BuildUnavailable, build_program
from tests.differential.servers import started_etcd
from tests.integration.cluster import Cluster
from zetcd.client import AsyncClient, Client, prefix_end
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

# Building etcd for the first time takes minutes.
pytestmark = [pytest.mark.integration, pytest.mark.timeout(2400)]

_PATIENCE_SECONDS = 120
_SETTINGS = {"zetcd": "", "slow-disk": "[wal]\ntest-fdatasync-delay-ms = 20\n"}


@pytest.fixture(scope="module", params=["reference", *_SETTINGS])
def target(request, tmp_path_factory) -> Iterator[str]:
    directory = tmp_path_factory.mktemp("shape")
    if request.param in _SETTINGS:
        with Cluster(directory, size=1, extra_of={0: _SETTINGS[request.param]}) as cluster:
            yield f"127.0.0.1:{cluster.nodes[0].client_port}"
        return
    try:
        build_program("etcd")
    except BuildUnavailable as error:
        pytest.skip(f"no etcd to compare with: {error}")
    with started_etcd(directory) as address:
        yield address


class Scene:
    """A fresh prefix, with two watchers on a gRPC stream and one on a JSON stream."""

    def __init__(self, target: str, stack: ExitStack) -> None:
        self._target, self._stack = target, stack
        self.prefix = uuid.uuid4().hex.encode()
        self.client = stack.enter_context(Client(f"http://{target}", timeout=_PATIENCE_SECONDS))

    def put_together(self, keys: list[bytes], size: int = 1) -> list[int]:
        """Write the keys concurrently, and return their revisions in ascending order."""

        async def put():
            async with AsyncClient(f"http://{self._target}", timeout=_PATIENCE_SECONDS) as client:
                return await asyncio.gather(*(client.put(key, bytes(size)) for key in keys))

        return sorted(each.header.revision for each in asyncio.run(put()))

    def watch(self, start: int = 0) -> None:
        create = {"key": self.prefix, "range_end": prefix_end(self.prefix), "start_revision": start}
        request = pb.WatchRequest(create_request=create)
        self._streams = [(self._over_grpc([request] * 2), 2), (self._over_json(request), 1)]
        if not start:
            assert all(
                next(stream).created for stream, count in self._streams for _ in range(count)
            )

    def _over_grpc(self, requests):
        channel = self._stack.enter_context(grpc.insecure_channel(self._target))
        call = channel.stream_stream(
            "/etcdserverpb.Watch/Watch",
            pb.WatchRequest.SerializeToString,
            pb.WatchResponse.FromString,
        )
        return call(iter(requests), timeout=_PATIENCE_SECONDS)

    def _over_json(self, request):
        connection = http.client.HTTPConnection(self._target, timeout=_PATIENCE_SECONDS)
        self._stack.enter_context(closing(connection))
        body = json_format.MessageToJson(request, preserving_proto_field_name=True, indent=None)
        connection.request("POST", "/v3/watch", body)
        lines = self._stack.enter_context(connection.getresponse())
        return (
            json_format.ParseDict(json.loads(each)["result"], pb.WatchResponse()) for each in lines
        )

    def assert_shape(self, expected: list[tuple[int, list[int]]]) -> None:
        """Check the header revision and the event revisions of each watcher's next responses."""
        for stream, count in self._streams:
            shapes = [[] for _ in range(count)]
            left = count * sum(len(events) for _, events in expected)
            while left > 0:
                response = next(stream)
                if not response.created:
                    events = [each.kv.mod_revision for each in response.events]
                    shapes[response.watch_id].append((response.header.revision, events))
                    left -= len(events)
            assert shapes == [expected] * count


@pytest.fixture
def scene(target: str) -> Iterator[Scene]:
    with ExitStack() as stack:
        yield Scene(target, stack)


def test_each_concurrent_write_has_its_own_response(scene: Scene) -> None:
    scene.watch()
    revisions = scene.put_together([scene.prefix + b"%d" % at for at in range(40)])
    scene.client.delete_prefix(scene.prefix)
    last = revisions[-1] + 1
    scene.assert_shape([*[(each, [each]) for each in revisions], (last, [last] * 40)])


def test_each_expired_lease_has_its_own_response(scene: Scene) -> None:
    scene.watch()
    first = scene.client.get(scene.prefix).header.revision + 1
    for at in range(8):
        scene.client.put(scene.prefix + b"%d" % at, lease=scene.client.lease_grant(3).id)
    scene.assert_shape([(each, [each]) for each in range(first, first + 16)])


@pytest.mark.parametrize(("count", "size"), [(1_100, 1), (3, 1_000_000)])
def test_missed_changes_among_other_writes_share_a_response(scene: Scene, count, size) -> None:
    revisions = []
    for _ in range(2):
        revisions.append(scene.client.put(scene.prefix).header.revision)
        newest = scene.put_together([b"other"] * count, size)[-1]
    scene.watch(revisions[0])
    scene.assert_shape([(newest, revisions)])


def test_a_long_catch_up_has_a_thousand_revisions_in_a_response(scene: Scene, request) -> None:
    revisions = scene.put_together([scene.prefix] * 1_010)
    scene.watch(revisions[0])
    # Only etcd's first header is ahead of the undelivered events.
    first = revisions[-1 if request.node.callspec.params["target"] == "reference" else 999]
    scene.assert_shape([(first, revisions[:1_000]), (revisions[-1], revisions[1_000:])])
