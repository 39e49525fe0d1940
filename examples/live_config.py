"""Live configuration: a web application whose settings change without a restart.

gunicorn --preload --workers 4 --threads 8 live_config:application
zetcdctl put /config/greeting 'Good morning'
curl http://127.0.0.1:8000

To try the example without Gunicorn, run `python live_config.py`. In Flask or Django, create `client` and `settings` in
the same way.
In production, set CREDENTIALS to the directory from `zetcd grant web --prefix /config/`.
"""

import json
import os
from wsgiref.simple_server import make_server

from zetcd.client import Client

# All threads share these two objects, and each forked worker reconnects automatically.
if "CREDENTIALS" in os.environ:
    client = Client.from_directory(os.environ["CREDENTIALS"])
else:
    client = Client(os.environ.get("ENDPOINTS", "tcp://127.0.0.1:2382"))
settings = client.cache_prefix("/config/")


def application(_environ, start_response):
    # These reads come from the local cache. If the cluster is down, they return the last known settings.
    answer = {
        "greeting": settings.get("/config/greeting", b"Hello").decode(errors="replace"),
        "revision": settings.revision,
        "connected": settings.is_connected,
    }
    start_response("200 OK", [("Content-Type", "application/json")])
    return [json.dumps(answer).encode() + b"\n"]


if __name__ == "__main__":
    with client, settings, make_server("127.0.0.1", 8000, application) as server:
        server.serve_forever()
