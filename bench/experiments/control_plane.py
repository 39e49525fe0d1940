"""`python -m bench control_plane`: the slowest disk on which a Kubernetes control plane stays up.

etcd and zetcd run side by side, each as one member on its own block device, under a real kube-apiserver, controller
manager and scheduler that keep replacing pods. The delay of each disk request rises step by step. A system passes a
step if no program exits and pods are still replaced, and its run ends with the first step that it fails.
"""

from __future__ import annotations

import argparse
import shutil
import sys
import threading
import time
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.table import Table

from bench import builds, tls
from bench.guard import Refused, interruptible, only_one
from bench.report.markdown import Row, markdown
from bench.report.publishing import directory_of, save_blocks
from bench.report.tables import NOTHING
from bench.session import ETCD, ZETCD, Options, start_cluster
from bench.sweep.rig import mount
from bench.systems import ClusterFailed
from bench.systems.control_plane import PROGRAMS, ControlPlane
from bench.systems.device import FILE_SYSTEMS, Device, device_missing

_DELAYS_MS: Final = (100, 250, 500, 1000, 1500, 2000, 3000)
_PORTS_PER_SYSTEM: Final = 20
_PROGRESS_SECONDS: Final = 30.0


@dataclass
class Run:
    """One system under its control plane, and its results so far."""

    system: str
    device: Device
    plane: ControlPlane
    #: A description of the result at each delay.
    results: dict[int, str] = field(default_factory=dict)
    largest_delay: int = 0
    is_up: bool = True
    replaced_before: int = 0

    @property
    def replaced(self) -> int:
        """The number of pods replaced at the current delay."""
        return self.plane.replaced - self.replaced_before

    def fail(self, delay: int, reason: str) -> None:
        """Record the failure, and free the CPU for the other system."""
        self.results[delay], self.is_up = reason, False
        self.device.heal()
        self.plane.stop()


def _say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def _start(system: str, port: int, options: argparse.Namespace, stack: ExitStack) -> Run:
    _say(f"{system}: starting one member and a control plane")
    settings = Options(base_port=port, is_tls=options.is_tls, builds=options.build)
    cluster = start_cluster(system, settings, members=1)
    stack.callback(cluster.directory.remove)
    device = mount(cluster.members[0], options.file_system, options.seconds, stack)
    stack.enter_context(cluster)
    plane = ControlPlane(options.programs, cluster, port + _PORTS_PER_SYSTEM - 1)
    stack.callback(plane.stop)
    stack.callback(device.heal)
    plane.start()
    return Run(system, device, plane)


def _step(runs: list[Run], delay: int, seconds: float) -> None:
    """Apply one delay to all runs, and record their results."""
    for run in runs:
        run.device.slow(delay / 1000)
        run.replaced_before = run.plane.replaced
    began, reported = time.monotonic(), 0.0
    while runs and time.monotonic() - began < seconds:
        time.sleep(1)
        elapsed = time.monotonic() - began
        for run in runs:
            if process := run.plane.exited():
                last_line = process.log_tail().strip().rpartition("\n")[2]
                _say(f"{run.system}: {process.plan.name} exited at {delay:,} ms: {last_line}")
                run.fail(delay, f"{process.plan.name} exited after {elapsed:.0f} s")
        runs = [run for run in runs if run.is_up]
        if elapsed >= reported + _PROGRESS_SECONDS:
            reported += _PROGRESS_SECONDS
            counts = ", ".join(f"{run.system} {run.replaced}" for run in runs)
            _say(f"{delay:,} ms, {elapsed:.0f} of {seconds:g} s; pods replaced: {counts}")
    for run in runs:
        if run.replaced:
            run.results[delay], run.largest_delay = f"up, {run.replaced} pods replaced", delay
        else:
            run.fail(delay, "no pod was replaced")


def _table(runs: list[Run], seconds: float) -> tuple[Row, list[Row]]:
    columns = ("Delay per disk request", *(run.system for run in runs))
    rows: list[Row] = [
        (f"{delay:,} ms", *(run.results.get(delay, NOTHING) for run in runs))
        for delay in sorted({delay for run in runs for delay in run.results})
    ]
    largest = (f"{run.largest_delay:,} ms" if run.largest_delay else "none" for run in runs)
    rows.append((f"largest that passed for {seconds:g} s", *largest))
    return columns, rows


def _show(runs: list[Run], options: argparse.Namespace) -> None:
    columns, rows = _table(runs, options.seconds)
    table = Table(*columns)
    for row in rows:
        table.add_row(*row)
    Console(width=max(100, Console().width), markup=False).print(table)


def _save(runs: list[Run], options: argparse.Namespace) -> None:
    blocks = {"control-plane": markdown(*_table(runs, options.seconds))}
    program = "python -m bench control_plane"
    save_blocks(directory_of("control-plane"), program, blocks, is_tls=options.is_tls)


def arguments() -> argparse.Namespace:
    """Parse the command-line arguments."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--program", default=PROGRAMS[0], help="kube-apiserver; the other two must be beside it")
    add("--delays", type=int, nargs="+", default=_DELAYS_MS, metavar="MS")
    add("--seconds", type=int, default=180, help="how long each delay lasts")
    add("--systems", nargs="+", help="default: etcd, zetcd and every --build")
    builds.add_argument(parser)
    add("--file-system", choices=FILE_SYSTEMS, default=FILE_SYSTEMS[0])
    add("--base-port", type=int, default=24_700)
    tls.add_argument(parser)
    options = parser.parse_args()
    _choose_systems(parser, options)
    for name, value in (("delays", min(options.delays)), ("seconds", options.seconds)):
        if value <= 0:
            parser.error(f"--{name} is {value}; it must be above 0")
    options.programs = Path(shutil.which(options.program) or options.program).absolute().parent
    for name in PROGRAMS:
        if not shutil.which(options.programs / name):
            parser.error(
                f"{options.programs} has no {name}; `make suite NAME=bench-control-plane` installs it"
            )
    return options


def _choose_systems(parser: argparse.ArgumentParser, options: argparse.Namespace) -> None:
    try:
        options.build = builds.parse(options.build)
    except ValueError as error:
        parser.error(str(error))
    known = (ETCD, ZETCD, *options.build)
    options.systems = options.systems or known
    if unknown := [each for each in options.systems if each not in known]:
        parser.error(f"no such system: {unknown[0]!r}; choose from {', '.join(known)}")


def _measure(options: argparse.Namespace, stack: ExitStack) -> list[Run]:
    if missing := device_missing():
        raise Refused(missing)
    runs = [
        _start(system, options.base_port + number * _PORTS_PER_SYSTEM, options, stack)
        for number, system in enumerate(options.systems)
    ]
    # Threads start last, because `Member.start` is safe only in a process without them.
    for run in runs:
        threading.Thread(target=run.plane.churn, daemon=True).start()
    try:
        for delay in sorted(set(options.delays)):
            _step([run for run in runs if run.is_up], delay, options.seconds)
    finally:
        _show(runs, options)
    return runs


def main() -> int:
    """Run the benchmark and print a table of results, even if it is interrupted."""
    options = arguments()
    try:
        with only_one(), interruptible(), ExitStack() as stack:
            runs = _measure(options, stack)
    except (Refused, ClusterFailed) as error:
        _say(f"bench: {error}")
        return 1
    except KeyboardInterrupt:
        return 130
    if published := [run for run in runs if run.system not in options.build]:
        _save(published, options)
    return 0
