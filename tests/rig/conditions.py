"""The conditions under which a cluster can run. Each can meet any event, and any other condition."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import cached_property

from bench.guard import Refused
from bench.systems.network import PERFECT, Line, Network, network_missing
from bench.systems.slow_disk import SlowDisk, require_slow_disks
from tests.rig.cgroups import cgroup_missing
from tests.rig.cluster import Cluster
from tests.rig.faults import Fault
from tests.rig.node import Node
from tests.waiting import wait_until
from zetcd.client import Client
from zetcd.errors import ZetcdError
from zetcd.messages.kv import PutRequest, TxnRequest, TxnResponse

_WRITERS = 4
_KEYS_PER_TRANSACTION = 125
_ETCD_REQUEST_BYTES_MAX = 1536 << 10


@dataclass
class SlowSyncs(Fault):
    """Every sync of every member takes this long, once the cluster has formed."""

    ms: int = 300
    _disks: list[SlowDisk] = field(default_factory=list, repr=False)
    _is_slow: bool = field(default=False, repr=False)

    def missing(self) -> str:
        try:
            require_slow_disks()
        except Refused as error:
            return str(error)
        return ""

    def equip(self, node: Node) -> None:
        self._disks.append(node.slow_syncs())
        self._disks[-1].delay(self.ms * self._is_slow)

    def prepare(self, cluster: Cluster) -> None:
        self._is_slow = True
        for disk in self._disks:
            disk.delay(self.ms)


@dataclass
class Link(Fault):
    """Each member has a machine of its own. The calling thread moves to the clients' machine until `clean_up`."""

    peers: Line
    clients: Line = PERFECT
    #: The seed for packet loss.
    seed: int = 0

    def missing(self) -> str:
        return network_missing()

    @cached_property
    def network(self) -> Network:
        network = Network(self.peers, home_line=self.clients, seed=self.seed)
        return self.resources.enter_context(network)

    def equip(self, node: Node) -> None:
        node.place(self.network.machine())


class PeerTls(Fault):
    """The members encrypt their links, with certificates of their own making unless they already have some."""

    def equip(self, node: Node) -> None:
        if node.peer_scheme != "https":
            node.peer_scheme = "https"
            node.settings += "[peer-transport-security]\nauto-tls = true\n"


@dataclass
class MemoryLimit(Fault):
    """Each member has this much memory. With ``shared_mib``, it also has a ``/dev/shm`` of that size."""

    mib: int = 512
    shared_mib: int = 0

    def missing(self) -> str:
        return cgroup_missing()

    def equip(self, node: Node) -> None:
        node.limit_memory(self.mib << 20, self.shared_mib << 20)


@dataclass
class GrownStore(Fault):
    """The store already holds many keys."""

    keys: int = 200_000
    value_bytes: int = 200

    def prepare(self, cluster: Cluster) -> None:
        node = cluster.nodes[0]
        limit = _ETCD_REQUEST_BYTES_MAX if node.system.etcd else node.config.max_request_bytes
        fitting = limit // (2 * self.value_bytes + 100)
        step = min(fitting, _KEYS_PER_TRANSACTION)

        def request(first: int) -> TxnRequest:
            numbers = range(first, min(first + step, self.keys))
            puts = (PutRequest(b"grown/%08d" % n, os.urandom(self.value_bytes)) for n in numbers)
            return TxnRequest(success=tuple(puts))

        write_all(cluster, range(0, self.keys, step), request)


@dataclass
class StoreLocation(Fault):
    """zetcd's store is in "memory" or on "disk" when the clients start. etcd's is always on disk."""

    location: str

    def equip(self, node: Node) -> None:
        if self.location == "disk":
            node.settings += '[apply]\nstore-location = "disk"\n'

    def prepare(self, cluster: Cluster) -> None:
        for node in cluster.running:
            if not node.system.etcd:
                wait_until(
                    lambda node=node: (
                        node.actor("apply-0").facts.get("store", "disk") == self.location
                    ),
                    f"the store's location is {self.location}",
                )


@dataclass
class MemberDown(Fault):
    """The last member is stopped, and misses this much of the log."""

    missed_mib: int = 0

    def prepare(self, cluster: Cluster) -> None:
        cluster.nodes[-1].stop()
        # The value is in the branch that is not taken, so the store stays small and stays where it is.
        small, large = PutRequest(b"filler", b""), PutRequest(b"filler", os.urandom(1 << 20))
        write_all(
            cluster,
            range(self.missed_mib),
            lambda _: TxnRequest(success=(small,), failure=(large,)),
        )


def write_all(cluster: Cluster, numbers: range, request: Callable[[int], TxnRequest]) -> None:
    """Commit the transaction ``request(number)`` for each number."""
    with (
        Client(cluster.leader().endpoint, timeout=30) as client,
        ThreadPoolExecutor(_WRITERS) as pool,
    ):
        list(pool.map(lambda each: commit(client, request(each)), numbers))


def commit(client: Client, request: TxnRequest) -> TxnResponse:
    """Repeat a transaction until it succeeds."""

    def attempt() -> TxnResponse | None:
        with contextlib.suppress(ZetcdError):
            return client.call(request, TxnResponse)
        return None

    return wait_until(attempt, "a write succeeds")


_THIN = Line(megabits=50)
#: Copy a row with `copy.deepcopy` before giving it to a cluster.
CONDITIONS: dict[str, tuple[Fault, ...]] = {
    "healthy": (),
    "slow-syncs": (SlowSyncs(ms=300),),
    "thin-link": (Link(_THIN, clients=_THIN), MemoryLimit(mib=512)),
    "distance": (Link(Line(round_trip_ms=80)),),
    "grown-store": (GrownStore(),),
}
