"""libzmq does not end a client whose receive queue was full when the connection was reset (docs/protocol.md, 2.3)."""

from __future__ import annotations

import asyncio
import sys
from typing import Final

from protocol.conformance.gateway import Gateways

#: Reads nothing until its input ends. Then it reads what has come, up to a full queue.
_SLEEPER: Final = """
import sys
from zetcd.client.transport import Transport
transport = Transport()
transport.open(1, sys.argv[1])
sys.stdin.read()
read = 0
while read < 2**20 and not transport.loss():
    read += len(transport.receive())
transport.close()
"""


async def _flooded() -> tuple[int | None, bytes]:
    gateways = Gateways()
    await gateways.start(1)
    pipe = asyncio.subprocess.PIPE
    command = (sys.executable, "-c", _SLEEPER, gateways.endpoints[0])
    process = await asyncio.create_subprocess_exec(*command, stdin=pipe, stderr=pipe)
    connection = await gateways.connections.get()
    await connection.flood_and_reset([bytes(16)], 2_000_000)
    await gateways.stop()
    _, errors = await process.communicate(b"")
    return process.returncode, errors


def test_the_python_client_outlives_it() -> None:
    assert asyncio.run(_flooded()) == (0, b"")
