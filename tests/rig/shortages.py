"""Events in which clients use up the memory or the volume of a single member. Each counts its own clients' costs."""

from __future__ import annotations

import os
import select
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from bench.systems.device import device_missing
from tests.integration.slow_watchers import GrpcWatcher, read_all
from tests.rig.conditions import commit
from tests.rig.faults import Fault, Stage
from tests.rig.judge import Counts
from tests.rig.node import Node
from tests.waiting import PATIENCE_SECONDS
from zetcd.client import Client
from zetcd.errors import ZetcdError
from zetcd.messages.kv import PutRequest, TxnRequest, TxnResponse
from zetcd.runtime.lmdb.memory_directory import remove_orphans

#: How long a watcher that keeps up may have to wait for the clients of other keys.
_WAIT_SECONDS = 5
#: With this pause between its reads, the slow watcher never seems frozen, and is still reading at the end.
_SLOW_READ_SECONDS = 0.3


@dataclass
class FreezeWatchers(Fault):
    """Frozen watchers and a slow one get large values. Then a bystander must get its own value in time."""

    frozen: int = 100

    def inject(self, stage: Stage) -> None:
        node, keys = stage.cluster.nodes[0], [b"frozen/%d" % n for n in range(self.frozen)]
        with (
            Client(node.endpoint, timeout=PATIENCE_SECONDS) as client,
            ThreadPoolExecutor() as pool,
        ):
            puts = tuple(PutRequest(key, b"") for key in (b"own", b"slow", *keys))
            first = commit(client, TxnRequest(success=puts)).header.revision
            watchers = [GrpcWatcher(node.client_url, first, each.key) for each in puts]
            for each in watchers:
                self.resources.enter_context(each.socket)
            read_all(watchers, [first])
            bystander, slow = watchers[:2]
            reading = pool.submit(_read_slowly, slow, is_over := threading.Event())
            try:
                for key in [slow.key] * 6 + keys:
                    client.put(key, os.urandom(800_000))
                stage.hold(1)
                revision = client.put(bystander.key, os.urandom(200_000)).header.revision
                is_served = stage.wait(lambda: revision in _read(bystander), _WAIT_SECONDS)
            finally:
                is_over.set()
        stage.costs["bystander"] = Counts(ended_watches=int(not is_served))
        stage.costs["slow"] = Counts(ended_watches=int(reading.exception() is not None))
        stage.strikes += 1

    def heal(self, stage: Stage) -> None:
        self.resources.close()


def _read(watcher: GrpcWatcher) -> list[int]:
    """Read once if anything has arrived, and return the revisions so far."""
    if select.select([watcher.socket], [], [], 0)[0]:
        watcher.read()
    return watcher.revisions


def _read_slowly(watcher: GrpcWatcher, is_over: threading.Event) -> None:
    while not is_over.wait(_SLOW_READ_SECONDS):
        _read(watcher)


@dataclass
class FillVolume(Fault):
    """A client loads a batch of 1 MB for each MiB of the volume. Those that no longer fit are its failed calls."""

    mib: int = 400
    batches_per_second: int = 20

    def missing(self) -> str:
        return device_missing()

    def equip(self, node: Node) -> None:
        node.mount(size_bytes=self.mib << 20)
        # Under this load, the device's syncs count as slow, and a member would then write fewer checkpoints.
        node.parameters += "unsafe-no-fsync = true\n"

    def inject(self, stage: Stage) -> None:
        loaded, began = 0, time.monotonic()
        with Client(stage.cluster.endpoints, timeout=10) as client:
            try:
                for loaded in range(2 * self.mib):
                    keys = (b"loaded/%d/%d" % (loaded, number) for number in range(100))
                    puts = tuple(PutRequest(key, os.urandom(10_000)) for key in keys)
                    client.call(TxnRequest(success=puts), TxnResponse)
                    stage.hold(max(0, began + loaded / self.batches_per_second - time.monotonic()))
            except ZetcdError as error:
                stage.note(f"{loaded} MB fit: {error}")
                stage.strikes += 1
        stage.costs["loader"] = Counts(calls=self.mib, failed_calls=self.mib - loaded)

    def heal(self, stage: Stage) -> None:
        """Start again with an empty volume, because etcd does not survive a full one."""
        node = stage.cluster.nodes[0]
        node.kill()
        node.wipe()
        remove_orphans(abandoned=node.device.path)
        node.start()
