"""Generates protocol/vectors/server.json, which lists invalid input and the errors that a server returns."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

import msgpack

from tools.protocol.examples import HEADER, UINT64_MAX
from zetcd import errors
from zetcd.messages.base import Message
from zetcd.messages.client import ClientHello, FrameType, pack_frame
from zetcd.messages.cluster import (
    AlarmAction,
    AlarmRequest,
    AlarmType,
)
from zetcd.messages.codec import encode
from zetcd.messages.kv import (
    CompactionRequest,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    PutResponse,
    RangeRequest,
    TxnRequest,
)
from zetcd.messages.lease import (
    LeaseGrantRequest,
)
from zetcd.messages.watch import (
    WatchCreateRequest,
)

FILE: Final = Path(__file__).parents[2] / "protocol" / "vectors" / "server.json"

#: A deeply nested transaction. It is complete, so the error is the same whether or not a server's decoder gives up, and
#: at whatever depth.
_BOTTOMLESS = b"\x93\x04\x90\x91" * 4_000 + b"\x91\x04"


class Bad(NamedTuple):
    """A negative test vector before serialization."""

    name: str
    frames: tuple[bytes, ...]
    error: type[errors.ZetcdError]
    request_id: int = 0
    survives: bool = False
    #: Whether the frames are sent after the HELLO and WELCOME handshake.
    session: bool = True


def req(body: bytes, request_id: int = 9) -> bytes:
    """Return a REQ frame."""
    return pack_frame(FrameType.REQ, request_id, body)


def bad_frames() -> Iterator[Bad]:
    """Yield frames that are malformed or not allowed at that point in the session."""
    put = encode(PutRequest(b"a"))
    good = req(put)
    yield Bad("empty frame", (b"",), errors.BadFrame)
    for length in (1, 4, 15):
        yield Bad(f"only {length} bytes", (good[:length],), errors.BadFrame)
    yield Bad("another magic", (b"\x5b" + good[1:],), errors.BadFrame)
    yield Bad("an HTTP request", (b"GET / HTTP/1.1\r\nHost: example\r\n\r\n",), errors.BadFrame)
    for major in (0, 2, 255):
        frame = b"\x5a" + bytes([major]) + good[2:]
        yield Bad(f"major version {major}", (frame,), errors.UnsupportedVersion)
    yield Bad("an empty delimiter, as REQ sockets send", (b"", good), errors.BadFrame)
    yield Bad("two frames", (good, b"more"), errors.BadFrame)
    yield Bad("a hundred frames", (good,) * 100, errors.BadFrame)
    yield Bad("request id 0", (req(put, 0),), errors.BadFrame)
    for kind in (0, 14, 255):
        frame = pack_frame(kind, 9, put)
        yield Bad(f"frame type {kind}", (frame,), errors.UnknownMessage, 9, survives=True)
    for kind_ in (
        FrameType.WELCOME,
        FrameType.RES,
        FrameType.PARTIAL,
        FrameType.ERR,
        FrameType.REDIRECT,
    ):
        frame = pack_frame(kind_, 9, b"")
        name = f"{kind_.name} from a client"
        yield Bad(name, (frame,), errors.UnknownMessage, 9, survives=True)
    for kind_ in (FrameType.REQ, FrameType.WATCH, FrameType.PING, FrameType.PONG, FrameType.GOAWAY):
        frame = pack_frame(kind_, 9, put)
        name = f"{kind_.name} before HELLO"
        yield Bad(name, (frame,), errors.SessionExpired, session=False)


def bad_hellos() -> Iterator[Bad]:
    """Yield invalid HELLO frames, which must not open a session."""
    pack = msgpack.packb
    bodies: dict[str, bytes] = {
        "empty": b"",
        "nil": pack(None),
        "a map": pack({1: 2}),
        "another message": encode(PutRequest(b"a")),
        "trailing bytes": encode(ClientHello()) + b"\xc0",
        "truncated": encode(ClientHello())[:-1],
        "minors are no array": pack([120, 0]),
        "a minor is text": pack([120, ["0"]]),
        "features that are not UTF-8": b"\x93\x78\x91\x00\x91\xa2\xc3\x28",
        "client that is not UTF-8": b"\x94\x78\x91\x00\x90\xa2\xff\xfe",
        "client with a length of 4 GiB": b"\x94\x78\x91\x00\x90\xdb\xff\xff\xff\xff",
        "4 G minors": b"\x92\x78\xdd\xff\xff\xff\xff",
        "deeper than can be decoded": b"\x96\x78\x91\x00\x90\xa0\xa0" + b"\x91" * 4_000,
    }
    for name, body in bodies.items():
        frame = pack_frame(FrameType.HELLO, 0, body)
        yield Bad(f"HELLO: {name}", (frame,), errors.BadFrame, session=False)
    for minors in ((), (1,), (7, 8)):
        frame = pack_frame(FrameType.HELLO, 0, encode(ClientHello(minors)))
        name = f"HELLO: minor versions {list(minors)}"
        yield Bad(name, (frame,), errors.UnsupportedVersion, session=False)


def bad_bodies() -> Iterator[Bad]:
    """Yield requests with undecodable bodies. None of them closes the session."""
    pack = msgpack.packb
    put = encode(PutRequest(b"a", b"1"))
    invalid = errors.InvalidArgument
    bodies: dict[str, tuple[bytes, type[errors.ZetcdError]]] = {
        "empty body": (b"", invalid),
        "nil": (b"\xc0", invalid),
        "a number": (b"\x02", invalid),
        "a map": (pack({0: 2}), invalid),
        "an empty array": (b"\x90", invalid),
        "a tag that is text": (pack(["put", b"a"]), invalid),
        "a tag that is nil": (pack([None, b"a"]), invalid),
        "an unknown tag": (pack([127]), errors.UnknownMessage),
        "an unknown tag beyond 127": (pack([255]), errors.UnknownMessage),
        "an unknown tag beyond 255": (pack([256]), errors.UnknownMessage),
        "an unknown tag of 64 bits": (pack([UINT64_MAX]), errors.UnknownMessage),
        "a negative tag": (pack([-1]), invalid),
        "the tag of a response": (encode(PutResponse(HEADER)), invalid),
        "the tag of a watch": (encode(WatchCreateRequest(1, b"a")), invalid),
        "the tag of a message within the node": (pack([171, 1, b""]), invalid),
        "truncated": (put[:-1], invalid),
        "truncated in the key": (put[:4], invalid),
        "trailing bytes": (put + b"\x00", invalid),
        "two messages": (put + put, invalid),
        "a required field is missing": (pack([2]), invalid),
        "a number for bytes": (pack([2, 7]), invalid),
        "bytes for an integer": (pack([2, b"a", b"", b"1"]), invalid),
        "an integer for a boolean": (pack([2, b"a", b"", 0, 1]), invalid),
        "a fraction for an integer": (pack([5, 1.5]), invalid),
        "nil for a key": (pack([2, None]), invalid),
        "an extension type for a key": (pack([2, msgpack.ExtType(1, b"a")]), invalid),
        "a key of 4 GiB that is not there": (b"\x92\x02\xc6\xff\xff\xff\xff", invalid),
        "a value of 2 GiB that is not there": (b"\x93\x02\xc4\x01a\xc6\x7f\xff\xff\xff", invalid),
        "4 G compares that are not there": (b"\x92\x04\xdd\xff\xff\xff\xff", invalid),
        "4 G fields that are not there": (b"\xdd\xff\xff\xff\xff\x02", invalid),
        "an unused MessagePack byte": (b"\x92\x02\xc1", invalid),
        "an unknown sort order": (pack([1, b"a", b"", 0, 0, 9]), errors.InvalidSortOption),
        "an unknown sort target": (pack([1, b"a", b"", 0, 0, 0, 9]), errors.InvalidSortOption),
        "an unknown compare target": (pack([4, [[0, 9, b"a"]]]), invalid),
        "a boolean operand": (pack([4, [[0, 0, b"a", True]]]), invalid),
        "a watch within a transaction": (pack([4, [], [[20, 1, b"a"]]]), invalid),
        "nesting beyond any decoder": (_BOTTOMLESS, errors.TxnTooDeep),
    }
    for name, (body, error) in bodies.items():
        yield Bad(f"body: {name}", (req(body),), error, 9, survives=True)


def bad_requests() -> Iterator[Bad]:
    """Yield requests that decode successfully but are invalid regardless of the store's contents."""
    deep = TxnRequest((), (PutRequest(b"a"),))
    for _ in range(32):
        deep = TxnRequest((), (deep,))
    many = tuple(RangeRequest(b"a") for _ in range(129))
    value_compare = Compare(CompareResult.EQUAL, CompareTarget.VALUE, b"a", 1)
    cases: dict[str, tuple[Message, type[errors.ZetcdError]]] = {
        "put without a key": (PutRequest(b""), errors.EmptyKey),
        "range without a key": (RangeRequest(b""), errors.EmptyKey),
        "delete without a key": (DeleteRangeRequest(b""), errors.EmptyKey),
        "compare without a key": (
            TxnRequest((Compare(CompareResult.EQUAL, CompareTarget.MOD, b""),)),
            errors.EmptyKey,
        ),
        "put with a value to be ignored": (
            PutRequest(b"a", b"v", ignore_value=True),
            errors.ValueProvided,
        ),
        "put with a lease to be ignored": (
            PutRequest(b"a", lease=1, ignore_lease=True),
            errors.LeaseProvided,
        ),
        "put with a lease id of 64 bits": (
            PutRequest(b"a", lease=UINT64_MAX),
            errors.InvalidArgument,
        ),
        "too many operations": (TxnRequest((), many), errors.TooManyOps),
        "transactions 33 deep": (deep, errors.TxnTooDeep),
        "one key put twice": (
            TxnRequest((), (PutRequest(b"a"), PutRequest(b"a"))),
            errors.DuplicateKey,
        ),
        "a key put and deleted": (
            TxnRequest((), (PutRequest(b"a"), DeleteRangeRequest(b"a", b"b"))),
            errors.DuplicateKey,
        ),
        "a value compared with a number": (TxnRequest((value_compare,)), errors.InvalidArgument),
        "a TTL beyond the limit": (LeaseGrantRequest(9_000_000_001), errors.LeaseTTLTooLarge),
        "a lease id of 64 bits": (LeaseGrantRequest(60, UINT64_MAX), errors.InvalidArgument),
        "a revision of 64 bits": (CompactionRequest(UINT64_MAX), errors.InvalidArgument),
        "a limit of 64 bits": (RangeRequest(b"a", b"b", limit=1 << 63), errors.InvalidArgument),
        "a limit of 64 bits in a transaction": (
            TxnRequest((), (PutRequest(b"a"), RangeRequest(b"a", b"b", limit=1 << 63))),
            errors.InvalidArgument,
        ),
        "an alarm of a negative member id": (
            AlarmRequest(AlarmAction.ACTIVATE, -1, AlarmType.NOSPACE),
            errors.InvalidArgument,
        ),
    }
    for name, (message, error) in cases.items():
        yield Bad(f"request: {name}", (req(encode(message)),), error, 9, survives=True)
    # Omit the trailing defaults so that the frame ends with the value's zero bytes.
    large = req(msgpack.packb([2, b"a", bytes(1_572_864)]))
    yield Bad("request: beyond 1.5 MiB", (large,), errors.RequestTooLarge, 9, survives=True)


