"""Generates protocol/vectors/codec.json, which contains encoded frames and their decoded values."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

import msgpack
import msgspec

from protocol.tables import SCHEMA
from tools.protocol.examples import (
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
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import (
    RangeResponse,
    TxnResponse,
)
from zetcd.messages.tags import TAGS
from zetcd.messages.watch import (
    WatchCredit,
)

FILE: Final = Path(__file__).parents[2] / "protocol" / "vectors" / "codec.json"
#: The largest integer that every language can parse exactly. Larger integers are written as strings.
_EXACT_MAX: Final = 2**53 - 1
#: Extra fields that a future version might send.
_FUTURE: Final = ("new", [1, [b"x", None]], -(2**63))
_SERVER_SENDS: Final = {name for frame in SCHEMA["frames"] for name in frame["server_sends"] or ()}


class Frame(NamedTuple):
    """A positive test vector before serialization."""

    name: str
    kind: FrameType
    request_id: int
    body: bytes
    deadline_ms: int = 0
    flags: int = 0
    canonical: bool = True


def session_frames() -> Iterator[Frame]:
    """Yield the session-level frames, which do not carry a request."""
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
    """Yield non-canonical frames, which implementations must accept but do not have to produce."""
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


def canonical_frames() -> Iterator[Frame]:
    """Yield frames that include every field and use the shortest encoding."""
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
    deep = TxnResponse(HEADER, succeeded=True, responses=(RangeResponse(HEADER, (KV,)),))
    for _ in range(31):
        deep = TxnResponse(HEADER, succeeded=True, responses=(deep,))
    yield Frame("response: transactions of 32 levels", FrameType.RES, 5, encode(deep))


def message_of(body: bytes) -> msgspec.Struct:
    """Decode a body into the message type that its tag identifies."""
    return decoder_of(TAGS[msgpack.unpackb(body)[0]]).decode(body)


def reshaped(value: object, *, is_longer: bool) -> object:
    """Convert a message to arrays, either adding unknown fields at every level or omitting trailing defaults."""
    if isinstance(value, tuple):
        return [reshaped(each, is_longer=is_longer) for each in value]
    if not isinstance(value, msgspec.Struct):
        return value
    fields = list(msgspec.structs.fields(value))
    while not is_longer and fields and getattr(value, fields[-1].name) == fields[-1].default:
        fields.pop()
    tag = value.__struct_config__.tag
    found = [reshaped(getattr(value, each.name), is_longer=is_longer) for each in fields]
    return [*([] if tag is None else [tag]), *found, *(_FUTURE if is_longer else ())]


def reshaped_frames() -> Iterator[Frame]:
    """Yield the server's frames as an older or newer version might send them."""
    for frame in canonical_frames():
        message = message_of(frame.body) if frame.body else None
        if message is None or type(message).__name__ not in _SERVER_SENDS:
            continue
        if message.__struct_fields__ == ("header",):
            continue
        for is_longer, how in ((False, "without trailing defaults"), (True, "with unknown fields")):
            body = msgpack.packb(reshaped(message, is_longer=is_longer))
            if body != frame.body:
                yield frame._replace(name=f"{frame.name}, {how}", body=body, canonical=False)


