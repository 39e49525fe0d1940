"""Tests for closing a client's sockets and for resolving endpoint host names."""

from __future__ import annotations

import select
import subprocess
import sys
import threading

import pytest
import zmq

from tests.unit.client.scripted_server import PATIENCE_SECONDS
from tests.wording import mentions
from zetcd.client.options import ClientOptions
from zetcd.client.transport import EndpointResolver, Transport, has_name
from zetcd.common.name_lookup import NameLookups

# This runs in a separate process, because the bug being tested for hangs the garbage collector.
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
ENDPOINT = "tcp://db.test:2382"


@pytest.mark.parametrize(
    ("kind", "scheme"), [("Client", "tcp"), ("AsyncClient", "tcp"), ("Client", "http")]
)
def test_a_forgotten_client_warns_and_closes_its_connection(kind, scheme):
    command = [sys.executable, "-c", PROGRAM, kind, scheme]
    said = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout
    (warning,) = said.splitlines()
    assert mentions(warning, "ResourceWarning", kind, "close()")


def test_a_frame_can_be_read_after_its_connection_has_ended():
    with zmq.Context() as context, context.socket(zmq.ROUTER) as member:
        member.rcvtimeo = member.linger = int(PATIENCE_SECONDS * 1000)
        endpoint = f"tcp://127.0.0.1:{member.bind_to_random_port('tcp://127.0.0.1')}"
        transport = Transport(ClientOptions(endpoints=(endpoint,)), lambda: 0)
        try:
            transport.open(1, endpoint)
            transport.send([b"request"])
            routing_id, _ = member.recv_multipart()
            assert transport.receive() == []
            member.send_multipart([routing_id, b"goaway"])
            member.close()
            while not transport.disconnect_reason():
                assert zmq.select([transport.sockets[1]], [], [], PATIENCE_SECONDS)[0]
            assert transport.receive() == [b"goaway"]
        finally:
            transport.close()


# --- endpoint names -------------------------------------------------------------------------------


class NameServer:
    def __init__(self, *addresses: str) -> None:
        self.addresses = addresses
        self.answers = threading.Event()
        self.answers.set()

    def resolve(self, name: str) -> tuple[str, ...]:
        self.answers.wait(60)
        if not self.addresses:
            raise OSError(-2, f"{name}: not known")
        return self.addresses


def looked_up(names: EndpointResolver) -> str:
    assert select.select([names.lookups], [], [], PATIENCE_SECONDS)[0], "waited too long"
    return names.resolved_address()


def test_every_address_is_tried_and_the_one_that_works_stays_first() -> None:
    names = EndpointResolver(NameLookups(NameServer("10.0.0.1", "fd00::1").resolve))
    assert names.begin(ENDPOINT) == ""
    assert looked_up(names) == "tcp://10.0.0.1:2382"
    # After a failed attempt, the name is resolved again in case its address has changed.
    assert names.begin(ENDPOINT) == ""
    assert looked_up(names) == "tcp://[fd00::1]:2382"
    names.record_success()
    assert names.begin(ENDPOINT) == "tcp://[fd00::1]:2382"


def test_a_silent_name_server_delays_one_attempt_only() -> None:
    server = NameServer("10.0.0.1")
    names = EndpointResolver(NameLookups(server.resolve))
    names.begin(ENDPOINT)
    looked_up(names)
    server.answers.clear()
    assert names.begin(ENDPOINT) == ""
    assert names.resolved_address() == ""
    assert names.begin(ENDPOINT) == "tcp://10.0.0.1:2382"
    server.answers.set()


def test_a_name_that_does_not_exist_is_named() -> None:
    names = EndpointResolver(NameLookups(NameServer().resolve))
    assert names.begin(ENDPOINT) == ""
    assert looked_up(names) == ""
    assert names.error == "cannot resolve db.test: db.test: not known"


@pytest.mark.parametrize("endpoint", ["tcp://10.0.0.1:1", "tcp://[fe80::1%lo]:1", "ipc:///run/x"])
def test_addresses_and_files_are_not_looked_up(endpoint: str) -> None:
    assert not has_name(endpoint)
    assert EndpointResolver().begin(endpoint) == endpoint
