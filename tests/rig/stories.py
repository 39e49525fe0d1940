"""Events that are bursts of load. Each is implemented by the function of the same name in ``drivers/stories``."""

from __future__ import annotations

import contextlib
import json
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import psutil

from bench.peers.build import build_program
from tests.rig.events import absent
from tests.rig.faults import Fault, Stage
from tests.rig.judge import Counts, Outcome
from tests.rig.node import Node
from tests.rig.run import Scenario, run
from tests.rig.systems import System

_SAMPLE_SECONDS = 0.5


@dataclass
class Burst(Fault):
    """Runs a story beside a client that keeps writing one key, and notes its figures and its errors."""

    story: str
    size: int

    def inject(self, stage: Stage) -> None:
        with _memory_samples(stage.cluster.nodes) as samples:
            said = self._drive(stage, stage.cluster.nodes)
        puts = f"median {said['put_median'] * 1000:.1f} ms, maximum {said['put_max'] * 1000:.1f} ms"
        stage.notes.insert(0, f"{said['seconds']:.1f} s, {max(samples) >> 20} MiB; puts: {puts}")
        stage.strikes += 1

    def _drive(self, stage: Stage, nodes: list[Node]) -> dict:
        """Run the driver, perform any restarts that it requests, and count its errors."""
        command = [
            build_program("stories"),
            self.story,
            str(self.size),
            *(x.client_url for x in nodes),
        ]
        with subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as driver:
            try:
                while (line := driver.stdout.readline()) == "restart\n":
                    for node in nodes:
                        with absent(node, "stopped"):
                            pass
                        stage.cluster.wait_serving()
                    print(file=driver.stdin, flush=True)
            finally:
                driver.kill()
        assert line, f"the driver of {self.story} has failed"
        said = json.loads(line)
        errors = said["errors"]
        ended = sum(count for text, count in errors.items() if text.startswith("event"))
        stage.costs["story"] = Counts(self.size, sum(errors.values()) - ended, ended_watches=ended)
        stage.notes += [f"{count} times {text}" for text, count in sorted(errors.items())[:10]]
        return said


@dataclass
class LargeValue(Burst):
    """A value of 1 MB goes to many clients of one follower, which all read as fast as they can."""

    story: str = "watchers-of-a-large-value"
    size: int = 200

    def inject(self, stage: Stage) -> None:
        errors = self._drive(stage, stage.cluster.nodes[1:2])["errors"]
        stage.strikes += not any(text.startswith(("open", "create", "put")) for text in errors)


@contextlib.contextmanager
def _memory_samples(nodes: list[Node]) -> Iterator[list[int]]:
    """Keep measuring each member's memory, counting the pages that its processes share only once."""
    samples, is_over = [0], threading.Event()

    def sample() -> None:
        while not is_over.wait(_SAMPLE_SECONDS):
            for process in filter(None, [node.process for node in nodes]):
                with contextlib.suppress(psutil.Error):
                    samples.append(sum(each.memory_full_info().pss for each in process.tree()))

    threading.Thread(target=sample).start()
    try:
        yield samples
    finally:
        is_over.set()


class Story(NamedTuple):
    name: str
    #: The story's size in CI and in `make suite NAME=test-load`, in units that the driver defines. CI skips the story
    #: if its short size is 0.
    short: int
    full: int
    members: int = 1

    def tell(self, size: int, system: System, logs: Path) -> Outcome:
        return run(Scenario(Burst(self.name, size), members=self.members), system, logs)


def errors_in(outcome: Outcome) -> int:
    return outcome.total("failed_calls") + outcome.total("ended_watches")


STORIES = (
    Story("connections", short=300, full=5_000),
    Story("small-puts", short=0, full=60_000),
    Story("large-puts", short=100, full=200),
    Story("expiring-leases", short=500, full=50_000),
    Story("rolling-restart", short=8, full=100, members=3),
    Story("watches-of-one-client", short=200, full=100_000),
    Story("watches-of-many-clients", short=600, full=100_000),
    Story("watches-in-one-stream", short=10_100, full=100_000),
    Story("watches-in-many-streams", short=2_000, full=100_000),
    Story("watchers-of-a-large-value", short=20, full=1_000),
    Story("overtaken-lists", short=600, full=10_000),
)
