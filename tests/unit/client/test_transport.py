"""A client that nobody has closed."""

from __future__ import annotations

import subprocess
import sys

import pytest

# In a process of its own: the fault is a collector that never returns.
PROGRAM = """
import asyncio, gc, socket, sys, warnings
from zetcd.client import AsyncClient, Client
from zetcd.errors import ZetcdError

async def ask(endpoint):
    client = AsyncClient(endpoint)
    try:
        await client.get(b"k", timeout=0.3)
    except ZetcdError:
        return client

with socket.create_server(("127.0.0.1", 0)) as server:
    endpoint = f"{sys.argv[2]}://127.0.0.1:{server.getsockname()[1]}"
    if sys.argv[1] == "AsyncClient":
        client = asyncio.run(ask(endpoint))
    else:
        client = Client(endpoint)
        try:
            client.get(b"k", timeout=0.3)
        except ZetcdError:
            pass
    connection, _ = server.accept()
    client.cycle = client
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        del client
        gc.collect()
    with connection:
        while connection.recv(65536):
            pass
    for each in caught:
        print(each.category.__name__, each.message)
"""


@pytest.mark.parametrize(
    ("kind", "scheme"), [("Client", "tcp"), ("AsyncClient", "tcp"), ("Client", "http")]
)
def test_a_forgotten_client_warns_and_closes_its_connection(kind, scheme):
    command = [sys.executable, "-c", PROGRAM, kind, scheme]
    said = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout
    assert said.splitlines() == [
        f"ResourceWarning unclosed zetcd {kind}: call close(), or use it in a with statement"
    ]
