"""`python -m bench native_encryption`: the overhead of encrypting native client connections.

With ``--disk``, the benchmark measures the overhead of encryption at rest instead, and client connections are
unencrypted.

Two single-member clusters run side by side, one with encryption and one without. Because a shared machine's performance
varies from minute to minute, runs alternate between the clusters and are compared in pairs.
"""

from __future__ import annotations

import argparse
import base64
import itertools
import json
import os
import tempfile
from collections.abc import Callable
from pathlib import Path
from statistics import median
from typing import Any, Final, NamedTuple

import psutil
import zmq
from rich.console import Console
from rich.table import Table

from bench.load import MakeBody, run_load
from bench.systems.zetcd import ZetcdCluster, temporary_cluster
from zetcd.common.keys.curve import KeyPair, read_pair, write_keys
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest, RangeRequest

_VALUE: Final = b"v" * 256
_KEYS: Final = 1_000
_BODIES: Final[dict[str, MakeBody]] = {
    "put": lambda _, number: encode(PutRequest(b"bench/%04d" % (number % _KEYS), _VALUE)),
    "get": lambda _, number: encode(RangeRequest(b"bench/%04d" % (number % _KEYS))),
}


class Stretch(NamedTuple):
    """The results of one run."""

    rate: float
    #: CPU time per request, including encryption, for either the gateway or the whole member.
    microseconds: float


def encrypt(cluster: ZetcdCluster, directory: Path) -> Callable[[zmq.Socket[bytes]], None]:
    """Configure the member with a key, and return a function that enables encryption on a client socket."""
    secret, clients = write_keys(directory, "bench")
    member, client = read_pair(str(secret)), KeyPair.new()
    settings = {"native-key-file": str(secret), "native-client-keys-file": str(clients)}
    lines = "".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items())
    clients.write_text(f"curve-public {client.public.decode()} bench\n")
    cluster.change_configs(lambda text: lines + text)

    def prepare(socket: zmq.Socket[bytes]) -> None:
        socket.setsockopt(zmq.CURVE_SERVERKEY, member.public)
        socket.setsockopt(zmq.CURVE_PUBLICKEY, client.public)
        socket.setsockopt(zmq.CURVE_SECRETKEY, client.secret)

    return prepare


def encrypt_disk(cluster: ZetcdCluster, directory: Path) -> None:
    """Configure the member to encrypt its log and store."""
    file = directory / "disk.keys"
    file.write_bytes(base64.b64encode(os.urandom(32)))
    setting = f"encryption-key-file = {json.dumps(str(file))}\n"
    cluster.change_configs(lambda text: setting + text)


def cpu_seconds(cluster: ZetcdCluster, *, of_member: bool) -> float:
    """Return the CPU time used by the gateway, or by the whole member if `of_member` is true."""
    actors = [each for node in cluster.statuses() for each in node.actors]
    pids = [each.pid for each in actors if of_member or each.actor == "gateway-0"]
    times = [psutil.Process(pid).cpu_times() for pid in pids]
    return float(sum(each.user + each.system for each in times))


def stretch(cluster: ZetcdCluster, *, of_member: bool, **load: Any) -> Stretch:
    """Generate load, and return the throughput and the CPU time per request."""
    before = cpu_seconds(cluster, of_member=of_member)
    result = run_load(cluster.native, **load)
    used = cpu_seconds(cluster, of_member=of_member) - before
    return Stretch(result.rate, used / result.operations * 1e6)


def main() -> int:
    """Run the benchmark and print a table of results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=1.5, help="length of a stretch")
    parser.add_argument("--rounds", type=int, default=5, help="pairs of stretches")
    parser.add_argument("--clients", type=int, nargs="+", default=[100])
    parser.add_argument("--base-port", type=int, default=23_800)
    parser.add_argument("--disk", action="store_true", help="encrypt the disk, not the clients")
    options = parser.parse_args()
    table = Table("requests", "clients", "figure", "clear", "keys", "ratio [least to most]")
    table.title = "the cost of encrypted " + ("disks" if options.disk else "native clients")
    with tempfile.TemporaryDirectory(prefix="zetcd-bench-") as directory:
        clear = temporary_cluster(options.base_port, members=1)
        secure = temporary_cluster(options.base_port + 20, members=1)
        prepare = None
        if options.disk:
            encrypt_disk(secure, Path(directory))
        else:
            prepare = encrypt(secure, Path(directory))
        with clear, secure:
            for (name, make_body), clients in itertools.product(_BODIES.items(), options.clients):
                load = {
                    "clients": clients,
                    "seconds": options.seconds,
                    "warmup_seconds": 0.2,
                    "make_body": make_body,
                    "of_member": options.disk,
                }
                pairs = [
                    (stretch(clear, **load), stretch(secure, prepare=prepare, **load))
                    for _ in range(options.rounds)
                ]
                for number, figure in enumerate(("requests/s", "CPU for each, us")):
                    one, other = ([each[side][number] for each in pairs] for side in (0, 1))
                    ratios = [after / before for before, after in zip(one, other, strict=True)]
                    spread = f"{median(ratios):.2f} [{min(ratios):.2f} to {max(ratios):.2f}]"
                    figures = (f"{median(one):,.0f}", f"{median(other):,.0f}")
                    table.add_row(name, str(clients), figure, *figures, spread)
    Console(width=100).print(table)
    return 0
