"""Generates resource growth tables and plots from soak test samples.

There is no threshold for passing, so inspect the plot: a cache levels off once it is full, whereas a leak keeps
growing.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

from rich.console import Console
from rich.table import Table

from bench.soak.samples import CallSample, DiskSample, Incident, ProcessSample, Record, read

#: A sequence of (time in seconds, value) pairs.
Series = Sequence[tuple[float, float]]
_MIB: Final = 1 << 20
_QUARTERS: Final = 4
_HELD: Final[dict[str, Callable[[ProcessSample], float]]] = {
    "memory, MiB": lambda sample: sample.memory_bytes / _MIB,
    "descriptors": lambda sample: sample.descriptors,
    "threads": lambda sample: sample.threads,
}


class Growth(NamedTuple):
    """The medians of the second and fourth quarters of a series. The first quarter is treated as warm-up."""

    early: float
    late: float
    per_hour: float

    def __str__(self) -> str:
        """Format the growth as a table cell."""
        return f"{self.early:.1f} to {self.late:.1f} ({self.per_hour:+.1f}/h)"


def growth_of(series: Series) -> Growth | None:
    """Return the growth of a series, or None if it has too few samples."""
    size = len(series) // _QUARTERS
    if not size:
        return None
    (began, early), (ended, late) = (
        map(median, zip(*part, strict=True)) for part in (series[size : 2 * size], series[-size:])
    )
    return Growth(early, late, 3600 * (late - early) / (ended - began))


def longest_life(samples: Sequence[ProcessSample]) -> list[ProcessSample]:
    """Return the samples from the longest-running process, so that restarts do not hide growth."""
    ((pid, _),) = Counter(each.pid for each in samples).most_common(1)
    return [each for each in samples if each.pid == pid]


def _by_name[R: Record](records: Iterable[Record], kind: type[R]) -> dict[str, list[R]]:
    groups = defaultdict(list)
    for each in records:
        if isinstance(each, kind):
            owner = f"{each.owner} " if isinstance(each, ProcessSample) else ""
            groups[owner + each.name].append(each)
    return dict(sorted(groups.items()))


def _sizes(samples: Iterable[DiskSample]) -> Series:
    return [(each.at, each.size_bytes / _MIB) for each in samples]


def _latencies(samples: Iterable[CallSample]) -> Series:
    return [(each.at, each.median_ms) for each in samples if each.succeeded]


def _process_table(records: Sequence[Record]) -> Table:
    table = Table("process", "starts", "longest life, min", "CPU, %", *_HELD, box=None)
    for name, samples in _by_name(records, ProcessSample).items():
        life = longest_life(samples)
        seconds = life[-1].at - life[0].at
        share = (life[-1].cpu_seconds - life[0].cpu_seconds) / (seconds or 1)
        held = [growth_of([(each.at, value(each)) for each in life]) for value in _HELD.values()]
        starts = len({each.pid for each in samples})
        cells = (starts, f"{seconds / 60:.0f}", f"{100 * share:.1f}", *held)
        table.add_row(name, *(str(each or "") for each in cells))
    return table


def tables(records: Sequence[Record]) -> list[Table]:
    """Return the tables of processes, files, calls and incidents."""
    disks = Table("files", "size, MiB", box=None)
    for name, sizes in _by_name(records, DiskSample).items():
        disks.add_row(name, str(growth_of(_sizes(sizes)) or ""))
    calls = Table("activity", "succeeded", "median, ms", "failed", box=None)
    for name, samples in _by_name(records, CallSample).items():
        failed = sum((Counter(each.failed) for each in samples), Counter())
        succeeded = sum(each.succeeded for each in samples)
        latency = growth_of(_latencies(samples)) or ""
        calls.add_row(name, str(succeeded), str(latency), _counts(failed))
    incidents = Table("incident", "planned", "count", box=None)
    for name, found in _by_name(records, Incident).items():
        targets = Counter(each.target for each in found)
        incidents.add_row(name, "yes" if found[0].is_planned else "no", _counts(targets))
    return [_process_table(records), disks, calls, incidents]


def _counts(counts: Counter[str]) -> str:
    return ", ".join(f"{name}: {count}" for name, count in counts.most_common())


def _charts(records: Sequence[Record]) -> dict[str, dict[str, Series]]:
    charts: dict[str, dict[str, Series]] = defaultdict(dict)
    for samples in _by_name(records, ProcessSample).values():
        for title, value in _HELD.items():
            series = [(each.at, value(each)) for each in samples]
            charts[f"{samples[0].owner}: {title}"][samples[0].name] = series
    for name, sizes in _by_name(records, DiskSample).items():
        charts["files, MiB"][name] = _sizes(sizes)
    for name, calls in _by_name(records, CallSample).items():
        charts["median latency, ms"][name] = _latencies(calls)
        slowest = [(each.at, each.slowest_ms) for each in calls if each.succeeded]
        charts["highest latency, ms"][name] = slowest
    return charts


def plot(records: Sequence[Record], path: Path) -> None:
    """Plot every series over time in minutes, marking each incident with a gray line."""
    from matplotlib.figure import Figure  # noqa: PLC0415 - in a dependency group of its own

    charts, began = _charts(records), records[0].at
    incidents = [each for each in records if isinstance(each, Incident)]
    rows = -(-len(charts) // len(_HELD))
    figure = Figure(figsize=(18, 3 * rows), layout="constrained")
    for number, (title, lines) in enumerate(charts.items(), 1):
        scale = "symlog" if "latency" in title else "linear"
        axes = figure.add_subplot(rows, len(_HELD), number, title=title, yscale=scale)
        for each in incidents:
            axes.axvline((each.at - began) / 60, color="0.9")
        for name, series in lines.items():
            minutes = [(at - began) / 60 for at, _ in series]
            axes.plot(minutes, [value for _, value in series], label=name, linewidth=1)
        axes.set_xlabel("minutes")
        axes.legend(fontsize=7, loc="upper left", bbox_to_anchor=(1, 1))
    figure.savefig(path)


def report(directory: Path) -> None:
    """Print the tables and write the plots for a run, even if it is still in progress."""
    records = read(directory)
    console = Console(width=max(150, Console().width), markup=False, highlight=False)
    console.print("Each range compares the medians of the second and the last quarter.\n")
    for table in tables(records):
        console.print(table, "")
    plot(records, directory / "soak.png")
    console.print(f"The plots are in {directory / 'soak.png'}.")
