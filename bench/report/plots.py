"""Plots a session's results as PNG and SVG files.

matplotlib is only installed with the ``bench`` dependency group. If it is missing, the plots are skipped and the report
includes a note about it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from bench.curve import LIMIT_MS, SETUPS
from bench.report.curve import KINDS, SYSTEMS, compare, curves_of, figure_at
from bench.report.fsync import rates_of
from bench.report.panels import fsync_panel, stall_panel, with_dark_theme
from bench.report.sweep import DISKS, VARIANTS
from bench.report.tables import NAMES
from bench.results import CurvePoint, Session, SweepPoint
from bench.summary import Line, lines_of
from bench.sweep.calls import DEADLINE_SECONDS
from bench.sweep.cases import KILL, OVERVIEW, SINGLE, Case

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

COLOURS = {"etcd": "#419eda", "zetcd": "#d1495b", "zetcd-native": "#edae49"}
_DPI = 120
_VARIANT_STYLES = {"neighbour": "s--", "flush": "^"}


class PlotsUnavailable(Exception):
    """Raised when matplotlib is not installed."""


def write_plots(session: Session, directory: Path) -> dict[str, Path]:
    """Write each plot in PNG and SVG format, and return the SVG paths keyed by title.

    Raises:
        PlotsUnavailable: matplotlib is not installed.
    """
    try:
        import matplotlib as mpl  # noqa: PLC0415 - in a dependency group of its own
    except ImportError:
        why = "no plots: matplotlib is not installed (make .venv/.bench-stamp installs it)"
        raise PlotsUnavailable(why) from None
    # Keep SVG text as text rather than paths, and make the output reproducible.
    mpl.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "zetcd", "font.size": 9})
    if rates_of(session):
        panel = _write_panel(fsync_panel(session), directory / "fsync")
        return {"Throughput against fsync latency": panel}
    if session.sweep_setup.is_light and (stalled := _first_stall(session)):
        panel = _write_panel(stall_panel(session, stalled), directory / OVERVIEW)
        return {"A stall": panel}
    return _write_others(session, directory)


def _write_panel(figure: Figure, path: Path) -> Path:
    svg = _write(figure, path)
    svg.write_text(with_dark_theme(svg.read_text()))
    return svg


def _first_stall(session: Session) -> list[SweepPoint]:
    """Return each system's point for the first case that blocked a disk."""
    stalled = [point for point in session.sweep if point.timeline and point.case.fault != KILL]
    return [point for point in stalled if point.case == stalled[0].case]


def _write_others(session: Session, directory: Path) -> dict[str, Path]:
    drawn: dict[str, tuple[str, Figure]] = {}
    lines = [line for line in lines_of(session) if line.rate is not None]
    if lines:
        drawn["Throughput"] = (
            "throughput",
            _bars(
                lines, "operations per second", lambda line: line.rate.median if line.rate else 0
            ),
        )
        drawn["Latency"] = (
            "latency",
            _bars(lines, "median latency, ms", lambda line: line.latency_ms["p50"] or 0.0),
        )
    if curves_of(session.curve):
        drawn["Latency against load"] = ("curve", _latency_curves(session.curve))
    if any(point.case.is_delay and point.case.amount for point in session.sweep):
        drawn["Slow disks"] = ("slow-disk", _sweep(session))
    if stalled := _first_stall(session):
        drawn["A stall"] = ("stall", _stall(stalled))
    return {title: _write(figure, directory / name) for title, (name, figure) in drawn.items()}


def _write(figure: Figure, path: Path) -> Path:
    svg = path.with_suffix(".svg")
    figure.savefig(path.with_suffix(".png"), dpi=_DPI)
    figure.savefig(svg, metadata={"Date": None})
    # Strip the trailing whitespace that matplotlib leaves on many lines.
    svg.write_text("\n".join(line.rstrip() for line in svg.read_text().splitlines()) + "\n")
    return svg


