"""Finds the protocol of endpoints that were typed without a scheme."""

from __future__ import annotations

import threading
import time
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import Final

from zetcd.client.options import DEFAULT_PORT, parse_endpoints
from zetcd.client.ports import PortService, address_of, service_at

#: The pause before an address that did not answer is probed again.
_RETRY_SECONDS: Final = 0.1
#: How long silent addresses can delay a command after another address has answered.
_GRACE_SECONDS: Final = 0.25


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
    """Probe all addresses at once, repeating until one answers or the deadline passes, and return the answers."""
    grace = min(_GRACE_SECONDS, (deadline - time.monotonic()) / 2)
    answers: SimpleQueue[tuple[tuple[str, int], PortService]] = SimpleQueue()
    is_done = threading.Event()

    def probe(address: tuple[str, int]) -> None:
        while True:
            service = service_at(*address, patience=max(0, deadline - time.monotonic()))
            answers.put((address, service))
            if service is not PortService.UNKNOWN or is_done.wait(_RETRY_SECONDS):
                return

    unreported = set(addresses)
    for each in unreported:
        # A name lookup cannot be interrupted, so its thread must not delay the exit.
        threading.Thread(target=probe, args=(each,), daemon=True).start()
    found: list[PortService] = []
    with suppress(Empty):
        while (unreported or not found) and PortService.NATIVE not in found:
            address, service = answers.get(timeout=max(0, deadline - time.monotonic()))
            unreported.discard(address)
            if service is not PortService.UNKNOWN:
                found.append(service)
                deadline = min(deadline, time.monotonic() + grace)
    is_done.set()
    return found
