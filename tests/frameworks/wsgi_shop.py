"""A WSGI application whose requests share one `Lock`, and whose background threads may start before the fork."""

import contextlib
import os
import threading
import time

from tests.frameworks import counter
from zetcd.client import Client, LeaseSession, Lock

client = Client(os.environ["ENDPOINTS"])
settings = client.cache_prefix("settings/")
_locks, _guard = {}, threading.Lock()


def worker_lock():
    with _guard:
        if os.getpid() not in _locks:
            _locks[os.getpid()] = Lock(LeaseSession(client, counter.TTL), "lock")
        return _locks[os.getpid()]


def application(environ, start_response, time_limit=contextlib.nullcontext):
    start_response("200 OK", [])
    lock = worker_lock()
    with time_limit(float(environ["QUERY_STRING"])), lock:
        with lock:
            count = counter.read()
        if environ["PATH_INFO"] == "/stream":
            yield b"selling"
        time.sleep(0.02)
        counter.write(count + 1)
        yield settings["settings/answer"]
