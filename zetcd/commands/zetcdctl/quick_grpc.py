"""Makes the few etcd API calls that `quick_path` needs.

Anything but a plain success raises ValueError or OSError, unless a write has been sent.

The modules of `zetcd.api.http2` take too long to import. Instead of decoding headers, this module turns off the
server's header table, and accepts only the bytes with which zetcd and etcd report success.
"""

from __future__ import annotations

import _thread
import os
import socket
import time
from contextlib import suppress
lazy from ssl import SSLContext
lazy from typing import Final

from zetcd import __version__
from zetcd.commands.zetcdctl.quick_arguments import QuickCommand, needs_lookup
lazy from zetcd.commands.zetcdctl.key_text import delete_lines, put_lines
lazy from zetcd.commands.zetcdctl.secrecy import hide_secrets
lazy from zetcd.common.client_tls import client_context

_DATA, _HEADERS, _SETTINGS, _PING, _WINDOW_UPDATE = 0, 1, 4, 6, 8
_ACK, _END_STREAM, _END_HEADERS = 1, 1, 4
_BYTES_MAX: Final = 4 << 20
#: HTTP/2's defaults for the size of a frame and of a window, and the number of the setting that changes the latter.
_FRAME_BYTES, _WINDOW_BYTES, _INITIAL_WINDOW_SIZE = 16_384, 65_535, 4
#: Sets the header table's size to 0, disables push, and sets each call's window.
_OWN_SETTINGS: Final = b"\0\1\0\0\0\0\0\2\0\0\0\0\0\4" + _BYTES_MAX.to_bytes(4)
#: ``grpc-status: 0`` as zetcd sends it, and in Huffman code, with and without an empty ``grpc-message``.
_OK: Final = (
    b"\0\x0bgrpc-status\x010",
    bytes.fromhex("00889acac8b21234da8f0130"),
    bytes.fromhex("00889acac8b21234da8f013000899acac8b5254207317f00"),
)


class SentWrite:
    """A write that may have reached the member, with all that `sent_write` needs to learn its outcome."""

    def __init__(self, connection: socket.socket, handshake: bytes, deadline: float) -> None:
        self.connection = connection
        self.sent_at, self.deadline = time.monotonic(), deadline
        #: What the member sent before the write, what it has sent since, and what of that is still unanswered.
        self.handshake, self.handled, self.unhandled = handshake, b"", b""
        #: The error that ended the connection, if any.
        self.loss: OSError | None = None


