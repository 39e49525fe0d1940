"""Finds the protocol of endpoints that were typed without a scheme."""

from __future__ import annotations

import threading
import time
from contextlib import suppress
from queue import Empty, SimpleQueue

from zetcd.client.options import DEFAULT_PORT, parse_endpoints
from zetcd.client.ports import PortService, address_of, service_at


def probed_scheme(endpoints: str, timeout: float) -> str:
    """Return the scheme that the comma-separated ``endpoints`` serve, or "" if one has a scheme or none answers.

    If they differ, the native protocol is preferred, and then TLS. The default native port is not probed.
    """
    if "://" in endpoints:
        return ""
    addresses = [address_of(each) for each in parse_endpoints(endpoints)]
    if any(port == DEFAULT_PORT for _, port in addresses):
        return "tcp"
    services = _services(addresses, time.monotonic() + timeout)
    if PortService.NATIVE in services:
        return "tcp"
    if PortService.ETCD_TLS in services:
        return "https"
    return "http" if PortService.ETCD in services else ""


def _services(addresses: list[tuple[str, int]], deadline: float) -> list[PortService]:
    """Probe all addresses at once, and return the answers up to the first native port or the deadline."""
    answers: SimpleQueue[PortService] = SimpleQueue()

    def probe(host: str, port: int) -> None:
        answers.put(service_at(host, port))

    for each in addresses:
        # A name lookup cannot be interrupted, so its thread must not delay the exit.
        threading.Thread(target=probe, args=each, daemon=True).start()
    found: list[PortService] = []
    with suppress(Empty):
        while len(found) < len(addresses) and PortService.NATIVE not in found:
            found.append(answers.get(timeout=max(0, deadline - time.monotonic())))
    return found
