"""Fuzzes the body of a well-formed HTTP request. The first input byte selects the path."""

from __future__ import annotations

import json

from tests.fuzz.samples import CALLS, small_cluster
from zetcd.gateway.transport.http.json_messages import to_json


def samples():
    bodies = [json.dumps(to_json(call[2])).encode() for call in CALLS]
    return [bytes([number]) + body for number, body in enumerate(bodies)]


def feed(data):
    stage = small_cluster()
    path, body = CALLS[sum(data[:1]) % len(CALLS)][1], data[1:]
    head = f"POST {path} HTTP/1.1\r\nHost: a\r\nContent-Length: {len(body)}\r\n\r\n"
    stage.connect(head.encode() + body)
    assert stage.is_serving()
