"""An event that impairs real devices, on the same schedule for every system, while the history is compacted."""

from __future__ import annotations

import contextlib
import os
import random
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from bench.systems.device import Device, device_missing
from tests.rig.conditions import commit
from tests.rig.faults import Fault, Stage
from tests.rig.node import Node
from tests.waiting import wait_until
from zetcd.client import Client
from zetcd.errors import ZetcdError
from zetcd.messages.kv import PutRequest, TxnRequest

_DELAYS_SECONDS = (0.1, 0.3, 1.0)
#: The neighbour shares a device that is as fast as an SD card.
_CARD = {"seconds": 0.005, "bytes_per_second": 8e6}
_LAYER_BYTES = 40 << 20
_DOWNLOAD_SECONDS = 2
_COMPACTION_SECONDS = 10


@dataclass
class DiskTrouble(Fault):
    """The devices of some members are "slow" or "stalled", or have "hiccups" or a "neighbour"."""

    kind: str
    members: list[int]
    seconds: int
    seed: int = 0
    #: Whether the last member is started first. The trouble then begins before that member can catch up.
    wakes_members: bool = False

    @property
    def _delay_seconds(self) -> float:
        return _DELAYS_SECONDS[self.seed % len(_DELAYS_SECONDS)]

    @property
    def _freezes(self) -> bool:
        """Whether hiccups freeze the file system. Unlike a short stall, that always blocks a store on disk."""
        return self.kind == "hiccups" and self.seed % 2 == 0

    @property
    def variant(self) -> str:
        return (
            f" ({self._delay_seconds:g} s)" if self.kind == "slow" else " (frozen)" * self._freezes
        )

    def missing(self) -> str:
        return device_missing()

    def equip(self, node: Node) -> None:
        if node.number in self.members:
            node.mount(patience_seconds=self.seconds + 180)

    def inject(self, stage: Stage) -> None:
        nodes = stage.cluster.nodes
        devices = [nodes[each].device for each in self.members]
        self._compact(nodes[1 - self.members[0] if len(nodes) > 1 else 0])
        # Let the first compaction finish, so that the trouble does not always begin during one.
        stage.hold(1)
        if self.wakes_members:
            nodes[-1].start()
            wait_until(lambda: _has_peer_port(nodes[-1]), "the member returns")
        end = time.monotonic() + self.seconds
        self._impair(devices)
        with ThreadPoolExecutor() as pool:
            neighbours = [
                pool.submit(_unpack, each, end) for each in devices if self.kind == "neighbour"
            ]
            try:
                if self.kind == "hiccups":
                    self._hiccups(devices, end)
                _sleep_until(end)
            finally:
                self.clean_up()
                _heal(devices)
        for each in neighbours:
            each.result()
        stage.strikes += 1

    def _compact(self, node: Node) -> None:
        """Compact past the start of the watches, and then periodically to the revision of the previous period."""
        is_over, client = threading.Event(), Client(node.endpoint, timeout=10)
        filler = TxnRequest(success=(PutRequest(b"filler", b""),))

        def repeat(revision: int) -> None:
            with client:
                while not is_over.wait(_COMPACTION_SECONDS):
                    with contextlib.suppress(ZetcdError):
                        client.compact(revision)
                    with contextlib.suppress(ZetcdError):
                        revision = client.get("quiet").header.revision

        client.compact(commit(client, filler).header.revision)
        threading.Thread(
            target=repeat, args=(commit(client, filler).header.revision,), daemon=True
        ).start()
        self.resources.callback(is_over.set)

    def _impair(self, devices: list[Device]) -> None:
        for device in devices:
            if self.kind == "slow":
                device.slow(self._delay_seconds)
            elif self.kind == "neighbour":
                device.slow(**_CARD)
            elif self._freezes:
                device.freeze()
            else:
                device.stall()

    def _hiccups(self, devices: list[Device], end: float) -> None:
        lengths, at = random.Random(self.seed), end - self.seconds
        while True:
            at += lengths.uniform(2, 6)
            _sleep_until(min(at, end))
            _heal(devices)
            at += lengths.uniform(2, 5)
            if at >= end:
                return
            _sleep_until(at)
            self._impair(devices)


def _has_peer_port(node: Node) -> bool:
    with socket.socket() as probe:
        return not probe.connect_ex((node.host, node.peer_port))


def _unpack(device: Device, end: float) -> None:
    while time.monotonic() < end:
        with (device.path / f"layer-{time.monotonic_ns()}").open("wb") as layer:
            layer.write(bytes(_LAYER_BYTES))
            os.fsync(layer)
        _sleep_until(min(end, time.monotonic() + _DOWNLOAD_SECONDS))


def _heal(devices: list[Device]) -> None:
    for device in devices:
        device.heal()


def _sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.monotonic()))
