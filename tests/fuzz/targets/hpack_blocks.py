"""Fuzzes HTTP/2 header blocks, including Huffman coding and the dynamic table."""

from __future__ import annotations

import contextlib

import hpack

from zetcd.api.http2.codes import ConnectionFault
from zetcd.api.http2.hpack import HeaderDecoder


def samples():
    encoder = hpack.Encoder()
    fields = [(":method", "POST"), (":path", "/etcdserverpb.KV/Put"), ("token", "a.1" * 20)]
    first = encoder.encode(fields) + encoder.encode(fields, huffman=False)
    encoder.header_table_size = 100
    return [first, encoder.encode(fields)]


def feed(data):
    with contextlib.suppress(ConnectionFault):
        HeaderDecoder().decode(data)
