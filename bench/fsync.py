"""Measures put throughput against fsync latency. This is the README's benchmark, and needs neither root nor Go.

A point is marked as limited by CPU if the machine, one of zetcd's actors or the native driver was more than 80% busy.
Without Go, only zetcd is measured, over the native protocol, and the results cannot be published.
"""

from __future__ import annotations

from dataclasses import replace

from bench.results import Session
from bench.session import ETCD, NATIVE, ZETCD, Options, run_rounds
from bench.workloads import BY_NAME, Workload, delayed_name

PUTS = BY_NAME["put-100"]
WITHOUT_GO = "zetcd is measured alone, over its native protocol. To add etcd, run the command again with a suitable Go."


def _delayed(delay_ms: int) -> Workload:
    name = delayed_name(PUTS.name, delay_ms)
    return replace(PUTS, name=name, group=name, sync_delay_ms=delay_ms)


#: The workloads, keyed by the milliseconds that are added to each sync. Each gets new clusters.
WORKLOADS = {delay: _delayed(delay) for delay in (0, 1, 10, 30, 100, 300, 1000)}


def comparable(systems: tuple[str, ...]) -> tuple[str, ...]:
    """Select the systems that one driver can measure, preferring the driver that can also measure etcd."""
    return tuple(each for each in systems if each in (ETCD, ZETCD)) or (NATIVE,)


def run_fsync(session: Session, options: Options) -> None:
    """Measure each system at each delay."""
    options = replace(options, systems=comparable(options.systems))
    if ZETCD in session.absent:
        session.notes.append(WITHOUT_GO)
    runs = options.rounds * len(WORKLOADS) * len(options.systems)
    options.say(f"bench: measuring {runs} new clusters for at least {options.seconds:g} s each")
    run_rounds(session, list(WORKLOADS.values()), options)
    session.notes += [f"{m.workload}, {m.system}: {m.void}" for m in session.measurements if m.void]
    if any(each.disturbances for each in session.measurements):
        session.notes.append("the machine was not quiet; the report marks the affected results")
