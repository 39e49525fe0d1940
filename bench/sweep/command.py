"""Command-line arguments for ``python -m bench sweep``."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from bench import builds
from bench.results import Session
from bench.session import ETCD, ZETCD, Options
from bench.sweep.cases import DEFAULT, GROUPS, OVERVIEW, PUBLISHED, cases_by_system
from bench.sweep.rig import ON_DISK, STORES_DIR, Setup, filled
from bench.sweep.run import SweepPlan, run_sweep
from bench.systems.device import FILE_SYSTEMS

_RATE = 500.0
#: This load leaves a third of two small cores idle, even on a day when they are slow.
_LIGHT_RATE = 70.0


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the sweep-specific arguments to the parser."""
    add = parser.add_argument
    add(
        "cases",
        nargs="*",
        metavar="CASE[@SYSTEM]",
        help="healthy, WHO:FAULT[+VARIANT][:SECONDS] such as all:500iops, single:100ms+neighbour or two:stall:30, "
        f"or a group: {', '.join(GROUPS)}; default: {' '.join(DEFAULT)}",
    )
    add("--stall-seconds", type=float, default=60.0, help="how long a stall, freeze or kill lasts")
    add("--keys", type=int, default=150_000, help="values like pods in the store")
    rates = f"default: {_RATE:g}, or {_LIGHT_RATE:g} for {OVERVIEW} or {PUBLISHED}"
    add("--rate", type=float, help=f"independent calls a second; {rates}")
    add("--clients", type=int, default=100, help="closed loops that measure the throughput")
    add("--file-system", choices=FILE_SYSTEMS, default=FILE_SYSTEMS[0])
    builds.add_argument(parser)
    add("--stores", type=Path, default=STORES_DIR, help="where filled stores are kept")
    add("--fill-only", action="store_true", help="fill the stores for a later run")
    parser.set_defaults(systems=f"{ETCD},{ZETCD}")


def is_light(arguments: argparse.Namespace) -> bool:
    """Return whether the arguments select only a group that runs at the light load."""
    return arguments.cases in ([OVERVIEW], [PUBLISHED])


def work_of(arguments: argparse.Namespace) -> Callable[[Session, Options], None]:
    """Validate the arguments and return a function that runs the requested sweep.

    Raises:
        ValueError: an argument is invalid.
    """
    if arguments.rate is None:
        arguments.rate = _LIGHT_RATE if is_light(arguments) else _RATE
    for name in ("seconds", "stall_seconds", "keys", "rate", "clients"):
        if not (value := getattr(arguments, name)) > 0:
            raise ValueError(f"--{name.replace('_', '-')} is {value}; it must be above 0")
    others = builds.parse(arguments.build)
    durations = (arguments.seconds, arguments.stall_seconds)
    cases = cases_by_system(arguments.cases or DEFAULT, arguments.systems.split(","), *durations)
    known = (ETCD, ZETCD, ON_DISK, *others)
    if unknown := [each for each in cases if each not in known]:
        raise ValueError(f"no such system: {unknown[0]!r}; choose from {', '.join(known)}")
    setup = Setup(arguments.keys, arguments.file_system, others, arguments.stores)

    def work(session: Session, options: Options) -> None:
        # Strip the local build paths, because reports are published.
        for each in arguments.build:
            session.command = session.command.replace(each, f"{each.partition('=')[0]}=DIRECTORY")
        if arguments.fill_only:
            for system, own in cases.items():
                for case in own:
                    filled(system, replace(setup, members=case.members), options)
        else:
            plan = SweepPlan(cases, setup, arguments.rate, arguments.clients, is_light(arguments))
            run_sweep(session, plan, options)

    return work
