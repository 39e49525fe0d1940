"""Draws the two panels of the README's picture. They are narrow and stacked, so that they are legible on a phone."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from bench.fsync import PUTS, WORKLOADS
from bench.report.fsync import LABELS, cpu_limited, rates_of, ratios_of
from bench.report.tables import out_of
from bench.results import Session, SweepPoint
from bench.session import ETCD, NATIVE, ZETCD

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

#: The size of a panel and of its text, in points.
_WIDTH, _HEIGHT, _TEXT = 414, 216, 12
_POINTS_PER_INCH = 72
_PAPER, _INK, _GREY, _GRID, _SHADE = "#ffffff", "#1f2328", "#59636e", "#e1e5ea", "#f2f4f7"
_RED, _BLUE = "#cf3349", "#1f77b4"
_COLOURS = {ETCD: _BLUE, ZETCD: _RED, NATIVE: _RED}
_DARK = {
    _PAPER: "#0d1117",
    _INK: "#f0f6fc",
    _GREY: "#9ea7b3",
    _GRID: "#2a313c",
    _SHADE: "#1a202a",
    _RED: "#ff7b86",
    _BLUE: "#58b0f0",
}


def _panel(title: str, x_label: str) -> Axes:
    from matplotlib.figure import Figure  # noqa: PLC0415 - in a dependency group of its own

    inches = (_WIDTH / _POINTS_PER_INCH, _HEIGHT / _POINTS_PER_INCH)
    figure = Figure(figsize=inches, facecolor=_PAPER)
    figure.text(0.015, 0.91, title, size=_TEXT + 1, weight="bold", color=_INK)
    axes = figure.add_axes((0.11, 0.2, 0.88, 0.66), facecolor=_PAPER, axisbelow=True)
    axes.set_xlabel(x_label, size=_TEXT, color=_GREY)
    axes.tick_params(length=0, colors=_GREY, labelsize=_TEXT - 1)
    axes.grid(axis="y", color=_GRID)
    axes.spines[:].set_visible(False)
    return axes


def _label(session: Session, system: str) -> str:
    """Name a system with the release that was measured."""
    release, *build = session.versions.get(ETCD if system == ETCD else ZETCD, "?").split()
    remark = "" if system == ETCD or "compiled" in build else ", uncompiled"
    return f"{LABELS[system]} {release.removeprefix('v')}{remark}"


def _legend(axes: Axes, **layout: object) -> None:
    axes.legend(fontsize=_TEXT, labelcolor=_INK, frameon=False, labelspacing=0.25, **layout)


def fsync_panel(session: Session) -> Figure:
    """Draw each system's throughput against fsync latency, with the ratio above each point."""
    title = f"Puts per second by {PUTS.clients} clients on slow disks"
    axes = _panel(title, "milliseconds added to each fsync")
    rates, limited, place = rates_of(session), cpu_limited(session), list(WORKLOADS).index
    for system, own in reversed(rates.items()):
        colour, places, values = _COLOURS[system], list(map(place, own)), list(own.values())
        fills = [_PAPER if (system, delay) in limited else colour for delay in own]
        axes.plot(places, values, color=colour, linewidth=2.4, label=_label(session, system))
        axes.scatter(places, values, 42, fills, edgecolors=colour, linewidths=1.8, zorder=3)
    axes.scatter([], [], 42, _PAPER, edgecolors=_GREY, linewidths=1.8, label="limited by CPU")
    style = {"size": _TEXT, "weight": "bold", "color": _RED, "textcoords": "offset points"}
    for delay, ratio in ratios_of(session).items():
        top = max(own[delay] for own in rates.values())
        axes.annotate(ratio, (place(delay), top), (4, 9), ha="center", **style)
    measured = [rate for own in rates.values() for rate in own.values()]
    axes.set(yscale="log", ylim=(min(10, min(measured) / 1.4), 2.6 * max(measured)))
    axes.set_xlim(-0.35, len(WORKLOADS) - 0.55)
    axes.set_xticks(range(len(WORKLOADS)), [f"{delay:,}" for delay in WORKLOADS])
    axes.yaxis.set_major_formatter("{x:,.0f}")
    axes.minorticks_off()
    _legend(axes, loc="lower left", borderaxespad=0)
    return axes.figure


def stall_panel(session: Session, points: Sequence[SweepPoint]) -> Figure:
    """Draw the share of each second's calls that succeeded before, during and after a stall."""
    load = f"{session.sweep_setup.rate:,.0f} calls per second"
    title = "Successful calls while the leader's disk stalls"
    axes = _panel(title, f"seconds since the stall began, at {load}")
    axes.axvspan(0, points[0].case.seconds, color=_SHADE, zorder=0)
    for point in (each for each in points if each.system in _COLOURS):
        times = [each.at + 0.5 for each in point.timeline]
        shares = [100 - 100 * each.failed / each.calls for each in point.timeline]
        failed = out_of(point.failed_calls, point.sent_calls)
        label = f"{_label(session, point.system)}: {failed} failed"
        axes.plot(times, shares, color=_COLOURS[point.system], linewidth=2.4, label=label)
    axes.set(ylim=(-3, 105), yticks=(0, 50, 100), xmargin=0.01)
    axes.yaxis.set_major_formatter("{x:.0f}%")
    _legend(axes, loc="lower center", reverse=True)
    return axes.figure


def with_dark_theme(svg: str) -> str:
    """Make a panel follow its reader's theme. It has its own background, so it is legible on any page."""
    rules = "".join(
        f'[style*="{part}: {light}"]{{{part}:{dark}!important}}\n'
        for light, dark in _DARK.items()
        for part in ("fill", "stroke")
    )
    return svg.replace("</style>", f"\n@media (prefers-color-scheme:dark){{\n{rules}}}</style>", 1)


def stacked(panels: Sequence[str]) -> str:
    """Return one SVG picture that shows the given ones below each other."""
    height = len(panels) * _HEIGHT
    frames = (
        f'<svg y="{y}" width="{_WIDTH}" height="{_HEIGHT}" ' for y in range(0, height, _HEIGHT)
    )
    nested = "".join(
        frame + panel[panel.index("viewBox") :] for frame, panel in zip(frames, panels, strict=True)
    )
    return (
        '<svg xmlns="http://www.w3.org/2000/svg" xmlns:xlink="http://www.w3.org/1999/xlink" '
        f'width="{_WIDTH}pt" height="{height}pt" viewBox="0 0 {_WIDTH} {height}">\n{nested}</svg>\n'
    )
