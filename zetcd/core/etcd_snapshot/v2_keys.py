"""Finds the keys of etcd's v2 API, which an import leaves behind.

etcd 3.5 and earlier keep these keys outside the store: as JSON in the newest ``member/snap/*.snap`` file, and as
requests in the log entries after it. Conditions and expiry times are not evaluated, so a key may no longer exist.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Final

from zetcd.common.varint import read_fields

#: The directory of the v2 store that has the clients' keys. The others have etcd's members and users.
_KEYS: Final = "/1"
#: Field numbers of an etcdserverpb.Request.
_METHOD = 2
_PATH = 3
_DIRECTORY = 5
_PREVIOUS_VALUE = 6
_PREVIOUS_INDEX = 7
_RECURSIVE = 12


def snapshot_paths(content: bytes) -> list[str]:
    """Return the paths of all values in a ``.snap`` file.

    Raises:
        ValueError: the file is damaged.
    """
    paths: list[str] = []
    try:
        nodes = [json.loads(_field(_field(content, 2), 1))["Root"]]
        while nodes:
            node = nodes.pop()
            if node["Children"] is None:
                paths.append(node["Path"])
            else:
                nodes.extend(node["Children"].values())
    except (KeyError, TypeError, AttributeError, RecursionError) as error:
        raise ValueError("the file does not contain a v2 store") from error
    return paths


def remaining_keys(paths: Iterable[str], requests: Iterable[dict[int, int | bytes]]) -> list[str]:
    """Return the clients' keys after ``requests`` in sorted order. A queue's directory stands for its keys."""
    written = dict.fromkeys(paths, 0)
    cleared: dict[str, int] = {}
    for position, request in enumerate(requests, 1):
        method, raw = request.get(_METHOD), request.get(_PATH)
        path = raw.decode(errors="replace") if isinstance(raw, bytes) else ""
        is_conditional = request.get(_PREVIOUS_VALUE) or request.get(_PREVIOUS_INDEX)
        if method in (b"PUT", b"POST") and not request.get(_DIRECTORY):
            written[path] = position
        elif method == b"DELETE" and not is_conditional:
            written.pop(path, None)
            if request.get(_RECURSIVE) and path != _KEYS:
                cleared[path] = position
    return sorted(
        path.removeprefix(_KEYS)
        for path, position in written.items()
        if path.startswith(f"{_KEYS}/") and not _is_cleared(path, position, cleared)
    )


def _is_cleared(path: str, position: int, cleared: dict[str, int]) -> bool:
    while path := path.rpartition("/")[0]:
        if cleared.get(path, 0) > position:
            return True
    return False


def _field(message: bytes, number: int) -> bytes:
    value = dict(read_fields(message)).get(number)
    return value if isinstance(value, bytes) else b""
