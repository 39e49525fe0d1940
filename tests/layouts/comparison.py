"""Runs a layout on several systems at the same time, so that they share the machine's noise."""

from __future__ import annotations

import compileall
import signal
import subprocess
import sys
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path

import msgspec

from bench.peers.build import ROOT, build_program
from tests.compatibility.released import environment_of
from tests.layouts.layout import Layout
from tests.layouts.verdict import ETCD, RELEASE, RUNS_MAX, Outcome, Run, is_undecided

_ISOLATED = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")


def prepare(systems: Sequence[str]) -> None:
    """Build the programs that the runs share."""
    build_program("layouts")
    build_program("bystander")
    if ETCD in systems:
        build_program("etcd")
    if RELEASE in systems:
        compileall.compile_dir(environment_of(RELEASE)["PYTHONPATH"], quiet=1)


def compare(
    layout: Layout, systems: Sequence[str], logs: Path, runs_max: int = RUNS_MAX
) -> list[Run]:
    """Run the layout, and repeat it on the first system and on those from which that one may differ."""
    runs: list[Run] = []
    undecided = systems
    while undecided and len(runs) < runs_max:
        chosen = list(dict.fromkeys((systems[0], *undecided)))
        runs.append(_side_by_side(layout, chosen, logs / f"run-{len(runs) + 1}"))
        undecided = [each for each in systems if is_undecided(runs, each)]
    return runs


def _side_by_side(layout: Layout, systems: list[str], logs: Path) -> Run:
    with ExitStack() as stack:
        processes = [_start(layout, each, logs / each, stack) for each in systems]
        for process in processes:
            process.stdout.readline()
        for process in processes:
            with suppress(BrokenPipeError):
                process.stdin.write(b"\n")
        outputs = [process.communicate()[0] or b"{}" for process in processes]
    if any(process.returncode == -signal.SIGINT for process in processes):
        raise KeyboardInterrupt
    outcomes = [msgspec.json.decode(each, type=Outcome) for each in outputs]
    return dict(zip(systems, outcomes, strict=True))


def _start(layout: Layout, system: str, logs: Path, stack: ExitStack) -> subprocess.Popen[bytes]:
    logs.mkdir(parents=True)
    order = msgspec.json.encode(
        (system, layout, environment_of(system) if system == RELEASE else {})
    )
    command = [*_ISOLATED, sys.executable, "-m", "tests.layouts.run", order, logs]
    with (logs / "run.log").open("wb") as log:
        process = subprocess.Popen(
            command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, bufsize=0
        )
    stack.enter_context(process)
    stack.callback(process.terminate)
    return process
