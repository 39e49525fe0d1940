"""A frame-level client for the gRPC transport that sends a test's frames and reads all server output."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

import hpack

from zetcd.api.http2.frames import (
    ACK,
    DATA,
    END_HEADERS,
    END_STREAM,
    FRAME_HEADER,
    GOAWAY,
    HEADERS,
    PREFACE,
    RST_STREAM,
    SETTINGS,
    WINDOW_UPDATE,
    pack_frame,
    pack_settings,
    pack_window_update,
)
from zetcd.api.http2.hpack import pack_field
from zetcd.gateway.transport.grpc import Event, Method, Transport, TransportOptions

UNARY: Final = Method("/t.T/Unary")
SERVER_STREAM: Final = Method("/t.T/ServerStream", server_streams=True)
CLIENT_STREAM: Final = Method("/t.T/ClientStream", client_streams=True)
BIDI: Final = Method("/t.T/Bidi", client_streams=True, server_streams=True)

#: Headers that every test needs, such as the method, scheme and content type.
_COMMON: Final = (
    (b":method", b"POST"),
    (b":scheme", b"http"),
    (b":authority", b"a"),
    (b"content-type", b"application/grpc"),
    (b"te", b"trailers"),
)


def methods() -> tuple[Method, ...]:
    """Return copies of the test methods, each with fresh metrics."""
    return tuple(
        Method(m.path, client_streams=m.client_streams, server_streams=m.server_streams)
        for m in (UNARY, SERVER_STREAM, CLIENT_STREAM, BIDI)
    )


def message(content: bytes, flag: int = 0) -> bytes:
    """Return a length-prefixed message."""
    return bytes((flag,)) + len(content).to_bytes(4, "big") + content


def header_block(path: str = UNARY.path, *more: tuple[bytes, bytes]) -> bytes:
    """Return the header block for a call, with every field encoded as a literal."""
    fields = [*_COMMON[:2], (b":path", path.encode()), *_COMMON[2:], *more]
    return b"".join(pack_field(name, value) for name, value in fields)


def headers(stream_id: int, block: bytes, flags: int = END_HEADERS) -> bytes:
    """Return a HEADERS frame."""
    return pack_frame(HEADERS, flags, stream_id, block)


def data(stream_id: int, payload: bytes, *, is_last: bool = False) -> bytes:
    """Split the payload into DATA frames of at most 16 KiB each."""
    chunks = [payload[at : at + 16_384] for at in range(0, len(payload), 16_384)] or [b""]
    return b"".join(
        pack_frame(DATA, END_STREAM if is_last and chunk is chunks[-1] else 0, stream_id, chunk)
        for chunk in chunks
    )


def call(stream_id: int, content: bytes = b"", path: str = UNARY.path) -> bytes:
    """Return the frames for a complete call that contains one message."""
    return headers(stream_id, header_block(path)) + data(stream_id, message(content), is_last=True)


@dataclass(frozen=True)
class Frame:
    """A frame sent by the server."""

    kind: int
    flags: int
    stream_id: int
    payload: bytes = field(repr=False)


def parse(raw: bytes) -> list[Frame]:
    """Parse ``raw``, which must contain only complete frames."""
    frames, position = [], 0
    while position < len(raw):
        first, flags, stream_id = FRAME_HEADER.unpack_from(raw, position)
        start = position + 9
        position = start + (first >> 8)
        assert position <= len(raw), "a frame cut short"
        frames.append(Frame(first & 0xFF, flags, stream_id, raw[start:position]))
    return frames


class Peer:
    """A client connection to a transport that records every frame sent by the server."""

    def __init__(
        self,
        options: TransportOptions | None = None,
        *,
        settings: dict[int, int] | None = None,
        transport: Transport | None = None,
        is_started: bool = True,
    ) -> None:
        self.now = 100.0
        self.transport = transport or Transport(methods(), options)
        number = self.transport.connect(self.now)
        assert number is not None
        self.number = number
        self.frames: list[Frame] = []
        self.is_closed = False
        self._decoder = hpack.Decoder()
        if is_started:
            self.send(PREFACE, pack_settings(settings or {}))
            started = self.take()
            assert [frame.kind for frame in started] == [SETTINGS, WINDOW_UPDATE, SETTINGS]
            self.send(pack_frame(SETTINGS, ACK, 0, b""))

    def send(self, *raw: bytes) -> None:
        """Send raw bytes to the server."""
        assert self.transport.receive(self.number, b"".join(raw), self.now) is None

    def events(self) -> list[Event]:
        """Return the events that the transport has produced for the application."""
        return self.transport.take_events()

    def take(self) -> list[Frame]:
        """Drain the server's pending output and return it as frames."""
        raw = b""
        while self.transport.has_output:
            outputs = self.transport.take_output()
            if not outputs:
                break
            for output in outputs:
                if output.number == self.number:
                    raw += output.data
                    self.is_closed |= output.is_last
        frames = parse(raw)
        self.frames += frames
        return frames

    def fields(self, frame: Frame) -> dict[str, str]:
        """Return the fields of a HEADERS frame."""
        assert frame.kind == HEADERS
        return {
            str(name): str(value) for name, value in self._decoder.decode(frame.payload, raw=False)
        }

    def goaway(self) -> tuple[int, int, str] | None:
        """Return the last stream id, error code and text from the server's GOAWAY, or None if there is none."""
        for frame in reversed(self.take() + self.frames):
            if frame.kind == GOAWAY:
                numbers = frame.payload[:4], frame.payload[4:8]
                last, code = (int.from_bytes(number, "big") for number in numbers)
                return last, code, frame.payload[8:].decode()
        return None

    def resets(self) -> dict[int, int]:
        """Return the error code for each stream that the server has reset so far."""
        self.take()
        return {
            frame.stream_id: int.from_bytes(frame.payload, "big")
            for frame in self.frames
            if frame.kind == RST_STREAM
        }

    def status(self, stream_id: int) -> tuple[int, str]:
        """Return a call's final gRPC status code and message."""
        self.take()
        ends = [
            self.fields(frame)
            for frame in self.frames
            if frame.stream_id == stream_id and frame.kind == HEADERS and frame.flags & END_STREAM
        ]
        assert len(ends) == 1, f"{len(ends)} ends of stream {stream_id}"
        return int(ends[0]["grpc-status"]), ends[0].get("grpc-message", "")

    def body(self, stream_id: int) -> bytes:
        """Return the DATA payload received on a stream so far."""
        self.take()
        return b"".join(
            frame.payload
            for frame in self.frames
            if frame.kind == DATA and frame.stream_id == stream_id
        )

    def open_window(self, stream_id: int, increment: int) -> None:
        """Send a WINDOW_UPDATE that allows the server to send more data."""
        self.send(pack_window_update(stream_id, increment))