def unreadable_bodies() -> Iterator[tuple[str, str, bytes]]:
    """Yield (description, expected message type, body) for each malformed body."""
    pack, header = msgpack.packb, [7, 2]
    put, found = pack([65, header]), b"\x93\x40\x92\x07\x02"
    yield "no body", "PutResponse", b""
    yield "a body that breaks off", "PutResponse", put[:-1]
    yield "a byte behind the body", "PutResponse", put + b"\0"
    yield "a map for a body", "PutResponse", pack({"header": header})
    yield "no tag", "PutResponse", pack([])
    yield "an unknown tag", "PutResponse", pack([60_000, header])
    yield "a required field is missing", "PutResponse", pack([65])
    yield "a required field of a nested message is missing", "PutResponse", pack([65, [7]])
    yield "nil for a required message", "PutResponse", pack([65, None])
    yield "str for int", "PutResponse", pack([65, ["7", 2]])
    yield "a float for int", "PutResponse", pack([65, [7.0, 2]])
    yield "an unknown field that breaks off", "PutResponse", pack([65, header, None, "new"])[:-1]
    yield "an unknown field that is no MessagePack", "PutResponse", b"\x94" + put[1:] + b"\xc0\xc1"
    yield "a KeyValue without a key", "RangeResponse", pack([64, header, [[]]])
    yield "str for bin", "RangeResponse", pack([64, header, [["a"]]])
    yield "int for bool", "RangeResponse", pack([64, header, [], 1])
    yield "nil for an array", "RangeResponse", pack([64, header, None])
    yield "an array that claims 2^32 - 1 elements", "RangeResponse", found + b"\xdd\xff\xff\xff\xff"
    yield "a key that claims 4 GiB", "RangeResponse", found + b"\x91\x91\xc6\xff\xff\xff\xff"
    yield "a request among responses", "TxnResponse", pack([67, header, True, [[2, b"a"]]])
    event = [84, header, 1, 0, False, False, 0, "", False, [[0]]]
    yield "an event without its KeyValue", "WatchResponse", pack(event)
    yield "an error without its retry class", "ErrorBody", pack([122, 1, 3, "x"])
    yield "bin for str", "ErrorBody", pack([122, 1, 3, b"x", 2])
    yield "a text that is not UTF-8", "ErrorBody", b"\x95\x7a\x01\x03\xa1\xff\x02"
    yield "a welcome without its limits", "Welcome", pack([121, 0, [], 1, 1])


def unreadable() -> Iterator[dict[str, object]]:
    """Yield the vectors that a client must reject."""
    good = pack_frame(FrameType.RES, 1, msgpack.packb([65, [7, 2]]))
    headers = {
        "an empty frame": b"",
        "a header of 15 bytes": good[:15],
        "another magic": b"\x5b" + good[1:],
        "another major version": b"\x5a\x02" + good[2:],
    }
    for name, frame in headers.items():
        yield {"name": name, "frame": frame.hex(), "message": "PutResponse"}
    for name, message, body in unreadable_bodies():
        kinds = [
            each["type"] for each in SCHEMA["frames"] if message in (each["server_sends"] or ())
        ]
        frame = pack_frame(kinds[0], int(message != "Welcome"), body)
        yield {"name": name, "frame": frame.hex(), "message": message}


def plain(value: object) -> object:
    """Convert a decoded body to a JSON-compatible value."""
    if isinstance(value, bytes):
        return {"hex": value.hex()}
    if isinstance(value, (list, tuple)):
        return [plain(each) for each in value]
    if isinstance(value, int) and abs(value) > _EXACT_MAX:
        return {"int": str(value)}
    return value


def positive(frame: Frame) -> dict[str, object]:
    """Return the JSON representation of a positive test vector."""
    packed = bytearray(pack_frame(frame.kind, frame.request_id, frame.body, frame.deadline_ms))
    packed[3] = frame.flags
    is_array = bool(frame.body) and frame.kind not in {FrameType.PING, FrameType.PONG}
    body = msgpack.unpackb(frame.body, strict_map_key=False) if is_array else None
    vector: dict[str, object] = {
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
    if is_array and not frame.canonical:
        vector["canonical_body"] = encode(message_of(frame.body)).hex()
    return vector


def text() -> str:
    """Return the file's contents, with one vector per line."""
    frames = (*canonical_frames(), *variant_frames(), *reshaped_frames())
    refused = ",\n".join("  " + json.dumps(each) for each in unreadable())
    lines = ",\n".join("  " + json.dumps(positive(frame)) for frame in frames)
    about = "Frames, and what they mean. See protocol/README.md."
    return f'{{\n "about": {json.dumps(about)},\n "vectors": [\n{lines}\n ],\n "unreadable": [\n{refused}\n ]\n}}\n'
