"""Builds the tables and the text summary for the slow-disk sweep."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence

from bench.report.tables import NOTHING, Table, number
from bench.results import Session, SweepPoint
from bench.sweep.calls import DEADLINE_SECONDS, GRACE_SECONDS
from bench.sweep.cases import HEALTHY, KILL, SATURATED, SATURATION_FACTOR, SINGLE, Case

DISKS = {
    "leader": "the leader's disk",
    "follower": "one follower's disk",
    "two": "two disks",
    "all": "all disks",
    SINGLE: "a one-member cluster's disk",
}
VARIANTS = {
    "": "",
    "neighbour": ", with a busy neighbour",
    "flush": ", with slow flushes",
    "restart": ", with a restart",
    "idle": ", idle",
    SATURATED: f", with {SATURATION_FACTOR} times the load",
}
_UNITS = {"ms": "ms", "iops": "IOPS", "MBps": "MB/s"}
_Columns = Mapping[str, Callable[[SweepPoint], object]]


def latency_cell(name: str) -> Callable[[SweepPoint], str]:
    """Return a function that formats the named latency percentile of a data point."""

    def cell(point: SweepPoint) -> str:
        found = point.calls.latency_ms.get(name)
        return "failed" if found == 1000 * DEADLINE_SECONDS else number(found)

    return cell


def idle_cell(point: SweepPoint) -> str:
    """Format the share of the CPU that was idle."""
    return NOTHING if point.idle_share is None else f"{point.idle_share:.0%}"


def _restart(part: int) -> Callable[[SweepPoint], str]:
    return lambda point: number(point.restart_seconds[part]) if point.restart_seconds else NOTHING


_SPEED: _Columns = {
    **{n: latency_cell(n) for n in ("put p50", "put p99", "get p50", "get p99", "member 0 p99")},
    "puts/s": lambda point: number(point.puts_per_second),
    "pause, s": lambda point: number(point.pause_seconds),
}
_FAILURES: _Columns = {
    "sent": lambda point: point.sent_calls,
    "at 0, 1, 2": lambda point: ", ".join(map(str, point.calls.failed[:-1])),
    "at all": lambda point: point.calls.failed[-1],
    f"after {GRACE_SECONDS:g} s": lambda point: point.calls.failed_late,
    "gets": lambda point: point.calls.failed_gets,
    "elections": lambda point: point.elections,
    "leases lost": lambda point: point.leases_lost,
    "lag, s": lambda point: number(point.observed.get("watch_delay_seconds")),
}
_RESOURCES: _Columns = {
    "heap": lambda point: f"{point.memory.anonymous_bytes / 1e6:,.0f}",
    "tmpfs": lambda point: f"{point.memory.tmpfs_bytes / 1e6:,.0f}",
    "mapped": lambda point: f"{point.memory.mapped_bytes / 1e6:,.0f}",
    "sum": lambda point: f"{sum(point.memory) / 1e6:,.0f}",
    "exits": lambda point: point.exits,
    "stop, s": _restart(0),
    "start, s": _restart(1),
    "idle CPU": idle_cell,
}
_DISK: _Columns = {
    "requests/s": lambda point: number(point.requests_per_second),
    "kB written/s": lambda point: number(point.written_bytes_per_second / 1000),
    "new segments": lambda point: point.new_segments,
    "new checkpoints": lambda point: point.new_checkpoints,
}
_TABLES = {
    "sweep": ("Latency of independent calls in ms, and throughput of closed loops", _SPEED),
    "failures": (
        "Failed calls of the clients that know one member, and of the client that knows all",
        _FAILURES,
    ),
    "resources": ("Memory of member 0 in MB, a restart, and the machine's CPU", _RESOURCES),
    "disk": ("Use of member 0's disk", _DISK),
}


def sweep_tables(points: Sequence[SweepPoint]) -> list[Table]:
    """Return the sweep tables, with one row per data point and the rows grouped by case."""
    ordered = _by_case(points)
    return [
        Table(name, title, ("case", "system", *columns), tuple(_row(p, columns) for p in ordered))
        for name, (title, columns) in _TABLES.items()
        if points
    ]


def limit_tables(session: Session) -> list[Table]:
    """Return the table that compares puts with the physical limit, if any case delayed every disk."""
    points, clients = session.sweep, session.sweep_setup.clients
    columns: _Columns = {
        "p50, ms": latency_cell("put p50"),
        "min, ms": lambda point: number(point.case.put_ms_min),
        "p50 added": lambda point: number(_added_delays(point, points, "put p50")),
        "p99 added": lambda point: number(_added_delays(point, points, "put p99")),
        "p50/etcd": lambda point: number(_share_of_etcd(point, points)),
        "puts/s": lambda point: number(point.puts_per_second),
        "max": lambda point: number(point.case.puts_per_second_max(clients)),
    }
    rows = tuple(_row(point, columns) for point in _by_case(points) if point.case.sync_ms)
    title = "Puts beside the physical limits, and the latency added to a healthy disk's, in delays"
    return [Table("limits", title, ("case", "system", *columns), rows)] if rows else []


def _latency(points: Iterable[SweepPoint], name: str) -> float | None:
    """Return a percentile of the first point, or None if there is no point or the call failed."""
    found = next((point.calls.latency_ms[name] for point in points), None)
    return None if found == 1000 * DEADLINE_SECONDS else found


def _added_delays(point: SweepPoint, points: Sequence[SweepPoint], name: str) -> float | None:
    wanted = (point.system, point.case.members, HEALTHY, "")
    alike = (
        p for p in points if (p.system, p.case.members, p.case.fault, p.case.variant) == wanted
    )
    slow, healthy = _latency([point], name), _latency(alike, name)
    return (slow - healthy) / point.case.amount if slow and healthy else None


def _share_of_etcd(point: SweepPoint, points: Sequence[SweepPoint]) -> float | None:
    ours = _latency([point], "put p50")
    theirs = _latency((p for p in points if (p.system, p.case) == ("etcd", point.case)), "put p50")
    return ours / theirs if ours and theirs else None


def _by_case(points: Sequence[SweepPoint]) -> list[SweepPoint]:
    cases = [str(point.case) for point in points]
    return sorted(points, key=lambda point: cases.index(str(point.case)))


def _row(point: SweepPoint, columns: _Columns) -> tuple[str, ...]:
    return (str(point.case), point.system, *(str(cell(point)) for cell in columns.values()))


def case_in_words(case: Case) -> str:
    """Return the name used for a case in the manual."""
    if case.fault == HEALTHY:
        return ("a healthy one-member cluster" if case.who else "healthy") + VARIANTS[case.variant]
    if case.fault == KILL:
        return f"a killed {case.who}"
    if case.is_outage:
        return f"a {case.seconds:g} s {case.fault} of {DISKS[case.who]}"
    return f"{case.amount:,} {_UNITS[case.fault]} on {DISKS[case.who]}{VARIANTS[case.variant]}"


def setup_in_words(session: Session) -> str:
    """Describe the disks and the load used in the sweep."""
    setup = session.sweep_setup
    disks = "Only the members' syncs are delayed"
    if setup.file_system:
        disks = f"Each member has {setup.file_system} on its own block device"
    has_single = any(point.case.who == SINGLE for point in session.sweep)
    members = "The clusters" if has_single else "Three members"
    return (
        f"{members} hold {setup.keys:,} pod-like values and receive {setup.rate:,.0f} calls per second, "
        f"each with a deadline of {DEADLINE_SECONDS:g} s. {disks}."
    )
