"""Runs a scenario on several systems at the same time, so that they share the machine's noise."""

from __future__ import annotations

import contextlib
import multiprocessing
import signal
import sys
import threading
import traceback
from collections.abc import Sequence
from multiprocessing.synchronize import Barrier
from pathlib import Path

import msgspec

from bench.peers.build import build_program
from bench.systems.network import Machine, network_missing
from tests import crashes
from tests.rig.judge import RUNS_MAX, Judge, Outcome, Run
from tests.rig.run import Scenario, Void, run
from tests.rig.systems import System

#: This timeout only frees the other systems from one that hangs.
_MEETING_SECONDS = 600
#: The exit codes of a run that was interrupted, before or after it had set its handlers.
_INTERRUPTED = (-signal.SIGTERM, -signal.SIGINT, signal.SIGINT)


def compare(
    scenario: Scenario,
    systems: Sequence[System],
    judge: Judge,
    logs: Path,
    runs_max: int = RUNS_MAX,
) -> list[Run]:
    """Run the scenario, and repeat it on the first system and on those from which that one may differ."""
    if reason := network_missing() or scenario.missing():
        return [{each.name: Outcome(error=reason) for each in systems}]
    build_program("clients")
    runs: list[Run] = []
    undecided = systems
    while undecided and len(runs) < runs_max:
        chosen = list({each.name: each for each in (systems[0], *undecided)}.values())
        runs.append(_side_by_side(scenario, chosen, logs / f"run-{len(runs) + 1}"))
        undecided = [each for each in systems if judge.is_undecided(runs, each.name)]
    return runs


def _side_by_side(scenario: Scenario, systems: list[System], logs: Path) -> Run:
    context = multiprocessing.get_context("spawn")
    barrier = context.Barrier(len(systems), timeout=_MEETING_SECONDS)
    processes = [
        context.Process(target=_run_apart, args=(scenario, each, logs / each.name, barrier))
        for each in systems
    ]
    with contextlib.ExitStack() as stack:
        for process in processes:
            process.start()
            stack.callback(process.join)
            stack.callback(process.terminate)
        for process in processes:
            process.join()
    if any(process.exitcode in _INTERRUPTED for process in processes):
        raise KeyboardInterrupt
    return {each.name: _read(logs / each.name / "outcome.json") for each in systems}


def _read(file: Path) -> Outcome:
    if not file.exists():
        return Outcome(error="its process ended")
    return msgspec.json.decode(file.read_bytes(), type=Outcome)


def _run_apart(scenario: Scenario, system: System, logs: Path, barrier: Barrier) -> None:
    """Run in a network namespace, so that neither ports nor resets can reach another system."""

    def meet() -> None:
        with contextlib.suppress(threading.BrokenBarrierError):
            barrier.wait()

    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, _leave)
    logs.mkdir(parents=True)
    sys.stderr = (logs / "run.log").open("a", buffering=1)
    with crashes.collected(), Machine(1).entered():
        try:
            outcome = run(scenario, system, logs, meet)
        except Exception as error:  # noqa: BLE001 - the outcome reports it
            barrier.abort()
            traceback.print_exc()
            outcome = Outcome(error=f"{type(error).__name__}: {error}".splitlines()[0])
            outcome.is_void = isinstance(error, Void)
        outcome.crashes = crashes.take_unexpected()
    (logs / "outcome.json").write_bytes(msgspec.json.encode(outcome))


def _leave(*_: object) -> None:
    """Unwind the run, and let no second signal interrupt the removal of its members and devices."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: None)
    sys.exit(signal.SIGINT.value)
