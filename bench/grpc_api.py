"""A gRPC client that leaves responses undecoded, so that a benchmark times only the server."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final, Self

import grpc
from google.protobuf.message import Message

from bench import tls
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

_PATIENCE_SECONDS: Final = 1_800


class Api:
    """A minimal etcd API client that uses a single gRPC connection."""

    def __init__(self, address: str) -> None:
        options = [("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1)]
        options.append(("grpc.enable_http_proxy", 0))
        files = tls.client_files(address, "root_certificates", "certificate_chain", "private_key")
        if files:
            contents = {name: Path(file).read_bytes() for name, file in files.items()}
            credentials = grpc.ssl_channel_credentials(**contents)
            self.channel = grpc.secure_channel(tls.address_of(address), credentials, options)
        else:
            self.channel = grpc.insecure_channel(address, options)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.channel.close()

    def call(self, method: str, request: Message) -> bytes:
        """Make a unary call."""
        stub = self.channel.unary_unary(f"/etcdserverpb.{method}")
        return bytes(stub(request.SerializeToString(), timeout=_PATIENCE_SECONDS))

    def stream(self, method: str, requests: Iterator[bytes]) -> Iterator[bytes]:
        """Make a bidirectional streaming call."""
        stub = self.channel.stream_stream(f"/etcdserverpb.{method}")
        return iter(stub(requests, timeout=_PATIENCE_SECONDS))

    def put_one(self) -> None:
        """Write a single small key."""
        self.call("KV/Put", pb.PutRequest(key=b"/other", value=b"v"))
