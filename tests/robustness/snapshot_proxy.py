"""Provides a TCP proxy per member that injects faults into snapshot transfers.

Peers fetch a member's snapshots from its advertised host and its snapshot port. To route these transfers through the
proxy, the member advertises a different loopback address from the one that it listens on.
"""

from __future__ import annotations

import asyncio
import random
from typing import Final

from tests.robustness.loop_thread import LoopThread

#: The address that the proxies listen on. The members listen on 127.0.0.1.
PROXY_HOST: Final = "127.0.0.2"
_CHUNK_BYTES: Final = 16 * 1024
#: Faults are injected within this many bytes of the start of a stream.
_HURT_WITHIN_BYTES: Final = 96 * 1024


class SnapshotProxy:
    """A proxy for one member's snapshot port, running in a separate thread."""

    def __init__(self, port: int, rng: random.Random) -> None:
        """Start forwarding to the local ``port``, initially without faults."""
        self._port = port
        self._rng = rng
        self._flips = False
        #: The number of streams that remain to be damaged.
        self._left = 0
        #: The number of streams damaged so far.
        self.hurt = 0
        self._thread = LoopThread(f"snapshots {port}")
        self._server = self._thread.call(asyncio.start_server(self._serve, PROXY_HOST, port))

    def hurt_streams(self, count: int, *, flips: bool) -> None:
        """Truncate or flip a bit in each of the next ``count`` streams, at a random offset near the start."""

        def begin() -> None:
            self._left, self._flips = count, flips

        self._thread.do(begin)

    def heal(self) -> None:
        """Stop damaging streams."""
        self._thread.do(lambda: setattr(self, "_left", 0))

    def close(self) -> None:
        """Close every connection and stop listening."""
        self._thread.do(self._server.close)
        self._thread.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            snapshots, requests = await asyncio.open_connection("127.0.0.1", self._port)
        except OSError:
            writer.close()
            return
        tasks = [
            asyncio.ensure_future(_copy(reader, requests)),
            asyncio.ensure_future(self._pass(snapshots, writer)),
        ]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
            writer.close()
            requests.close()

    async def _pass(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Forward a stream. If a fault is pending, truncate the stream or flip a bit at a random offset."""
        hurt_at = self._rng.randrange(_HURT_WITHIN_BYTES)
        passed = 0
        while chunk := bytearray(await reader.read(_CHUNK_BYTES)):
            offset = hurt_at - passed
            passed += len(chunk)
            if self._left and 0 <= offset < len(chunk):
                self._left -= 1
                self.hurt += 1
                if not self._flips:
                    writer.write(chunk[:offset])
                    return
                chunk[offset] ^= 1 << self._rng.randrange(8)
            writer.write(chunk)
            await writer.drain()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while chunk := await reader.read(_CHUNK_BYTES):
        writer.write(chunk)
        await writer.drain()