class QuickClient:
    """Calls the endpoints of a command, one after another."""

    def __init__(self, command: QuickCommand, seconds: float) -> None:
        """Load the certificates. After that, all calls together may take ``seconds``."""
        self._scheme = command.scheme
        self._tls = _tls_context(*command.files) if command.scheme == "https" else None
        self._started = time.monotonic()
        self._deadline = self._started + seconds

    def read(self, host: str, port: int, key: bytes) -> list[bytes]:
        """Return the key and its value, or an empty list if the key does not exist."""
        with self._connect(host, port) as connection:
            found = _fields(self._call(connection, "KV/Range", _field(1, key)))
        return [key, _fields(found[2]).get(5, b"")] if 2 in found else []

    def health(self, host: str, port: int, name: str) -> bytes:
        """Make the same calls as the regular health check, and return the line for a healthy endpoint."""
        started = time.monotonic()
        with self._connect(host, port) as connection:
            self._call(connection, "Maintenance/Status", b"")
            self._call(connection, "KV/Range", _field(1, b"health"))
            took = time.monotonic() - started
            if 2 in _fields(self._call(connection, "Maintenance/Alarm", b"")):
                raise ValueError("an alarm is active")
        size, unit = (took * 1e3, "ms") if took >= 1e-3 else (took * 1e6, "µs")
        text = f"{size:.3f}".rstrip("0").rstrip(".") + unit
        return f"{name} is healthy: successfully committed proposal: took = {text}".encode()

    def write(self, command: QuickCommand, seconds: float) -> list[bytes] | SentWrite:
        """Send a put or a delete, and return the lines to print if it succeeds within ``seconds``."""
        is_put = command.name == "put"
        request = _field(1, command.key) + _field(2, command.value if is_put else command.range_end)
        if command.lease:
            request += b"\x18" + _varint(command.lease)
        connection = self._connect(*command.addresses[0])
        try:
            # Like the regular client, give a write only to a member that answers. Until then, another can be chosen.
            self._call(connection, "Maintenance/Status", b"")
        except BaseException:
            connection.close()
            raise
        begin, deadline = self._handled, self._started + command.timeout_seconds
        sent = SentWrite(connection, bytes(self._input[:begin]), deadline)
        self._deadline = sent.sent_at + seconds
        method = "KV/Put" if is_put else "KV/DeleteRange"
        try:
            response = _fields(self._call(connection, method, request, deadline))
        except (OSError, ValueError, IndexError) as error:
            is_usable = isinstance(error, TimeoutError) and not self._output
            sent.loss = error if isinstance(error, OSError) and not is_usable else None
            sent.handled = bytes(self._input[begin : self._handled])
            sent.unhandled = bytes(self._input[self._handled :])
            return sent
        connection.close()
        return put_lines() if is_put else delete_lines(int.from_bytes(response.get(2, b"")))

    def _seconds_left(self, later_deadline: float = 0.0) -> float:
        if (left := max(self._deadline, later_deadline) - time.monotonic()) <= 0:
            raise TimeoutError
        return left

    def _connect(self, host: str, port: int) -> socket.socket:
        # A command takes about four round trips, so a dead or distant member is given up early.
        name = host.strip("[]").encode()
        connect = _connect_in_thread if needs_lookup(host) else socket.create_connection
        connection = connect((name, port), self._seconds_left() / 4)  # type: ignore[arg-type]
        with connection:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.settimeout(self._seconds_left())
            tls = self._tls
            opened = tls.wrap_socket(connection, server_hostname=name) if tls else connection.dup()
        self._authority, self._stream_id = f"{host}:{port}", -1
        #: All bytes from the server, and how many of them have been handled.
        self._input, self._handled = bytearray(), 0
        #: How many more bytes the server accepts on the connection, and how many on a new call.
        self._window = self._initial_window = _WINDOW_BYTES
        self._output = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + _frame(_SETTINGS, 0, 0, _OWN_SETTINGS)
        self._output += _frame(_WINDOW_UPDATE, 0, 0, _BYTES_MAX.to_bytes(4))
        return opened

    def _call(
        self, connection: socket.socket, method: str, request: bytes, deadline: float = 0.0
    ) -> bytes:
        """Make a unary call, and return the response if the status is OK. The server is told of a ``deadline``."""
        self._stream_id += 2
        self._call_deadline = deadline
        fields = {
            ":method": "POST",
            ":scheme": self._scheme,
            ":authority": self._authority,
            ":path": f"/etcdserverpb.{method}",
            "content-type": "application/grpc",
            "te": "trailers",
            "user-agent": f"zetcdctl/{__version__}",
        }
        if deadline:
            fields["grpc-timeout"] = f"{max(int((deadline - time.monotonic()) * 1000), 0) + 1}m"
        block = b"".join(b"\0" + _literal(name) + _literal(text) for name, text in fields.items())
        if self._stream_id == 1:
            # Give up the server's header table, which satisfies any limit that it sets.
            block = b"\x20" + block
        self._output += _frame(_HEADERS, _END_HEADERS, self._stream_id, block)
        #: The part of the request that waits for a window, and the call's window less the initial one.
        self._unsent, self._call_credit = len(request).to_bytes(5) + request, 0
        self._send(connection)
        kind, flags, payload = self._next_frame(connection)
        # ``:status: 200`` may follow the confirmation of the table's size.
        if (kind, flags, payload.lstrip(b"\x20")[:1]) != (_HEADERS, _END_HEADERS, b"\x88"):
            raise ValueError("the call was rejected")
        body = bytearray()
        while (frame := self._next_frame(connection))[:2] == (_DATA, 0) and len(body) < _BYTES_MAX:
            body += frame[2]
        is_ok = frame[:2] == (_HEADERS, _END_HEADERS | _END_STREAM) and frame[2] in _OK
        if not is_ok or int.from_bytes(body[:5]) != len(body) - 5:
            raise ValueError("the call failed")
        return bytes(body[5:])

    def _send(self, connection: socket.socket) -> None:
        """Send the pending frames, and as much of the request as the windows allow."""
        room = max(min(self._window, self._initial_window + self._call_credit), 0)
        part, self._unsent = self._unsent[:room], self._unsent[room:]
        self._window -= len(part)
        self._call_credit -= len(part)
        for at in range(0, len(part), _FRAME_BYTES):
            is_last = not self._unsent and at + _FRAME_BYTES >= len(part)
            payload = part[at : at + _FRAME_BYTES]
            self._output += _frame(_DATA, _END_STREAM * is_last, self._stream_id, payload)
        if self._output:
            # A write cannot be handed over in the middle of a frame.
            connection.settimeout(self._seconds_left(self._call_deadline))
            connection.sendall(self._output)
            self._output = b""

    def _next_frame(self, connection: socket.socket) -> tuple[int, int, bytes]:
        """Return the type, flags and payload of the current call's next frame."""
        data = self._input
        while True:
            at = self._handled
            while len(data) < (end := at + 9 + int.from_bytes(data[at : at + 3])):
                connection.settimeout(self._seconds_left())
                if not (more := connection.recv(1 << 16)):
                    raise ValueError("the connection was closed")
                data += more
            kind, flags = data[at + 3 : at + 5]
            stream_id, payload = int.from_bytes(data[at + 5 : at + 9]), bytes(data[at + 9 : end])
            self._handled = end
            if kind in (_SETTINGS, _PING, _WINDOW_UPDATE):
                self._control(kind, flags, stream_id, payload)
                self._send(connection)
            elif stream_id == self._stream_id:
                return kind, flags, payload
            else:
                raise ValueError("the server is closing the connection")

    def _control(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if kind == _WINDOW_UPDATE:
            self._window += int.from_bytes(payload) * (not stream_id)
            self._call_credit += int.from_bytes(payload) * (stream_id == self._stream_id)
        elif kind == _SETTINGS and not flags:
            self._output += _frame(_SETTINGS, _ACK, 0, b"")
            for at in range(0, len(payload), 6):
                if int.from_bytes(payload[at : at + 2]) == _INITIAL_WINDOW_SIZE:
                    self._initial_window = int.from_bytes(payload[at + 2 : at + 6])


def _tls_context(ca_file: str, cert_file: str, key_file: str) -> SSLContext:
    """Load the files like the regular client, provided that it can load them again after a fallback."""
    is_repeatable = all(map(os.path.isfile, filter(None, (ca_file, cert_file, key_file))))
    if not is_repeatable or not ca_file or bool(cert_file) != bool(key_file):
        raise ValueError("a file is missing, or is a pipe")
    context = client_context()
    context.load_verify_locations(ca_file)
    if key_file:
        hide_secrets(())
        # The empty password prevents a prompt for an encrypted key.
        context.load_cert_chain(cert_file, key_file, password=b"")
    return context


def _connect_in_thread(address: tuple[str, int], seconds: float) -> socket.socket:
    """Connect within ``seconds``, even if the name lookup blocks."""
    opened: list[socket.socket] = []
    done = _thread.allocate_lock()

    def connect() -> None:
        with suppress(OSError):
            opened.append(socket.create_connection(address, seconds))
        done.release()

    done.acquire()
    _thread.start_new_thread(connect, ())
    if not (done.acquire(timeout=seconds) and opened):
        raise TimeoutError
    return opened[0]


def _frame(kind: int, flags: int, stream_id: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream_id.to_bytes(4) + payload


def _literal(text: str) -> bytes:
    size = len(text)
    return bytes([size] if size < 127 else [127, *_varint(size - 127)]) + text.encode()


def _varint(number: int) -> bytes:
    return (
        bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + _varint(number >> 7)
    )


def _field(number: int, content: bytes) -> bytes:
    """Encode a field exactly like the regular client, which may have to send the rest of the message."""
    return bytes([number << 3 | 2]) + _varint(len(content)) + content if content else b""


def _fields(message: bytes) -> dict[int, bytes]:
    """Return the fields of a protobuf message by their numbers. An integer becomes big-endian bytes."""
    found, at = {}, 0
    while at < len(message):
        tag, at, number = message[at], at + 1, 0
        for shift in range(0, 70, 7):
            number, at = number | (message[at] & 0x7F) << shift, at + 1
            if message[at - 1] < 0x80:
                break
        if tag >= 0x80 or tag & 7 not in (0, 2):
            raise ValueError("unexpected field")
        if tag & 7:
            found[tag >> 3], at = message[at : at + number], at + number
        else:
            found[tag >> 3] = number.to_bytes(10)
    if at != len(message):
        raise ValueError("truncated message")
    return found
