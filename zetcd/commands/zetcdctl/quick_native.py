"""Reads one key over the unencrypted native protocol, for `quick_path`. See docs/reference/protocol.md."""

from __future__ import annotations

import socket
import struct
lazy from typing import BinaryIO, Final

from zetcd import __version__

type _Value = int | bytes | list[_Value]

_FRAME_BYTES_MAX: Final = 4 << 20
#: The ZMTP 3.0 (RFC 23) greeting for the NULL security mechanism, and the frame flags.
_GREETING: Final = (b"\xff" + bytes(8) + b"\x7f\x03\x00NULL").ljust(64, b"\0")
_LONG, _COMMAND = 2, 4
_READY: Final = b"\x05READY\x0bSocket-Type\0\0\0\x06DEALER"
#: The native frame header: magic, major version, type, flags, request id and deadline.
_HEADER: Final = struct.Struct(">BBBBQI")
_HELLO = 1
_WELCOME = 2
_REQ = 3
_RES = 4
_GOAWAY = 12
#: The MessagePack-encoded prefix of a ClientHello, which precedes the ``client`` field.
_CLIENT_HELLO: Final = b"\x94\x78\x91\x00\x90"
#: The MessagePack-encoded prefix of a RangeRequest, which precedes the key.
_RANGE_REQUEST: Final = b"\x92\x01"
_RANGE_RESPONSE_TAG: Final = 64
#: Maps the type byte of a MessagePack integer to the size of its value.
_INTEGERS: Final = {0xCC: 1, 0xCD: 2, 0xCE: 4, 0xCF: 8, 0xD0: 1, 0xD1: 2, 0xD2: 4, 0xD3: 8}
#: Maps the type byte of a MessagePack byte string to the size of its length field.
_BYTES: Final = {0xC4: 1, 0xC5: 2, 0xC6: 4}


def read(host: str, port: int, key: bytes, seconds: float) -> list[bytes]:
    """Return the key and its value, or an empty list if the key does not exist. Each step may take ``seconds``."""
    client = f"zetcdctl/{__version__}".encode()
    with socket.socket() as connection, connection.makefile("rb") as incoming:
        connection.settimeout(seconds)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.connect(("127.0.0.1" if host == "localhost" else host, port))
        connection.sendall(_GREETING)
        greeting = incoming.read(len(_GREETING))
        if greeting[:1] + greeting[12:17] != b"\xffNULL\0":
            raise ValueError("not an unencrypted native endpoint")
        connection.sendall(bytes([_COMMAND, len(_READY)]) + _READY)
        if b"ROUTER" not in _receive(incoming):
            raise ValueError("not a native endpoint")
        connection.sendall(_frame(_HELLO, 0, _CLIENT_HELLO + bytes([0xD9, len(client)]) + client))
        _body(incoming, _WELCOME)
        connection.sendall(_frame(_REQ, 1, _RANGE_REQUEST + b"\xc6" + len(key).to_bytes(4) + key))
        response, _ = _decode(_body(incoming, _RES), 0)
        connection.sendall(_frame(_GOAWAY, 0, b""))
    match response:
        case [tag, _, [], _, 0, *_] if tag == _RANGE_RESPONSE_TAG:
            return []
        case [tag, _, [[_, _, _, _, bytes(value), *_]], _, 1, *_] if tag == _RANGE_RESPONSE_TAG:
            return [key, value]
    raise ValueError("unexpected response to a single-key read")


def _frame(kind: int, request_id: int, body: bytes) -> bytes:
    frame = _HEADER.pack(ord("Z"), 1, kind, 0, request_id, 0) + body
    return bytes([_LONG]) + len(frame).to_bytes(8) + frame


def _receive(incoming: BinaryIO) -> bytes:
    size = int.from_bytes(incoming.read(8 if incoming.read(1)[0] & _LONG else 1))
    frame = incoming.read(min(size, _FRAME_BYTES_MAX))
    if len(frame) != size:
        raise ValueError("the frame is truncated or too large")
    return frame


def _body(incoming: BinaryIO, kind: int) -> bytes:
    frame = _receive(incoming)
    if frame[:3] != bytes([ord("Z"), 1, kind]):
        raise ValueError("received an unexpected frame")
    return frame[_HEADER.size :]


def _decode(body: bytes, at: int) -> tuple[_Value, int]:
    """Decode a MessagePack value and return it with its end offset.

    Multibyte integers are skipped, because the caller only needs the values of single-byte integers.
    """
    first, at = body[at], at + 1
    if first < 0x80 or first >= 0xE0 or first in (0xC2, 0xC3):
        return first, at
    if first in _INTEGERS:
        return -1, at + _INTEGERS[first]
    if first in _BYTES:
        start = at + _BYTES[first]
        end = start + int.from_bytes(body[at:start])
        return body[start:end], end
    if not 0x90 <= first < 0xA0:
        raise ValueError("unexpected MessagePack type in a range response")
    items: list[_Value] = []
    for _ in range(first - 0x90):
        item, at = _decode(body, at)
        items.append(item)
    return items, at
