"""Builds the table of put throughput against fsync latency."""

from __future__ import annotations

from bench.fsync import PUTS, WORKLOADS
from bench.report.tables import NOTHING, Table, number
from bench.results import Measurement, Session
from bench.session import ETCD, NATIVE, ZETCD
from bench.summary import lines_of
from bench.sweep.cases import Case
from bench.systems.cluster import MEMBERS

#: Puts per second, keyed by system and then by delay.
Rates = dict[str, dict[int, float]]

LABELS = {ETCD: "etcd", ZETCD: "zetcd", NATIVE: "zetcd (native protocol)"}
#: No log can exceed one put per client and fsync.
_LIMITS = {d: Case("all", "ms", d).puts_per_second_max(PUTS.clients) for d in WORKLOADS if d}
_DELAYS = {workload.name: delay for delay, workload in WORKLOADS.items()}
#: The CPU limits a run in which the machine or a single thread is busier than this.
_BUSY_SHARE_MAX = 0.8


def rates_of(session: Session) -> Rates:
    """Return the valid results, or nothing if the session has no result of this benchmark."""
    rates: Rates = {}
    for line in lines_of(session):
        if line.workload in _DELAYS and line.rate:
            rates.setdefault(line.system, {})[_DELAYS[line.workload]] = line.rate.median
    return dict(sorted(rates.items()))


def ratios_of(session: Session) -> dict[int, str]:
    """Format zetcd's throughput as a multiple of etcd's, keyed by delay."""
    return {
        _DELAYS[line.workload]: f"{line.rate_ratio.median:.1f}\N{MULTIPLICATION SIGN}"
        for line in lines_of(session)
        if line.rate_ratio
    }


def cpu_limited(session: Session) -> set[tuple[str, int]]:
    """Return the system and the delay of each point that the CPU limited in any round."""
    return {
        (each.system, _DELAYS[each.workload])
        for each in session.measurements
        if not each.void and _busiest_share(each) > _BUSY_SHARE_MAX
    }


def _busiest_share(run: Measurement) -> float:
    usage = run.usage
    busy = 0.0 if usage.idle_share is None else 1 - usage.idle_share
    # If other programs did most of the work, a busy machine says nothing about the system.
    is_foreign = usage.foreign_cpu_seconds / usage.wall_seconds / usage.cores > busy / 2
    shares = [0.0 if is_foreign else busy]
    # An actor or the native driver can use up its one core while the other cores are idle.
    if run.system != ETCD:
        shares += [each / MEMBERS / usage.wall_seconds for each in usage.cpu_seconds.values()]
    if run.system == NATIVE:
        shares.append(run.report.cpu_seconds / run.report.seconds)
    return max(shares)


def _conditions(session: Session) -> str:
    seconds = session.measurements[0].report.seconds
    build = "" if "compiled" in session.versions.get(ZETCD, "").split() else "; uncompiled"
    disturbed = sum(bool(each.disturbances) for each in session.measurements)
    noise = (
        f"; the machine was noisy in {disturbed} of {len(session.measurements)} runs"
        if disturbed
        else ""
    )
    disk = f"; the disk's own fsync takes {own}" if (own := session.machine.get("fsync")) else ""
    return (
        f"3 members and {PUTS.clients} clients on {session.machine.get('cores', '?')} shared cores; "
        f"256-byte values; at least {seconds:.3g} s per run{disk}{build}{noise}; † limited by CPU"
    )


def fsync_table(session: Session) -> Table | None:
    """Return the table, if the session has results for it."""
    if not (rates := rates_of(session)):
        return None
    limited = cpu_limited(session)
    columns = {"Added to each fsync": {delay: f"{delay:,} ms" for delay in WORKLOADS}}
    for system, own in rates.items():
        columns[LABELS[system]] = {
            delay: ("†" if (system, delay) in limited else "") + number(rate)
            for delay, rate in own.items()
        }
    columns["limit"] = {delay: number(limit) for delay, limit in _LIMITS.items()}
    if ratios := ratios_of(session):
        columns["ratio"] = ratios
    rows = tuple(tuple(cells.get(d, NOTHING) for cells in columns.values()) for d in WORKLOADS)
    return Table("fsync", f"Puts per second ({_conditions(session)})", tuple(columns), rows)