def bad_watches() -> Iterator[Bad]:
    """Yield invalid watch frames, which close the stream but not the session."""
    cases: dict[str, tuple[FrameType, bytes, type[errors.ZetcdError]]] = {
        "empty": (FrameType.WATCH, b"", errors.InvalidArgument),
        "a put": (FrameType.WATCH, encode(PutRequest(b"a")), errors.InvalidArgument),
        "another stream id": (
            FrameType.WATCH,
            encode(WatchCreateRequest(5, b"a")),
            errors.BadFrame,
        ),
        "an unknown filter": (
            FrameType.WATCH,
            msgpack.packb([20, 9, b"a", b"", 0, False, [7]]),
            errors.InvalidArgument,
        ),
        "a start revision of 64 bits": (
            FrameType.WATCH,
            encode(WatchCreateRequest(9, b"a", start_revision=UINT64_MAX)),
            errors.InvalidArgument,
        ),
        "credit that is a watch": (
            FrameType.CREDIT,
            encode(WatchCreateRequest(9, b"a")),
            errors.InvalidArgument,
        ),
    }
    for name, (kind, body, error) in cases.items():
        frame = pack_frame(kind, 9, body)
        yield Bad(f"watch: {name}", (frame,), error, 9, survives=True)


#: Maps each validation stage to the generator of the vectors that a server rejects at that stage.
REFUSED: Final[dict[str, Callable[[], Iterator[Bad]]]] = {
    "frame": bad_frames,
    "hello": bad_hellos,
    "body": bad_bodies,
    "meaning": bad_requests,
    "watch": bad_watches,
}


