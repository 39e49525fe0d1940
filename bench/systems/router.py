"""The process that routes a `Network`'s IP packets, applying delays, rate limits, loss and filtering.

Routing is done in user space because many kernels are built without netem and connection tracking. The kernel still
handles TCP, so handshakes, slow start, retransmission and keep-alive behave as they do on a real link.

Standard input is a socket on which the router receives JSON commands. The process exits when that socket is closed.
"""

from __future__ import annotations

import contextlib
import heapq
import itertools
import json
import os
import random
import select
import socket
import sys
import time
from dataclasses import dataclass, field
from typing import Final

_PACKET_BYTES_MAX: Final = 65_536
#: Maximum number of packets to read from one machine before moving on to the next.
_BURST: Final = 64
#: A rate-limited link drops packets that would be queued for longer than this, like a router with a full buffer.
_QUEUE_SECONDS: Final = 0.2
#: A full buffer still admits a packet of a connection that has had none admitted for this long. Otherwise, TCP's
#: backoff can silence a connection for over a minute, and a member closes a connection that stalls for that long.
_STARVED_SECONDS: Final = 10.0
_SYN: Final = 0x02


@dataclass(frozen=True, slots=True)
class Line:
    """The properties of a link between two machines. The defaults describe a perfect link."""

    #: The round-trip delay, which is split equally between the two directions.
    round_trip_ms: float = 0.0
    #: The bandwidth in each direction, or 0 for no limit.
    megabits: float = 0.0
    #: The fraction of packets that are lost, from 0 to 1.
    loss: float = 0.0
    #: The idle time in seconds after which a simulated firewall silently drops a TCP connection, or 0 for no firewall.
    forgets_after: float = 0.0


@dataclass(slots=True)
class _Path:
    """One direction of the link between two addresses."""

    line: Line
    is_cut: bool = False
    #: The time at which the most recently queued packet will have been transmitted.
    busy_until: float = 0.0
    carried_bytes: int = 0
    #: The time at which the buffer last admitted a packet of each connection, keyed by the connection's two ports.
    admitted_at: dict[bytes, float] = field(default_factory=dict)

    def admits(self, packet: bytes, now: float) -> bool:
        """Decide whether the buffer of a rate-limited link takes a packet."""
        ports = packet[(packet[0] & 15) * 4 :][:4]
        is_starved = now > self.admitted_at.setdefault(ports, now) + _STARVED_SECONDS
        if is_admitted := is_starved or self.busy_until <= now + _QUEUE_SECONDS:
            self.admitted_at[ports] = now
        return is_admitted


class _Router:
    def __init__(self, orders: socket.socket, seed: int) -> None:
        self._orders = orders
        self._rng = random.Random(seed)
        #: The TUN device for each address.
        self._devices: dict[bytes, int] = {}
        #: The paths, keyed by the concatenated source and destination addresses as they appear in the IP header.
        self._paths: dict[bytes, _Path] = {}
        #: The time at which the firewall last forwarded a packet for each connection.
        self._seen: dict[frozenset[bytes], float] = {}
        self._flying: list[tuple[float, int, bytes]] = []
        self._numbers = itertools.count()

    def run(self) -> None:
        orders = self._orders.fileno()
        while True:
            wait = max(0.0, self._flying[0][0] - time.monotonic()) if self._flying else None
            # Unlike poll, select supports timeouts shorter than a millisecond.
            for ready in select.select([orders, *set(self._devices.values())], [], [], wait)[0]:
                if ready != orders:
                    self._read(ready)
                elif not self._obey():
                    return
            self._deliver()

    def _obey(self) -> bool:
        """Execute one command and send the reply. Return False if the command socket has been closed."""
        message, devices, _, _ = socket.recv_fds(self._orders, _PACKET_BYTES_MAX, 1)
        if not message:
            return False
        order, carried = json.loads(message), 0
        for address in order.get("addresses", ()):
            self._devices[socket.inet_aton(address)] = devices[0]
        for ends in order.get("paths", ()):
            path = self._paths.setdefault(b"".join(map(socket.inet_aton, ends)), _Path(Line()))
            path.line = Line(**order["line"]) if "line" in order else path.line
            path.is_cut = order.get("is_cut", path.is_cut)
            carried += path.carried_bytes
        self._orders.send(b"%d" % carried)
        return True

    def _read(self, device: int) -> None:
        with contextlib.suppress(BlockingIOError):
            for _ in range(_BURST):
                self._accept(os.read(device, _PACKET_BYTES_MAX))

    def _accept(self, packet: bytes) -> None:
        path = self._paths.get(packet[12:20])
        if path is None or path.is_cut:
            return
        line, now = path.line, time.monotonic()
        if line.forgets_after and self._is_forgotten(packet, now, line.forgets_after):
            return
        if self._rng.random() < line.loss or (line.megabits and not path.admits(packet, now)):
            return
        sending = len(packet) * 8e-6 / line.megabits if line.megabits else 0.0
        path.busy_until = max(path.busy_until, now) + sending
        path.carried_bytes += len(packet)
        arrival = path.busy_until + line.round_trip_ms / 2_000
        heapq.heappush(self._flying, (arrival, next(self._numbers), packet))

    def _is_forgotten(self, packet: bytes, now: float, seconds: float) -> bool:
        if packet[9] != socket.IPPROTO_TCP:
            return False
        tcp = packet[(packet[0] & 15) * 4 :]
        connection = frozenset((packet[12:16] + tcp[:2], packet[16:20] + tcp[2:4]))
        if now - self._seen.get(connection, now) > seconds and not tcp[13] & _SYN:
            return True
        self._seen[connection] = now
        return False

    def _deliver(self) -> None:
        now = time.monotonic()
        while self._flying and self._flying[0][0] <= now:
            packet = heapq.heappop(self._flying)[2]
            os.write(self._devices[packet[16:20]], packet)


if __name__ == "__main__":
    _Router(socket.socket(fileno=0), int(sys.argv[1])).run()
