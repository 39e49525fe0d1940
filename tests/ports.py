"""Gives each pytest worker its own port range, so that clusters can run in parallel."""

from __future__ import annotations

import itertools
import os
import socket

#: These ports are below the ephemeral range that the kernel uses for outgoing connections.
ALL_PORTS = range(10_000, 32_000)


def ports_of(worker: int, workers: int) -> range:
    """Return one worker's share of `ALL_PORTS`."""
    share = len(ALL_PORTS) // workers
    return ALL_PORTS[worker * share : (worker + 1) * share]


_WORKERS = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
_WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
#: Wrap around, because a worker that replaces a crashed one is numbered beyond the worker count.
_OWN = ports_of(_WORKER % _WORKERS, _WORKERS)
#: Separate runs on one machine start at different ports.
_NEXT = itertools.islice(itertools.cycle(_OWN), os.getpid() * 97 % len(_OWN), None)


def is_free(port: int) -> bool:
    """Return whether ``port`` is currently available to listen on."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def free_ports(count: int) -> list[int]:
    """Return unused ports. A port is not reused until the worker has cycled through its whole range."""
    return list(itertools.islice(filter(is_free, _NEXT), count))


def free_port() -> int:
    """Return one unused port."""
    return free_ports(1)[0]


def free_base_port(count: int) -> int:
    """Return the first of ``count`` consecutive free ports."""
    while True:
        ports = free_ports(count)
        if ports == list(range(ports[0], ports[0] + count)):
            return ports[0]
