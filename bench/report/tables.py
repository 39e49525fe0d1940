"""Formats a session's results as text tables that are shared by the terminal, CSV and HTML output."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from bench.results import Noise, Session
from bench.summary import PERCENTILES, Line, Spread, instrument_costs, lines_of

_MIB = 1024 * 1024
#: The placeholder for a cell that has no result.
NOTHING = "-"
NAMES = {"zetcd": "zetcd (gRPC)", "zetcd-native": "zetcd (ZeroMQ)", "etcd": "etcd (gRPC)"}


@dataclass(frozen=True)
class Table:
    """A table of text in which every row has one cell per column."""

    name: str
    title: str
    columns: tuple[str, ...]
    rows: tuple[tuple[str, ...], ...]


def out_of(failed: float, sent: float) -> str:
    """Format a count of failed calls together with the number of calls that were sent."""
    return f"{failed:,.0f} of {sent:,.0f}"


def number(value: float | None) -> str:
    """Format a number with about three significant digits."""
    if value is None:
        return NOTHING
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def spread(value: Spread | None) -> str:
    """Format a median, followed by its range if there was more than one round."""
    if value is None:
        return NOTHING
    if value.rounds == 1:
        return number(value.median)
    return f"{number(value.median)} [{number(value.least)} to {number(value.greatest)}]"


def ratio(value: Spread | None) -> str:
    """Format a ratio in the same way as `spread`, but with an "x" after the median."""
    if value is None:
        return NOTHING
    first, space, rest = spread(value).partition(" ")
    return f"{first}x{space}{rest}"


def tables_of(session: Session) -> list[Table]:
    """Return all of the session's tables that contain data."""
    lines = lines_of(session)
    made = [
        _main(lines, session),
        _parts(lines),
        _cpu(lines),
        _wakeups(session),
        _batches(session),
        _noise(session),
        _instrument(session),
        _scenarios(session),
    ]
    return [table for table in made if table.rows]


def _main(lines: Sequence[Line], session: Session) -> Table:
    rows = [
        (
            line.workload,
            NAMES.get(line.system, line.system),
            spread(line.rate),
            ratio(line.rate_ratio),
            *(number(line.latency_ms[name]) for name in PERCENTILES),
            ratio(line.p50_ratio),
            number(sum(line.cpu_us.values())),
            number(line.rss_bytes / _MIB),
            str(line.failed),
            ratio(line.cpu_ratio),
            ratio(line.instructions_ratio),
            "; ".join(_remarks(line)),
        )
        for line in lines
    ]
    rows += [
        (workload, NAMES.get(system, system), *(NOTHING,) * 11, reason)
        for system, reason in session.absent.items()
        for workload in dict.fromkeys(line.workload for line in lines)
    ]
    columns = (
        *("workload", "system", "per s", "to etcd", "p50 ms", "p99 ms", "p99.9 ms", "p50 to etcd"),
        *("CPU us/op", "MiB", "failed", "CPU to etcd", "instructions to etcd", "remarks"),
    )
    title = "Median of the rounds [least to greatest]; ratios formed within each round"
    return Table("workloads", title, columns, tuple(rows))


def _remarks(line: Line) -> list[str]:
    void = [f"{line.void_rounds} rounds void"] if line.void_rounds else []
    rounds = ", ".join(map(str, line.disturbed_rounds))
    disturbed = [f"disturbed in round {rounds}"] if rounds else []
    return [*void, *disturbed, *line.doubts]


def _parts(lines: Sequence[Line]) -> Table:
    rows: list[tuple[str, ...]] = [
        (line.workload, NAMES.get(line.system, line.system), name, *map(number, part.values()))
        for line in lines
        for name, part in line.parts.items()
    ]
    rows += [
        (
            line.workload,
            NAMES.get(line.system, line.system),
            name.replace("_", " "),
            spread(found),
            "",
            "",
        )
        for line in lines
        for name, found in line.figures.items()
        if name != "goroutines"
    ]
    columns = ("workload", "system", "part", "p50 ms (or figure)", "p99 ms", "p99.9 ms")
    return Table("parts", "Parts of workloads", columns, tuple(rows))


