"""A WSGI application that executes the posted request with a client that was connected before the fork."""

import os
import pickle

from zetcd.client import Client
from zetcd.errors import ZetcdError

CLIENTS = {f"/{name}": Client(os.environ[name], timeout=1.5) for name in ("NATIVE", "WEB")}
for each in CLIENTS.values():
    each.get("connect", timeout=60)


def application(environ, start_response):
    client = CLIENTS[environ["PATH_INFO"]]
    try:
        result = client.call_any(pickle.loads(environ["wsgi.input"].read()))
    except ZetcdError as error:
        result = (error.number, error.code, error.text, error.retry, error.detail)
    start_response("200 OK", [])
    return [pickle.dumps((os.getpid(), result))]
