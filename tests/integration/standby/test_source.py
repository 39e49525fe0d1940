"""Tests the source client against a real etcd with TLS and authentication, and against a grpcio server."""

from __future__ import annotations

import io
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import grpc
import pytest

from tests.integration.standby.scene import Etcd
from tests.ports import free_port
from zetcd.errors import AuthFailed, Code
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.transport.grpc.head import parse_timeout
from zetcd.standby.mirror import download_snapshot
from zetcd.standby.source import SourceClient, SourceError, SourceOptions

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1800)]


def test_calls_log_in_again_and_leave_a_member_that_is_gone(tmp_path):
    with Etcd(tmp_path, is_secure=True) as etcd:
        keys = [b"%03d" % each for each in range(150)]
        with SourceClient(etcd.options, pass_to=f"127.0.0.1:{free_port()}") as source:
            with pytest.raises(SourceError, match="connection refused") as lost:
                source.login()
            assert lost.value.code == Code.UNAVAILABLE
            source.calls("KV/Put", [pb.PutRequest(key=each) for each in keys], pb.PutResponse, 20)
            # Changing the password invalidates the source client's token.
            etcd.client.user_change_password("root", etcd.options.password)
            requests = [pb.RangeRequest(key=each) for each in keys]
            found = source.calls("KV/Range", requests, pb.RangeResponse, 20)
            assert [each.kvs[0].key for each in found] == keys
        with (
            SourceClient(replace(etcd.options, password="wrong")) as source,
            pytest.raises(SourceError, match=AuthFailed.text),
        ):
            source.login(20)


def test_the_source_learns_how_long_a_standby_waits_for_a_snapshot():
    headers = {}

    def refuse(_request, context):
        headers.update(context.invocation_metadata())
        context.abort(grpc.StatusCode.RESOURCE_EXHAUSTED, "no room")

    methods = {"Snapshot": grpc.unary_stream_rpc_method_handler(refuse)}
    service = grpc.method_handlers_generic_handler("etcdserverpb.Maintenance", methods)
    with ThreadPoolExecutor(1) as pool:
        server = grpc.server(pool, [service])
        options = SourceOptions((f"http://127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}",))
        server.start()
        try:
            with SourceClient(options) as source, pytest.raises(SourceError, match="no room"):
                download_snapshot(source, io.BytesIO(), 600, print)
        finally:
            server.stop(0).wait()
    assert parse_timeout(headers["zetcd-part-timeout"].encode()) == 600
    assert headers["hasleader"] == "true"
