"""Closes a client while another greenlet is starting to poll it, which must not abort the process."""

import gevent.monkey

gevent.monkey.patch_all()

# ruff: noqa: E402 - gevent must patch first
import contextlib
import sys

from tests.waiting import PATIENCE_SECONDS
from zetcd.client import Client
from zetcd.errors import Canceled


def read(client):
    with contextlib.suppress(Canceled):
        client.get("k")


for switches in range(8):
    with Client(sys.argv[1], timeout=PATIENCE_SECONDS) as client:
        reader = gevent.spawn(read, client)
        for _ in range(switches):
            gevent.sleep(0)
    reader.get()
