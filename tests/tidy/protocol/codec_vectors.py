"""Makes protocol/vectors/codec.json: frames, and what they mean."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

import msgpack

from tests.tidy.protocol.examples import (
    HEADER,
    KV,
    REQUESTS,
    RESPONSES,
    UINT64_MAX,
    WATCH_REQUESTS,
    WATCH_RESPONSES,
)
from zetcd import errors
from zetcd.messages.client import ClientHello, ErrorBody, FrameType, GoAway, Welcome, pack_frame
from zetcd.messages.cluster import (
    StatusRequest,
)
from zetcd.messages.codec import TAGS, encode
from zetcd.messages.kv import (
    RangeResponse,
)
from zetcd.messages.watch import (
    WatchCredit,
)

FILE: Final = Path(__file__).parents[3] / "protocol" / "vectors" / "codec.json"
#: What every language can read as a number; anything beyond is written as text.
_EXACT_MAX: Final = 2**53 - 1


class Frame(NamedTuple):
    """A positive vector before it is written."""

    name: str
    kind: FrameType
    request_id: int
    body: bytes
    deadline_ms: int = 0
    flags: int = 0
    canonical: bool = True


def session_frames() -> Iterator[Frame]:
    """Yield the frames of a session that carry no request."""
    hello = ClientHello((0, 1), ("partial-range",), "tool/1.0", "secret")
    yield Frame("hello with defaults", FrameType.HELLO, 0, encode(ClientHello()))
    yield Frame("hello", FrameType.HELLO, 0, encode(hello))
    welcome = Welcome(
        0, (), 77, UINT64_MAX, "node0", 1 << 40, "0.1.0", 1 << 20, 128, 4096, 2000, 6000
    )
    yield Frame("welcome", FrameType.WELCOME, 0, encode(welcome))
    error = errors.Compacted
    body = ErrorBody(error.number, error.code, error.text, error.retry, "revision 5")
    yield Frame("error of a request", FrameType.ERR, 12, encode(body))
    yield Frame("error of the session", FrameType.ERR, 0, encode(ErrorBody(101, 3, "x", 2)))
    yield Frame("error of the future", FrameType.ERR, 1, encode(ErrorBody(60_000, 99, "?", 77)))
    yield Frame("goaway of the server", FrameType.GOAWAY, 0, encode(GoAway("stopping", 500)))
    yield Frame("goaway of the client", FrameType.GOAWAY, 0, b"")
    yield Frame("cancel", FrameType.CANCEL, 12, b"")
    yield Frame("ping", FrameType.PING, UINT64_MAX, b"")
    yield Frame("pong", FrameType.PONG, UINT64_MAX, b"")
    yield Frame("credit", FrameType.CREDIT, 4, encode(WatchCredit(4, 256, 1 << 20)))
    yield Frame("deadline", FrameType.REQ, 1, encode(StatusRequest()), 2**32 - 1)


def variant_frames() -> Iterator[Frame]:
    """Yield frames that nobody has to write and everybody must read."""
    put = [2, b"a", b"1"]
    pack = msgpack.packb
    variants: dict[str, bytes] = {
        "put without its trailing defaults": pack(put),
        "put with a field of the future": pack([*put, 0, False, False, False, "new", [1]]),
        "put with an integer longer than needed": b"\x93\xcc\x02\xc4\x01a\xc4\x011",
        "put with an array header longer than needed": b"\xdc\x00\x03\x02\xc4\x01a\xc4\x011",
        "put with lengths longer than needed": b"\x93\x02\xc5\x00\x01a\xc6\x00\x00\x00\x011",
    }
    for name, body in variants.items():
        yield Frame(name, FrameType.REQ, 3, body, canonical=False)
    yield Frame("flags are ignored", FrameType.REQ, 3, pack(put), flags=0xFF, canonical=False)
    yield Frame("ping with a body", FrameType.PING, 1, b"ignored", canonical=False)


def all_frames() -> Iterator[Frame]:
    """Yield every positive vector."""
    yield from session_frames()
    for name, message in REQUESTS.items():
        yield Frame(f"request: {name}", FrameType.REQ, 1 << 33, encode(message), 5_000)
    for name, message in RESPONSES.items():
        yield Frame(f"response: {name}", FrameType.RES, 1 << 33, encode(message))
    part = encode(RangeResponse(HEADER, (KV, KV)))
    yield Frame("response: part of a range", FrameType.PARTIAL, 1 << 33, part)
    for name, message in WATCH_REQUESTS.items():
        yield Frame(f"request: {name}", FrameType.WATCH, 4, encode(message))
    for name, message in WATCH_RESPONSES.items():
        yield Frame(f"response: {name}", FrameType.WATCH, 4, encode(message))
    yield from variant_frames()


def plain(value: object) -> object:
    """Return a decoded body as JSON can hold it."""
    if isinstance(value, bytes):
        return {"hex": value.hex()}
    if isinstance(value, (list, tuple)):
        return [plain(each) for each in value]
    if isinstance(value, int) and abs(value) > _EXACT_MAX:
        return {"int": str(value)}
    return value


def positive(frame: Frame) -> dict[str, object]:
    """Return a positive vector as it is written."""
    packed = bytearray(pack_frame(frame.kind, frame.request_id, frame.body, frame.deadline_ms))
    packed[3] = frame.flags
    is_array = bool(frame.body) and frame.kind not in {FrameType.PING, FrameType.PONG}
    body = msgpack.unpackb(frame.body, strict_map_key=False) if is_array else None
    return {
        "name": frame.name,
        "frame": packed.hex(),
        "header": {
            "type": int(frame.kind),
            "flags": frame.flags,
            "request_id": str(frame.request_id),
            "deadline_ms": frame.deadline_ms,
        },
        "message": None if body is None else TAGS[body[0]].__name__,
        "body": plain(body),
        "canonical": frame.canonical,
    }


def text() -> str:
    """Return the file's text: one vector per line."""
    lines = ",\n".join("  " + json.dumps(positive(frame)) for frame in all_frames())
    about = "Frames, and what they mean. See protocol/README.md."
    return f'{{\n "about": {json.dumps(about)},\n "vectors": [\n{lines}\n ]\n}}\n'
