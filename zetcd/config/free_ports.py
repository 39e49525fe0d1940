"""Port 0: a free port of this machine stands there instead, wherever the member names it."""

from __future__ import annotations

import dataclasses
import re
import socket
from typing import Final

from zetcd.config.tree import Config

#: URLs to listen on, and those that tell others about them.
_LISTS: Final = (
    ("listen_peer_urls", "initial_advertise_peer_urls"),
    ("listen_client_urls", "advertise_client_urls"),
    ("listen_native_client_urls", "advertise_native_client_urls"),
    ("listen_client_http_urls", ""),
    ("listen_metrics_urls", ""),
)
_PORT_0: Final = re.compile(r"(?<=:)0(?=/?(?:,|$))")


def with_free_ports(config: Config) -> Config:
    """Return ``config`` with a free port for each port 0 that it listens on.

    What is advertised with port 0, and this member's place in ``initial-cluster``, get the port of the first.
    """
    changes: dict[str, object] = {}
    for listening, advertised in _LISTS:
        urls: tuple[str, ...] = getattr(config, listening)
        ports = {url: _free_port() for url in urls if _PORT_0.search(url)}
        if not ports:
            continue
        first = next(iter(ports.values()))
        changes[listening] = tuple(_PORT_0.sub(ports.get(url, ""), url) for url in urls)
        if advertised:
            told: tuple[str, ...] = getattr(config, advertised)
            changes[advertised] = tuple(_PORT_0.sub(first, url) for url in told)
        if listening == "listen_peer_urls":
            changes["initial_cluster"] = _PORT_0.sub(first, config.initial_cluster)
    # Each value has the type of what it replaces.
    return dataclasses.replace(config, **changes) if changes else config  # type: ignore[arg-type]


def _free_port() -> str:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return str(probe.getsockname()[1])