def _cpu(lines: Sequence[Line]) -> Table:
    actors = list(dict.fromkeys(actor for line in lines for actor in line.cpu_us))
    rows = tuple(
        (
            line.workload,
            NAMES.get(line.system, line.system),
            number(sum(line.cpu_us.values())),
            *(number(line.cpu_us[actor]) if actor in line.cpu_us else NOTHING for actor in actors),
        )
        for line in lines
    )
    columns = ("workload", "system", "all", *actors)
    return Table(
        "cpu", "CPU microseconds per operation, by actor, all members together", columns, rows
    )


def _wakeups(session: Session) -> Table:
    first = [each for each in session.measurements if not each.void and each.round == 0]
    actors = list(dict.fromkeys(actor for each in first for actor in each.usage.wakeups))
    rows = tuple(
        (
            each.workload,
            NAMES.get(each.system, each.system),
            *(
                f"{each.usage.wakeups[actor] / max(1, each.report.operations):.2f}"
                if actor in each.usage.wakeups
                else NOTHING
                for actor in actors
            ),
        )
        for each in first
    )
    title = "Wake-ups per operation, by actor, all members together (first round)"
    return Table("wakeups", title, ("workload", "system", *actors), rows)


def _batches(session: Session) -> Table:
    """Build a table of the number of requests per log entry, per read round and per transaction."""
    runs = [each for each in session.measurements if not each.void and each.usage.batches]
    names = list(dict.fromkeys(name for each in runs for name in each.usage.batches))
    pairs = list(dict.fromkeys((each.workload, each.system) for each in runs))
    rows = []
    for workload, system in pairs:
        own = [e.usage.batches for e in runs if (e.workload, e.system) == (workload, system)]
        cells = [spread(Spread.of([b[name] for b in own if name in b])) for name in names]
        rows.append((workload, NAMES.get(system, system), *cells))
    title = "Sizes of zetcd's batches: each costs one passage through raft, log and disk"
    return Table("batches", title, ("workload", "system", *names), tuple(rows))


def _noise(session: Session) -> Table:
    """Build a table of the interference from other activity on the machine during each run."""
    rows = []
    for each in session.measurements:
        noise, available = each.usage.noise, each.usage.wall_seconds * each.usage.cores
        if noise == Noise():
            continue
        shares = (each.usage.foreign_cpu_seconds, noise.steal_seconds)
        slowness = (noise.slowness_before, noise.slowness_meanwhile, noise.slowness_after)
        rows.append(
            (
                *(each.workload, NAMES.get(each.system, each.system), str(each.round + 1)),
                *(f"{share / available:.1%}" if available else NOTHING for share in shares),
                *map(number, (*slowness, noise.ready_before, noise.ready_after)),
                "yes" if each.disturbances else "no",
            )
        )
    columns = (
        *("workload", "system", "round", "others' CPU", "given to others by the host"),
        *("loop before", "loop meanwhile", "loop after", "ready before", "ready after"),
        "disturbed",
    )
    title = (
        "How busy the machine was with other things; a loop of known work takes 1.00 at its fastest"
    )
    return Table("noise", title, columns, tuple(rows))


def _instrument(session: Session) -> Table:
    """Build a table of the overhead of the disk delay mechanism when the delay is zero."""
    rows = tuple(
        (workload, NAMES.get(system, system), ratio(cost))
        for (workload, system), cost in instrument_costs(session).items()
    )
    title = "The instrument alone: rates with a delay of 0 ms, against an untouched cluster"
    return Table("instrument", title, ("workload", "system", "to untouched"), rows)


def _scenarios(session: Session) -> Table:
    keys = dict.fromkeys((r.scenario, name) for r in session.scenarios for name in r.figures)
    rows = []
    systems = list(dict.fromkeys(each.system for each in session.scenarios))
    for scenario, name in keys:
        cells = []
        for system in systems:
            values = [
                r.figures[name]
                for r in session.scenarios
                if (r.scenario, r.system) == (scenario, system) and name in r.figures
            ]
            cells.append(spread(Spread.of(values)))
        rows.append((scenario, name.replace("_", " "), *cells))
    missing = (NOTHING,) * (len(systems) - 1)
    rows += [
        (run.scenario, f"{run.system} failed", *missing, run.failure)
        for run in session.scenarios
        if run.failure
    ]
    columns = ("scenario", "figure", *(NAMES.get(system, system) for system in systems))
    return Table("scenarios", "Scenarios of several steps", columns, tuple(rows))