def negative(bad: Bad, refused: str) -> dict[str, object]:
    """Return the JSON representation of a negative test vector."""
    sent = (
        {"frame": bad.frames[0].hex()}
        if len(bad.frames) == 1
        else {"frames": [frame.hex() for frame in bad.frames]}
    )
    return {
        "name": bad.name,
        "refused": refused,
        **sent,
        "session": bad.session,
        "error": bad.error.number,
        "request_id": str(bad.request_id),
        "survives": bad.survives,
    }


def shortened(vector: dict[str, object]) -> dict[str, object]:
    """Replace a long frame's trailing zero bytes with a count, to keep the file readable."""
    frame = vector.get("frame")
    if not isinstance(frame, str) or len(frame) < 4_000_000 // 4:
        return vector
    raw = bytes.fromhex(frame)
    body = raw.rstrip(b"\0")
    tail = len(raw) - len(body)
    if tail < 1_000:
        return vector
    return {**vector, "frame": body.hex(), "zeros_appended": tail}


def text() -> str:
    """Return the file's contents, with one vector per line."""
    vectors = [shortened(negative(bad, at)) for at, make in REFUSED.items() for bad in make()]
    lines = ",\n".join("  " + json.dumps(vector) for vector in vectors)
    about = "What a server refuses, and how. See protocol/README.md."
    return f'{{\n "about": {json.dumps(about)},\n "vectors": [\n{lines}\n ]\n}}\n'
