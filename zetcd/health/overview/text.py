"""Formats an overview as text: the verdict, the members' calls and processes, the charts and the events."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from zetcd.health.overview import ArchiveStatus, CallLatency, MemberDetails, Overview
from zetcd.health.verdict.text import table, verdict_text
from zetcd.health.words import label, mebibytes, milliseconds, timestamp
from zetcd.messages.request_text import printable

_BARS: Final = "▁▂▃▄▅▆▇█"
_CHART_COLUMNS: Final = 60
_LATENCY_COLUMNS: Final = ("NAME", "READS", "WRITES", "DISK", "NETWORK", "CORE", "QUEUE")


def overview_text(overview: Overview) -> str:
    """Return the lines that ``zetcdctl overview`` prints."""
    names = {each.id: label(each) for each in overview.verdict.members}
    details = sorted(overview.details, key=lambda each: names.get(each.id, ""))
    parts = [list(_member_lines(names.get(each.id, each.id), each)) for each in details]
    if any(each.latency for each in details):
        rows = [_latency_row(names.get(each.id, each.id), each.latency) for each in details]
        title = "Calls in the last minute (median / 99th percentile), and their mean waits:"
        parts.insert(0, [title, *table([_LATENCY_COLUMNS, *rows])])
    seen_by = names.get(overview.verdict.seen_by, "this member")
    if overview.points:
        since = timestamp(overview.points[0].time)
        parts.append([f"Activity on {seen_by} since {since}:", *table(list(_charts(overview)))])
    if overview.events:
        lines = [f"{timestamp(each.time)}  {each.text}" for each in overview.events]
        parts.append([f"Events observed by {seen_by}:", *lines])
    if overview.needs_user:
        parts.append(["Specify --user to see processes, charts and events."])
    rest = "".join("\n" + "\n".join(map(printable, lines)) + "\n" for lines in parts)
    return verdict_text(overview.verdict) + rest


def _latency_row(name: str, latency: CallLatency | None) -> tuple[str, ...]:
    def cell(*values: float | None) -> str:
        return " / ".join(milliseconds(each) for each in values if each is not None) or "-"

    found = latency or CallLatency()
    return (
        name,
        cell(found.read_median_ms, found.read_p99_ms),
        cell(found.write_median_ms, found.write_p99_ms),
        *map(cell, (found.disk_ms, found.network_ms, found.core_ms, found.queue_ms)),
    )


def _member_lines(name: str, details: MemberDetails) -> Iterator[str]:
    problems = " ".join(filter(None, (each.problem for each in details.processes)))
    yield f"{name}: {problems}".rstrip()
    rows = [
        (
            each.name,
            each.state,
            str(each.restarts),
            f"{each.cpu_percent:.1f} %",
            mebibytes(each.memory_bytes),
            each.measure,
        )
        for each in details.processes
    ]
    heading = ("PROCESS", "STATE", "RESTARTS", "CPU", "MEMORY", "MEASURE")
    yield from (f"  {line}" for line in table([heading, *rows]))
    if details.archive is not None:
        yield f"  {_archive(details.archive)}"


def _archive(archive: ArchiveStatus) -> str:
    start = timestamp(archive.window_start) if archive.window_start else "unknown"
    lag = "?" if archive.lag_seconds is None else archive.lag_seconds
    state = archive.proof + "".join(f"  {task} FAILS" for task in archive.failing)
    return f"archive  lag {lag}s  restorable from {start}  gaps {archive.gaps}  {state}"


def _charts(overview: Overview) -> Iterator[tuple[str, ...]]:
    points = overview.points
    yield _chart("Writes", [each.writes for each in points], "{:,.1f}/s".format)
    yield _chart("Reads", [each.reads for each in points], "{:,.1f}/s".format)
    yield _chart("Disk sync", [each.fsync_ms for each in points], milliseconds)
    yield _chart("Store", [each.store_bytes for each in points], mebibytes)


def _chart(
    title: str, values: Sequence[float | None], shown: Callable[[float], str]
) -> tuple[str, ...]:
    """Return a chart row in which each bar shows the peak value for one time interval."""
    highest = _highest(values)
    if highest is None:
        return title, "-", "", ""
    step = -(-len(values) // _CHART_COLUMNS)
    peaks = [_highest(values[at : at + step]) for at in range(0, len(values), step)]
    bars = [
        " " if each is None else _BARS[round((len(_BARS) - 1) * each / (highest or 1))]
        for each in peaks
    ]
    now = "-" if values[-1] is None else shown(values[-1])
    return title, "".join(bars), f"now {now}", f"highest {shown(highest)}"


def _highest(values: Sequence[float | None]) -> float | None:
    return max((each for each in values if each is not None), default=None)
