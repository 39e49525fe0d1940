"""Fuzzes the bytes that follow the preface on an HTTP/2 connection."""

from __future__ import annotations

import gzip

from tests.fuzz.samples import CALLS, small_cluster
from tests.unit.gateway.transport.grpc.peer import call, data, header_block, headers, message
from zetcd.api.http2 import frames
from zetcd.api.http2.frames import pack_frame, pack_settings, pack_window_update


def samples():
    put = CALLS[2][2].SerializeToString()
    path = "/etcdserverpb.KV/Put"
    block = header_block(
        path, (b"grpc-encoding", b"gzip"), (b"grpc-timeout", b"5S"), (b"a-bin", b"YQ")
    )
    watch = headers(1, header_block("/etcdserverpb.Watch/Watch"))
    return [
        call(1, put, path) + call(3, CALLS[0][2].SerializeToString(), "/etcdserverpb.KV/Range"),
        headers(1, block[:20], 0)
        + pack_frame(frames.CONTINUATION, frames.END_HEADERS, 1, block[20:])
        + data(1, message(gzip.compress(put, mtime=0), 1), is_last=True),
        watch
        + data(1, message(CALLS[7][2].SerializeToString()))
        + pack_settings({frames.SETTINGS_INITIAL_WINDOW_SIZE: 5})
        + pack_window_update(1, 100)
        + pack_frame(frames.PING, 0, 0, bytes(8))
        + pack_frame(frames.RST_STREAM, 0, 1, bytes(4))
        + pack_frame(frames.GOAWAY, 0, 0, bytes(8)),
    ]


def feed(raw):
    stage = small_cluster()
    peer = stage.peer()
    peer.send(raw)
    stage.finish()
    assert stage.is_serving()
    stage.gateway.transport.lost(peer.number)
    assert stage.gateway.transport.queued_bytes_total == 0
