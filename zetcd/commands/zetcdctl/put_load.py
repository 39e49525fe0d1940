"""Generates the puts of ``zetcdctl check perf`` and ``zetcd bench``."""

from __future__ import annotations

import asyncio
import os
import time
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from zetcd.client import AsyncClient, ClientOptions
from zetcd.errors import ZetcdError

#: The number of connections shared among the clients.
_CONNECTIONS: Final = 10


class Load(NamedTuple):
    """A number of clients, each of which writes one new key at a time."""

    #: The maximum number of puts per second. With `math.inf`, each client sends a put as soon as its last one ends.
    rate: float
    clients: int
    key_bytes: int = 256
    value_bytes: int = 1_024


@dataclass(slots=True)
class Tally:
    """The latencies and errors recorded during a run."""

    seconds: list[float] = field(default_factory=list)
    errors: dict[str, int] = field(default_factory=dict)

    def failed(self, error: ZetcdError) -> None:
        text = str(error)
        self.errors[text] = self.errors.get(text, 0) + 1


async def run_load(options: ClientOptions, load: Load, prefix: bytes, seconds: float) -> Tally:
    """Write keys under ``prefix`` for ``seconds``, and wait for the last responses."""
    tally = Tally()
    until = time.monotonic() + seconds
    clients = [AsyncClient(options=options) for _ in range(min(_CONNECTIONS, load.clients))]
    try:
        async with asyncio.TaskGroup() as tasks:
            for each in range(load.clients):
                client = clients[each % len(clients)]
                tasks.create_task(_put_paced(client, prefix + b"%d/" % each, load, tally, until))
    finally:
        for client in clients:
            client.close()
    return tally


async def _put_paced(
    client: AsyncClient, prefix: bytes, load: Load, tally: Tally, until: float
) -> None:
    """Write keys one at a time at regular intervals, without exceeding the target rate."""
    interval = load.clients / load.rate
    due = time.monotonic() + interval * (hash(prefix) % 1000) / 1000
    number = 0
    while max(due, now := time.monotonic()) < until:
        await asyncio.sleep(due - now)
        number += 1
        key = (prefix + b"%d" % number).ljust(load.key_bytes, b".")
        # Random bytes give no advantage to a store that compresses its values.
        value = os.urandom(load.value_bytes)
        started = time.monotonic()
        try:
            await client.put(key, value)
            tally.seconds.append(time.monotonic() - started)
        except ZetcdError as error:
            tally.failed(error)
        due += interval
