"""Builds the records of etcd's log and its v2 snapshots."""

import json

from zetcd.common.varint import bytes_field, number_field


def frame(kind: int, content: bytes) -> bytes:
    record = number_field(1, kind) + bytes_field(3, content)
    padding = -len(record) % 8
    length = len(record) | ((0x80 | padding) << 56 if padding else 0)
    return length.to_bytes(8, "little") + record + bytes(padding)


def v2_entry(index: int, method: bytes, path: bytes) -> bytes:
    request = bytes_field(2, method) + bytes_field(3, path) + bytes_field(4, b"value")
    return frame(2, number_field(3, index) + bytes_field(4, request))


def v2_snapshot(*paths: str) -> bytes:
    children = {path: {"Path": path, "Children": None} for path in paths}
    root = {"Path": "/", "Children": children | {"empty": {"Path": "/1/empty", "Children": {}}}}
    return bytes_field(2, bytes_field(1, json.dumps({"Root": root}).encode()))
