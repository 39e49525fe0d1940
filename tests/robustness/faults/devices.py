"""Makes real block devices slow down, stall, freeze, fail or lose power (row 22 of the fault table)."""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

import psutil

from bench.systems.device import Device, device_missing
from tests.compatibility.record import PREVIOUS_RELEASE
from tests.rig.damage import fill_disk
from tests.rig.node import Node, kill_processes, lose_power
from tests.rig.systems import release
from tests.robustness.faults.fault import Fault, Stage
from tests.robustness.faults.spare_segments import (
    GrowingLog,
    wait_for_reserve,
    wait_for_spare,
)

DEVICE_SEGMENTS: Final = "[wal]\nsegment-bytes = 8388608\n"
_WRITES_AFTER: Final = 5
#: How long to wait for a member to exit after its device fails. A member that has nothing to write might not notice the
#: failure.
_EXIT_SECONDS: Final = 5.0
TROUBLES: Final[dict[str, Callable[[Device], None]]] = {
    "100 ms for each request": lambda device: device.slow(0.1),
    "1 s for each request": lambda device: device.slow(1.0),
    "100 requests a second": lambda device: device.slow(0.002, requests_per_second=100),
    "200 kB a second": lambda device: device.slow(bytes_per_second=200_000),
    "a stall": Device.stall,
    "a freeze": Device.freeze,
}
#: Moments on a slow disk at which the power fails. The previous release then opens the data directory.
_SPARE_TROUBLES: Final = (
    "a spare segment",
    "a switch to the reserve",
    "a switch of segments",
    "a spare segment and a full disk",
)
_WHO: Final = ("the leader", "a follower", "two members", "all members")
_ENDINGS: Final = ("recovery", "a kill", "a kill of wal", "EIO", "power loss", "power loss of all")


class Incident(NamedTuple):
    """Describes a device problem: its type, the affected members, its duration and how it ends."""

    trouble: str
    who: str
    ending: str = "recovery"
    seconds: float = 4.0

    def __str__(self) -> str:
        return f"{self.trouble} at {self.who} for {self.seconds:.1f} s, then {self.ending}"


