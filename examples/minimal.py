"""Put, get and watch using only pyzmq and msgpack. Usage: python minimal.py tcp://127.0.0.1:2382."""

import struct
import sys

import msgpack
import zmq

HELLO, REQ, ERR, WATCH, CREDIT, PING, PONG, GOAWAY = 1, 3, 6, 8, 9, 10, 11, 12
socket = zmq.Context().socket(zmq.DEALER)
socket.linger, socket.rcvtimeo = 0, 30_000  # Members ping every 2 s, so silence means failure.
socket.connect(sys.argv[1])


def send(kind, request_id, body=None):
    header = struct.pack(">BBBBQI", 0x5A, 1, kind, 0, request_id, 0)
    socket.send(header + (msgpack.packb(body) if body else b""))


def receive():
    while (frame := socket.recv())[2] == PING:
        send(PONG, int.from_bytes(frame[4:12], "big"))
    body = msgpack.unpackb(frame[16:])
    if frame[2] in (ERR, GOAWAY) or (frame[2] == WATCH and body[5]):  # body[5]: watch canceled
        sys.exit(f"zetcd: {body}")
    return body, len(frame) - 16


send(HELLO, 0, [120])
receive()
send(REQ, 1, [2, b"greeting", b"hello"])  # PutRequest: key, value
receive()
send(REQ, 2, [1, b"greeting"])  # RangeRequest: key
print(receive()[0][2][0][4].decode(), flush=True)  # kvs[0].value
send(WATCH, 3, [20, 3, b"job/", b"job0"])  # WatchCreateRequest: stream id, key, range end
while True:
    response, size = receive()
    for kind, kv, *_ in response[9]:  # events
        print(("PUT", "DELETE")[kind], kv[0].decode(), flush=True)
    send(CREDIT, 3, [23, 3, 1, size])  # Without new credit, the watch pauses after 1,024 responses.
