"""Runs one load scenario against either etcd or zetcd."""

from __future__ import annotations

import json
import subprocess
import threading
from pathlib import Path
from typing import NamedTuple

from bench.peers.build import build_program
from tests.differential.load.members import Members, started
from tests.differential.load.stories import Story

_SAMPLE_SECONDS = 0.5


class Outcome(NamedTuple):
    #: The number of occurrences of each error, including errors seen by the background client.
    errors: dict[str, int]
    seconds: float
    #: The median and maximum latency of the background client's puts, in seconds.
    put_median: float
    put_max: float
    #: The peak memory usage of any member.
    memory_bytes: int


def run(story: Story, size: int, store: str, directory: Path) -> Outcome:
    """Start a ``store`` cluster in ``directory`` and run the scenario against it."""
    with started(store, directory, story.members) as members:
        samples = [members.memory_bytes()]
        is_over = threading.Event()

        def sample() -> None:
            while not is_over.wait(_SAMPLE_SECONDS):
                samples.append(members.memory_bytes())

        sampler = threading.Thread(target=sample)
        sampler.start()
        try:
            said = _drive(story, size, members)
        finally:
            is_over.set()
            sampler.join()
        return Outcome(**json.loads(said), memory_bytes=max(samples))


def _drive(story: Story, size: int, members: Members) -> str:
    """Run the driver, perform any restarts that it requests, and return its last line of output."""
    command = [build_program("stories"), story.name, str(size), *members.urls]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as driver:
        try:
            while (line := driver.stdout.readline()) == "restart\n":
                members.restart_in_turn()
                print(file=driver.stdin, flush=True)
        finally:
            driver.kill()
    assert line, f"the driver of {story.name} has failed"
    return line