def draw_incident(seed: int) -> Incident:
    """Generate an incident from a seed. Every third seed concerns a spare segment; the rest cycle through endings."""
    rng = random.Random(seed)
    if seed % 3 == 0:
        trouble = _SPARE_TROUBLES[seed // 3 % len(_SPARE_TROUBLES)]
        seconds = rng.uniform(1, 4) if "full" in trouble else rng.uniform(0, 0.4)
        if "reserve" in trouble:
            seconds = rng.uniform(0, 3)
        return Incident(trouble, rng.choice(_WHO), "power loss", seconds)
    ending = _ENDINGS[(seed - seed // 3) % len(_ENDINGS)]
    trouble = rng.choice([*TROUBLES, "a stall", "a stall"])
    return Incident(trouble, rng.choice(_WHO), ending, rng.uniform(1, 6))


class DeviceTrouble(Fault):
    """Disturbs the devices with the data and the log output. After each incident, every member must accept writes."""

    row = 22
    extra = DEVICE_SEGMENTS
    slowdown = 2

    def __init__(
        self,
        *incidents: Incident,
        file_system: str = "ext4",
        say: Callable[[str], object] = lambda _: None,
    ) -> None:
        self.file_system = file_system
        self._incidents, self._say = incidents, say
        self.name = f"{file_system}: {incidents[0]}" if len(incidents) == 1 else file_system

    def missing(self) -> str:
        return device_missing()

    def equip(self, node: Node) -> None:
        super().equip(node)
        node.log_path = node.mount(self.file_system).path / "log"

    def _lose_power(self, stage: Stage, nodes: Sequence[Node]) -> None:
        lose_power(*((node, node.device) for node in nodes))
        stage.forgetful.update(node.name for node in nodes)

    def heal(self, stage: Stage) -> None:
        for node in stage.cluster.nodes:
            node.device.heal()
        super().heal(stage)

    def inject(self, stage: Stage) -> None:
        for incident in self._incidents:
            stage.start_bystanders()
            began = time.monotonic()
            if incident.trouble in _SPARE_TROUBLES:
                self._interrupt_spare(stage, incident)
            else:
                self._suffer(stage, incident)
            stage.strikes += 1
            self.heal(stage)
            stage.cluster.wait_serving()
            for name in stage.load.members:
                stage.wait_writes_at(name, f"after {incident}")
            self._say(f"  {incident}: took {time.monotonic() - began:.0f} s")

    def _interrupt_spare(self, stage: Stage, incident: Incident) -> None:
        nodes = _victims(stage, incident.who)
        fillers = [node.device.path / "filler" for node in nodes]
        is_sudden = "reserve" in incident.trouble
        if is_sudden:
            wait_for_reserve(stage, nodes[0])
        for node in nodes:
            node.device.slow(0.6 if is_sudden else 0.05, flush_seconds=0.01)
        with GrowingLog(stage):
            wait_for_spare(stage, nodes[:1], until_used=True)
            if "switch" not in incident.trouble:
                # The first switch has used up any reserve, so this spare segment is filled on the slow disk.
                wait_for_spare(stage, nodes[:1], until_used=False)
            if "full" in incident.trouble:
                self.expected_log = ("ENOSPC", "No space left on device", "DiskFailed")
                for filler in fillers:
                    fill_disk(filler)
            stage.hold(incident.seconds)
            self._lose_power(stage, nodes)
        for filler in fillers:
            filler.unlink(missing_ok=True)
        self._serve_with_previous_release(stage, nodes[0], incident)

    def _serve_with_previous_release(self, stage: Stage, node: Node, incident: Incident) -> None:
        stage.bystanders.leave(node.name)
        stage.load.history.has_earlier_release = True
        current, node.system = node.system, release(PREVIOUS_RELEASE)
        self.heal(stage)
        node.system = current
        stage.cluster.wait_serving()
        stage.wait_writes_at(node.name, f"after {incident}")
        for each in stage.cluster.nodes:
            # A repair from the other members would hide a log that recovery has rejected.
            is_rejected = (each.data_dir / "wal/damaged").exists()
            stage.expect(not is_rejected, f"the log of {each.name} was damaged by {incident}")
        node.kill()

    def _suffer(self, stage: Stage, incident: Incident) -> None:
        nodes = _victims(stage, incident.who)
        wals = [psutil.Process(node.actor("wal-0").pid) for node in nodes]
        for node in nodes:
            TROUBLES[incident.trouble](node.device)
        stage.hold(incident.seconds)
        if len(nodes) == 1:
            stage.wait_writes(_WRITES_AFTER, f"during {incident}")
        stage.expect(not any(node.has_ended for node in nodes), f"a member exited: {incident}")
        match incident.ending:
            case "a kill":
                self._kill(nodes, Device.heal)
            case "a kill of wal":
                for wal in wals:
                    wal.kill()
                stage.hold(0.5)
            case "EIO":
                self._fail(stage, nodes)
            case "power loss":
                self._lose_power(stage, nodes)
            case "power loss of all":
                self._lose_power(stage, stage.cluster.nodes)

    def _kill(self, nodes: Sequence[Node], release: Callable[[Device], None]) -> None:
        """Kill the members.

        A process that is blocked on device I/O cannot exit until ``release`` is called.
        """
        processes = kill_processes(nodes)
        for node in nodes:
            release(node.device)
        for node in nodes:
            node.wait_exit(processes)

    def _fail(self, stage: Stage, nodes: Sequence[Node]) -> None:
        """Make the devices fail, then remount them. In-memory stores are left untouched."""
        for node in nodes:
            node.device.fail()
        stage.wait(lambda: all(node.has_ended for node in nodes), _EXIT_SECONDS)
        self._kill(nodes, Device.cut_power)
        for node in nodes:
            node.device.remount()
            stage.forgetful.add(node.name)


def _victims(stage: Stage, who: str) -> list[Node]:
    if who in ("the leader", "a follower"):
        return [stage.victim(who.split()[1])]
    return stage.rng.sample(stage.cluster.nodes, 2 if who == "two members" else 3)
