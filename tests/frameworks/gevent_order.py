"""Uses a client under gevent, which patches before the import, after it, or in a child that inherits the client."""

import os
import socket
import sys

import gevent
import pytest
from gevent import monkey

moment, endpoint, authority = sys.argv[1:]
if moment == "before-import":
    monkey.patch_all()

# ruff: noqa: E402 - the order is what is tested
from tests.waiting import PATIENCE_SECONDS
from zetcd.client import Client, ClientOptions, LeaseSession, Lock
from zetcd.client.web import TlsOptions
from zetcd.errors import ZetcdError


def client_of(url, timeout):
    tls = TlsOptions(ca_file=authority if url.startswith("https") else "")
    return Client(options=ClientOptions(endpoints=(url,), timeout=timeout, tls=tls))


def count():
    with LeaseSession(client, 60) as session, Lock(session, "lock"):
        client.put("count", str(int(client.get("count").kvs[0].value) + 1))


if moment == "after-import":
    monkey.patch_all()
client = client_of(endpoint, PATIENCE_SECONDS)
client.put("count", "0")
if moment == "after-fork":
    if os.fork():
        sys.exit(os.wait()[1] != 0)
    monkey.patch_all()

gevent.joinall([gevent.spawn(count) for _ in range(4)], raise_error=True)
assert client.get("count").kvs[0].value == b"4"

with socket.create_server(("127.0.0.1", 0)) as silent:
    url = f"{endpoint.rpartition(':')[0]}:{silent.getsockname()[1]}"
    with client_of(url, 0.2) as unanswered, pytest.raises(ZetcdError):
        unanswered.get("count")
