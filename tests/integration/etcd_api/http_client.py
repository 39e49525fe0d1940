"""A client for etcd's JSON API."""

from __future__ import annotations

import base64
import contextlib
import http.client
import json
from collections.abc import Iterator
from typing import Any

JsonObject = dict[str, Any]


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


class HttpClient:
    """An HTTP client with a persistent connection to one member."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)

    def close(self) -> None:
        self.connection.close()

    def get(self, target: str) -> tuple[int, str, bytes]:
        self.connection.request("GET", target)
        with self.connection.getresponse() as response:
            return response.status, response.headers["Content-Type"], response.read()

    def post(self, path: str, body: object, token: str = "") -> tuple[int, JsonObject]:
        headers = {"Authorization": token} if token else {}
        self.connection.request("POST", path, json.dumps(body), headers)
        with self.connection.getresponse() as response:
            found = json.loads(response.read())
        assert isinstance(found, dict)
        return response.status, found

    def good(self, path: str, body: object) -> JsonObject:
        status, found = self.post(path, body)
        assert status == 200, found
        return found

    @contextlib.contextmanager
    def lines(self, path: str, *messages: object) -> Iterator[Iterator[JsonObject]]:
        """Open a stream and yield an iterator over its JSON lines."""
        body = "\n".join(map(json.dumps, messages))
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=30)
        connection.request("POST", path, body)
        with contextlib.closing(connection), connection.getresponse() as response:
            assert response.status == 200
            yield (json.loads(line) for line in iter(response.readline, b""))