def _bars(lines: Sequence[Line], label: str, value: Callable[[Line], float]) -> Figure:
    """Draw a grouped bar chart with one group per workload and one bar per system."""
    from matplotlib.figure import Figure  # noqa: PLC0415

    figure = Figure(figsize=(10, 4.5), layout="constrained")
    axes = figure.subplots()
    workloads = list(dict.fromkeys(line.workload for line in lines))
    systems = [name for name in COLOURS if any(line.system == name for line in lines)]
    width = 0.8 / max(1, len(systems))
    for number, system in enumerate(systems):
        shift = (number - (len(systems) - 1) / 2) * width
        own = {line.workload: value(line) for line in lines if line.system == system}
        places = [at + shift for at, workload in enumerate(workloads) if workload in own]
        heights = [own[workload] for workload in workloads if workload in own]
        axes.bar(places, heights, width, color=COLOURS[system], label=NAMES[system])
    axes.set_xticks(range(len(workloads)), workloads, rotation=35, ha="right")
    axes.set_yscale("log")
    axes.set_ylabel(label)
    axes.grid(axis="y", alpha=0.3)
    axes.legend()
    return figure


def _latency_curves(points: Sequence[CurvePoint]) -> Figure:
    """Draw one plot for each setup and request type, with three plots per row."""
    from matplotlib.figure import Figure  # noqa: PLC0415

    curves = curves_of(points)
    kinds = list(KINDS)
    # Use one row for each setup with healthy disks, followed by one row for each request type on slow disks.
    keys = sorted(curves, key=lambda key: kinds.index(key[1]) if SETUPS[key[0]].delay_ms else -1)
    rows = -(-len(keys) // 3)
    figure = Figure(figsize=(10, 2.2 * rows + 0.7), layout="constrained")
    for place, (setup, kind) in enumerate(keys, 1):
        axes = figure.add_subplot(rows, 3, place, xscale="log", yscale="log", ylim=(0.2, 500))
        axes.set_title(f"{KINDS[kind]}, {SETUPS[setup].title}", fontsize=9)
        _latency_curve(axes, curves[setup, kind])
    figure.supxlabel(f"calls offered a second; the grey line is {LIMIT_MS:.0f} ms", fontsize=9)
    figure.supylabel("latency, ms", fontsize=9)
    figure.legend(*figure.axes[0].get_legend_handles_labels(), loc="outside upper center", ncols=4)
    return figure


def _latency_curve(axes: Axes, points: Sequence[CurvePoint]) -> None:
    rates = sorted({point.rate for point in points})
    for field, style, name in (("p50_ms", ".-", "median"), ("p99_ms", ".:", "99th percentile")):
        found = [compare(points, partial(figure_at, rate, field)) for rate in rates]
        for system in SYSTEMS:
            values = [getattr(each, system) for each in found]
            axes.plot(rates, values, style, color=COLOURS[system], label=f"{system}, {name}")
    axes.axhline(LIMIT_MS, color="grey", linewidth=0.8)
    axes.minorticks_off()
    axes.set_xticks([each for each in (100, 1000, 10_000) if each <= rates[-1]])
    for axis in (axes.xaxis, axes.yaxis):
        axis.set_major_formatter("{x:,.0f}")
    axes.grid(alpha=0.3)


def _sweep(session: Session) -> Figure:
    """Plot throughput, latency and failures against disk delay, with one column per set of slow disks."""
    from matplotlib.figure import Figure  # noqa: PLC0415

    systems = {point.system for point in session.sweep if point.case.fault == "ms"}
    points = [each for each in session.sweep if each.case.is_delay and each.system in systems]
    columns = [who for who in DISKS if any(point.case.who == who for point in points)]
    figure = Figure(figsize=(3.6 * len(columns) + 1, 8), layout="constrained")
    rows: tuple[tuple[str, str, Callable[[SweepPoint], float | None]], ...] = (
        (f"puts/s of {session.sweep_setup.clients} clients", "symlog", lambda p: p.puts_per_second),
        ("median put, ms", "log", lambda point: point.calls.latency_ms["put p50"]),
        ("99th percentile, ms", "log", lambda point: point.calls.latency_ms["p99"]),
        ("failed calls, %", "linear", lambda p: 100 * p.failed_calls / max(1, p.sent_calls)),
    )
    grid = figure.subplots(len(rows), len(columns), sharex=True, sharey="row", squeeze=False)
    delays = sorted({point.case.amount for point in points})
    unit = "request to the device" if session.sweep_setup.file_system else "sync"
    for column, who in enumerate(columns):
        own = [each for each in points if each.case.who in (who, who if who == SINGLE else "")]
        for row, (label, scale, value) in enumerate(rows):
            axes = grid[row][column]
            _curves(axes, own, delays, value)
            axes.set(yscale=scale, ylabel=label if column == 0 else "")
            axes.yaxis.set_major_formatter("{x:,g}")
            axes.minorticks_off()
        _limits(grid[0][column], grid[1][column], who, delays, session.sweep_setup.clients)
        grid[0][column].set_title(f"slow: {DISKS[who]}")
        grid[-1][column].set_xlabel(f"ms added to each {unit}")
    grid[0][0].set_ylim(bottom=0)
    grid[-1][0].set_ylim(-3, 103)
    lines = {line.get_label(): line for axes in grid[0] for line in axes.lines}
    figure.legend(lines.values(), lines, loc="outside upper center", ncols=len(columns) + 1)
    return figure


def _limits(throughput: Axes, latency: Axes, who: str, delays: Sequence[int], clients: int) -> None:
    """Draw the physical limits, which exist if every disk is slow."""
    cases = [Case(who, "ms", delay) for delay in delays]
    if any(case.sync_ms for case in cases):
        rates = [case.puts_per_second_max(clients) for case in cases]
        throughput.plot(rates, "k_:", label="physical limit")
        latency.plot([case.put_ms_min for case in cases], "k_:")


def _curves(
    axes: Axes,
    points: Sequence[SweepPoint],
    delays: Sequence[int],
    value: Callable[[SweepPoint], float | None],
) -> None:
    points = sorted(points, key=lambda point: point.case.amount)
    for system, variant in dict.fromkeys((point.system, point.case.variant) for point in points):
        own = [p for p in points if (p.system, p.case.variant) == (system, variant)]
        style, label = _VARIANT_STYLES.get(variant, "o-"), system + VARIANTS[variant]
        places = [delays.index(point.case.amount) for point in own]
        axes.plot(places, list(map(value, own)), style, color=_colour(system), label=label)
    axes.set_xticks(range(len(delays)), [f"{delay:,}" for delay in delays])
    axes.grid(alpha=0.3)


def _colour(system: str) -> str:
    return COLOURS.get(system, "#edae49" if system.startswith("zetcd") else "grey")


def _stall(points: Sequence[SweepPoint]) -> Figure:
    """Plot the success rate and latency for each second before, during and after an outage."""
    from matplotlib.figure import Figure  # noqa: PLC0415

    case = points[0].case
    figure = Figure(figsize=(9, 4.2), layout="constrained")
    answered, latency = figure.subplots(2, sharex=True)
    for point in points:
        times = [each.at + 0.5 for each in point.timeline]
        style = {"color": _colour(point.system), "label": point.system}
        answered.plot(times, [100 - 100 * s.failed / s.calls for s in point.timeline], **style)
        latency.plot(times, [each.p99_ms for each in point.timeline], **style)
    for axes in (answered, latency):
        axes.axvspan(0, case.seconds, color="grey", alpha=0.15, label=case.fault)
        axes.grid(alpha=0.3)
    title = f"A {case.fault} of {DISKS[case.who]} for {case.seconds:g} s; clients use all members"
    answered.set(title=title, ylabel="successful calls, %", ylim=(-3, 105))
    latency.set(yscale="log", ylabel="99th percentile, ms")
    latency.set_xlabel(f"seconds; a failed call counts with its deadline of {DEADLINE_SECONDS:g} s")
    latency.yaxis.set_major_formatter("{x:,.0f}")
    answered.legend(loc="lower left")
    return figure
