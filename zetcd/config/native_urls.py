"""Distributes the native protocol's listen URLs among a node's gateways."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

_PORT: Final = re.compile(r":(\d+)/?$")


def urls_of(listen_urls: Sequence[str], instance: int, processes: int) -> tuple[str, ...]:
    """Return the listen URLs for gateway number ``instance`` on a node with ``processes`` gateways.

    Each gateway has its own socket and therefore needs its own address. URLs are assigned round-robin, so gateway i
    gets entries i, i + ``processes``, and so on. If there are more gateways than URLs, the extra gateways use
    consecutive ports after the last URL's port. For an ``ipc`` URL, ``-i`` is appended to the path instead.

    >>> urls_of(["tcp://127.0.0.1:2382"], 0, 2), urls_of(["tcp://127.0.0.1:2382"], 1, 2)
    (('tcp://127.0.0.1:2382',), ('tcp://127.0.0.1:2383',))
    """
    assert listen_urls, "a validated configuration must have at least one native listen URL"
    assert 0 <= instance < processes
    if instance < len(listen_urls):
        return tuple(listen_urls[instance::processes])
    last = listen_urls[-1]
    found = _PORT.search(last)
    if last.startswith("ipc://") or found is None:
        return (f"{last}-{instance}",)
    port = int(found.group(1)) + instance - len(listen_urls) + 1
    return (f"{last[: found.start()]}:{port}",)


def all_urls(listen_urls: Sequence[str], processes: int) -> tuple[str, ...]:
    """Return the listen URLs of all gateways, which the member advertises as ``native_urls``."""
    return tuple(
        url for instance in range(processes) for url in urls_of(listen_urls, instance, processes)
    )
