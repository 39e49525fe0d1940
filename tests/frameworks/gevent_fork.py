"""Forks under gevent, and fails if the parent's background greenlets do anything in the child."""

from gevent import monkey

monkey.patch_all()

# ruff: noqa: E402 - gevent must patch first
import os
import sys

from tests.waiting import PATIENCE_SECONDS, wait_until
from zetcd.client import Client, LeaseSession

losses = []
with (
    Client(sys.argv[1], timeout=PATIENCE_SECONDS) as client,
    client.cache_prefix("c/") as cache,
    client.register("me", ttl=9, on_lost=lambda: losses.append("registration")),
    LeaseSession(client, 9, on_lost=lambda: losses.append("session")),
):
    child = os.fork()
    key = f"c/{child}"
    # This lease outlasts the next renewal of the others.
    client.put(key, bytes(1_000_000), lease=client.lease_grant(5).id)
    wait_until(lambda: key in cache, "the cache follows")
    wait_until(lambda: key not in cache, "the lease expires")
    if not child:
        os._exit(len(losses))
    assert os.waitpid(child, 0)[1] == 0
