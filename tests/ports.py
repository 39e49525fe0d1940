"""Gives each pytest worker a range of ports of its own, so that clusters can run side by side."""

from __future__ import annotations

import itertools
import os
import socket

#: Below the range from which the kernel chooses the ports of outgoing connections.
ALL_PORTS = range(10_000, 32_000)


def ports_of(worker: int, workers: int) -> range:
    """Return one worker's share of `ALL_PORTS`."""
    share = len(ALL_PORTS) // workers
    return ALL_PORTS[worker * share : (worker + 1) * share]


_WORKERS = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
_WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
#: The replacement of a crashed worker has a number beyond the count.
_OWN = ports_of(_WORKER % _WORKERS, _WORKERS)
#: Separate runs on one machine start at different ports.
_NEXT = itertools.islice(itertools.cycle(_OWN), os.getpid() * 97 % len(_OWN), None)


def is_free(port: int) -> bool:
    """Return whether a listener could have ``port`` now."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def free_ports(count: int) -> list[int]:
    """Return ports that nobody listens on; one comes again only after the worker's whole range."""
    return list(itertools.islice(filter(is_free, _NEXT), count))


def free_port() -> int:
    """Return one such port."""
    return free_ports(1)[0]


def free_base_port(count: int) -> int:
    """Return the first of ``count`` consecutive free ports."""
    while True:
        ports = free_ports(count)
        if ports == list(range(ports[0], ports[0] + count)):
            return ports[0]
