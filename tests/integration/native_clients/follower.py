"""Caches a prefix for ``test_caches.py``, which describes the output."""

import json
import logging
import sys
import threading

from zetcd.client import Client

OUTPUT = threading.Lock()


def in_hex(values):
    return {key.hex(): None if value is None else value.hex() for key, value in values.items()}


def say(**line):
    with OUTPUT:
        sys.stdout.write(json.dumps(line) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    logging.basicConfig()
    with (
        Client(sys.argv[1]) as client,
        client.cache_prefix(
            sys.argv[2], on_change=lambda changes: say(changes=in_hex(changes)), timeout=60
        ) as cache,
    ):
        for _ in sys.stdin:
            say(values=in_hex(cache), revision=cache.revision, current=cache.is_connected)
