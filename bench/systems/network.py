"""Simulates a network of machines using network namespaces. Requires root privileges.

The links between machines support latency, bandwidth limits, packet loss, a firewall and partitions.

    with Network(Line(round_trip_ms=80)) as network:
        east, west = network.machine(), network.machine()
        subprocess.Popen([*east.prefix, "etcd", "--listen-client-urls", f"http://{east.address}:2379"])
        network.cut(east, west)

Inside the `with` block, the calling thread runs on the machine `Network.home`, as do any threads and processes that it
starts. The host's network is not modified. The namespaces are removed when their processes exit.

Libraries such as grpcio keep their threads running until the process exits, and a thread remains on the machine where
it was started. A process that also does other work, such as pytest, must therefore only use a network through
`in_own_process`.
"""

from __future__ import annotations

import contextlib
import ctypes
import dataclasses
import fcntl
import json
import multiprocessing
import os
import socket
import struct
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import cache
from typing import Final, Self

from bench.systems import router
from bench.systems.namespaces import NetworkNamespace
from bench.systems.router import Line

__all__ = ["PERFECT", "Line", "Machine", "Network", "in_own_process", "network_missing"]

PERFECT: Final = Line()
#: Each machine has an address in both of these subnets, which are reserved for testing by RFC 2544.
_SUBNETS: Final = ("198.18.0", "198.19.0")
_CLONE_NEWNET: Final = 0x4000_0000
_TUNSETIFF: Final = 0x4004_54CA
_IFF_TUN_NO_PI: Final = 0x1001
_OWN_NAMESPACE: Final = "/proc/thread-self/ns/net"
_LIBC: Final = ctypes.CDLL(None, use_errno=True)


class Machine:
    """A network namespace with its own loopback interface and two addresses.

    The file system and the process table are shared with the host.
    """

    def __init__(self, number: int) -> None:
        """Create the namespace. Use `Network.machine` to create one that is connected to a network."""
        self.addresses = tuple(f"{subnet}.{number}" for subnet in _SUBNETS)
        self.address = self.addresses[0]
        with _returning():
            _check(_LIBC.unshare(_CLONE_NEWNET))
            self._namespace = os.open(_OWN_NAMESPACE, os.O_RDONLY)
            self.device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
            fcntl.ioctl(self.device, _TUNSETIFF, struct.pack("16sH22x", b"line", _IFF_TUN_NO_PI))
        network = NetworkNamespace(f"/proc/{os.getpid()}/fd/{self._namespace}")
        network.configure("link set line txqueuelen 20000")
        network.bring_up("line", *self.addresses)
        #: A command prefix that runs the rest of the command line on this machine without changing the PID.
        self.prefix = network.prefix

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Temporarily move the calling thread to this machine.

        Any sockets, threads and processes that the thread creates remain on this machine.
        """
        with _returning():
            _check(_LIBC.setns(self._namespace, _CLONE_NEWNET))
            yield

    def close(self) -> None:
        """Release the namespace and its device."""
        os.close(self.device)
        os.close(self._namespace)


class Network:
    """A set of simulated machines with a link between each pair."""

    def __init__(self, line: Line = PERFECT, *, home_line: Line = PERFECT, seed: int = 0) -> None:
        """Set up a network whose machines use ``line`` to reach each other and ``home_line`` to reach `home`.

        ``seed`` is the random seed for packet loss.
        """
        self._line, self._home_line, self._seed = line, home_line, seed
        self._machines: list[Machine] = []
        self._lock = threading.Lock()
        self._stack = contextlib.ExitStack()

    def __enter__(self) -> Self:
        """Start the router and move the calling thread to `home`."""
        try:
            self._orders, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
            with theirs:
                command = [sys.executable, "-IS", router.__file__, str(self._seed)]
                process = subprocess.Popen(command, stdin=theirs.fileno(), process_group=0)
            self._stack.enter_context(process)
            self._stack.enter_context(self._orders)
            #: The machine that the caller runs on.
            self.home = self.machine()
            self._stack.enter_context(self.home.entered())
        except BaseException:
            self._stack.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        """Move the calling thread back to its original namespace and stop the router."""
        self._stack.close()

    def machine(self) -> Machine:
        """Add a machine."""
        machine = Machine(len(self._machines) + 1)
        self._stack.callback(machine.close)
        self._order(devices=[machine.device], addresses=machine.addresses)
        for other in self._machines:
            self.set_line(machine, other, self._home_line if other is self.home else self._line)
        self._machines.append(machine)
        return machine

    def set_line(self, one: Machine, other: Machine, line: Line) -> None:
        """Set the link properties between two machines, in both directions."""
        self._order(paths=_paths(one, other) + _paths(other, one), line=dataclasses.asdict(line))

    def cut(self, one: Machine, other: Machine, *, is_one_way: bool = False) -> None:
        """Silently drop all packets between two machines, or only those from ``one`` to ``other``."""
        back = [] if is_one_way else _paths(other, one)
        self._order(paths=_paths(one, other) + back, is_cut=True)

    def isolate(self, machine: Machine) -> None:
        """Disconnect a machine from all others, including `home`.

        If its processes die while it is isolated, their peers do not receive a TCP reset.
        """
        for other in self._machines:
            self.cut(machine, other)

    def cut_subnet(self, number: int) -> None:
        """Drop all packets on the first (0) or second (1) subnet, except those sent to or from `home`."""
        away = self._machines[1:]
        self._order(paths=[_paths(a, b)[number] for a in away for b in away], is_cut=True)

    def rejoin(self, machine: Machine) -> None:
        """Restore connectivity between one machine and all others."""
        for other in self._machines:
            self._order(paths=_paths(machine, other) + _paths(other, machine), is_cut=False)

    def heal(self) -> None:
        """Remove all partitions without changing the link properties."""
        for machine in self._machines:
            self.rejoin(machine)

    def carried_bytes(self, sender: Machine, receiver: Machine) -> int:
        """Return the number of bytes carried from `sender` to `receiver`, including headers."""
        return self._order(paths=_paths(sender, receiver))

    def _order(self, devices: Sequence[int] = (), **order: object) -> int:
        with self._lock:
            socket.send_fds(self._orders, [json.dumps(order).encode()], devices)
            return int(self._orders.recv(64))


def in_own_process[**Arguments, Result](
    function: Callable[Arguments, Result], *args: Arguments.args, **kwargs: Arguments.kwargs
) -> Result:
    """Call a module-level function in a new interpreter, and return its result or raise its exception."""
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        return pool.submit(function, *args, **kwargs).result()


@cache
def network_missing() -> str:
    """Return the reason why a `Network` cannot be created on this host, or "" if it can."""
    try:
        Machine(1).close()
    except (OSError, subprocess.CalledProcessError) as error:
        return f"machines in namespaces need root, /dev/net/tun and iproute2: {error}"
    return ""


def _paths(sender: Machine, receiver: Machine) -> list[tuple[str, str]]:
    return list(zip(sender.addresses, receiver.addresses, strict=True))


@contextlib.contextmanager
def _returning() -> Iterator[None]:
    """Restore the calling thread's network namespace when the context exits."""
    before = os.open(_OWN_NAMESPACE, os.O_RDONLY)
    try:
        yield
    finally:
        result = _LIBC.setns(before, _CLONE_NEWNET)
        os.close(before)
        _check(result)


def _check(result: int) -> None:
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
