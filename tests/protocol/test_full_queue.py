"""Tests that the Python client's receive queue is bounded and that libzmq does not abort when it fills up.

See docs/reference/protocol.md, "The receive queue of libzmq".
"""

from __future__ import annotations

import asyncio
import sys
from typing import Final

import pytest

from protocol.conformance.gateway import Gateways
from zetcd.client.transport import CONNECTION_FRAMES_MAX, LIMIT_STEP, queue_limit

#: A script that waits until stdin is closed, then receives all queued frames and prints the frame count.
_SLEEPER: Final = """
import sys
from zetcd.client import ClientOptions
from zetcd.client.transport import Transport
from zetcd.messages.client import FrameType, pack_frame
owed = int(sys.argv[2])
transport = Transport(ClientOptions(), lambda: owed)
transport.open(1, sys.argv[1])
transport.send([pack_frame(FrameType.GOAWAY, 0)])
sys.stdin.read()
read = 0
while (frames := transport.receive()) or (read < owed + 4096 and not transport.disconnect_reason()):
    read += len(frames)
transport.close()
print(read)
"""


async def _flooded(owed: int) -> int:
    gateways = Gateways()
    await gateways.start(1)
    pipe = asyncio.subprocess.PIPE
    command = (sys.executable, "-c", _SLEEPER, gateways.endpoints[0], str(owed))
    process = await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe, stderr=pipe)
    connection = await gateways.connections.get()
    await connection.frames.get()
    await connection.flood_and_reset([bytes(16)], 2_000_000)
    await gateways.stop()
    read, errors = await process.communicate(b"")
    assert (process.returncode, errors) == (0, b"")
    return int(read)


@pytest.mark.parametrize("owed", [0, 30_000])
def test_a_flood_and_a_reset_fill_the_queue_up_to_its_bound(owed: int) -> None:
    assert owed + 4096 <= asyncio.run(_flooded(owed)) <= owed + 16_384


@pytest.mark.parametrize("owed", [0, 1, 1024, 30_001])
def test_the_limit_keeps_its_distance_and_never_lets_libzmq_resume(owed: int) -> None:
    for read in (*range(50_000), 2**30 - 1, 2**30, CONNECTION_FRAMES_MAX):
        limit, end = queue_limit(read, owed), read + LIMIT_STEP
        assert end + owed + 4096 <= limit <= read + owed + 16_384
        half = (limit + 1) // 2
        assert read // half == end // half


def test_the_limit_fits_into_31_bits() -> None:
    assert queue_limit(CONNECTION_FRAMES_MAX + 2 * LIMIT_STEP, 2**40) < 2**31 - 1
