"""Builds the table and the plot of put throughput against fsync latency."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bench.fsync import PUTS, WORKLOADS
from bench.report.tables import Table, number
from bench.results import Session
from bench.session import ETCD, NATIVE, ZETCD
from bench.summary import lines_of
from bench.sweep.cases import Case

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

#: Puts per second, keyed by system and then by delay.
Rates = dict[str, dict[int, float]]

_LIMIT = "limit"
_LABELS = {ETCD: "etcd", ZETCD: "zetcd", NATIVE: "zetcd (native protocol)", _LIMIT: "limit"}
_PAPER, _INK, _GREY, _GRID = "#ffffff", "#1f2328", "#59636e", "#e1e5ea"
_RED, _BLUE = "#cf3349", "#1f77b4"
_COLOURS = {ETCD: _BLUE, ZETCD: _RED, NATIVE: _RED, _LIMIT: _GREY}
_DARK = {
    _PAPER: "#0d1117",
    _INK: "#f0f6fc",
    _GREY: "#9ea7b3",
    _GRID: "#2a313c",
    _RED: "#ff7b86",
    _BLUE: "#58b0f0",
}


def rates_of(session: Session) -> Rates:
    """Return the valid results and the limit, or nothing if the session has no result of this benchmark."""
    delays = {workload.name: delay for delay, workload in WORKLOADS.items()}
    rates: Rates = {}
    for line in lines_of(session):
        if line.workload in delays and line.rate:
            rates.setdefault(line.system, {})[delays[line.workload]] = line.rate.median
    limits = {d: Case("all", "ms", d).puts_per_second_max(PUTS.clients) for d in WORKLOADS if d}
    return rates and dict(sorted(rates.items())) | {_LIMIT: limits}


def _conditions(session: Session) -> str:
    seconds = session.measurements[0].report.seconds
    build = "" if "compiled" in session.versions.get(ZETCD, "").split() else "; uncompiled"
    disturbed = sum(bool(each.disturbances) for each in session.measurements)
    noise = f"; noise in {disturbed} of {len(session.measurements)} runs" if disturbed else ""
    return (
        f"3 members and {PUTS.clients} clients on {session.machine.get('cores', '?')} shared cores; "
        f"256-byte values; {seconds:.3g} s per point{build}{noise}"
    )


def fsync_table(session: Session) -> Table | None:
    """Return the table, if the session has results for it."""
    if not (rates := rates_of(session)):
        return None
    rows = tuple((f"{d} ms", *(number(own.get(d)) for own in rates.values())) for d in WORKLOADS)
    columns = ("Added to each fsync", *(_LABELS[each] for each in rates))
    return Table("fsync", f"Puts per second ({_conditions(session)})", columns, rows)


def fsync_plot(session: Session) -> Figure:
    """Draw one line for each system and one for the limit, with the values beside the points."""
    from matplotlib.figure import Figure  # noqa: PLC0415 - in a dependency group of its own

    rates = rates_of(session)
    figure = Figure(figsize=(8, 3.3), facecolor=_PAPER)
    title = "Puts per second as fsync becomes slower"
    figure.text(0.015, 0.92, title, size=13, weight="bold", color=_INK)
    figure.text(0.015, 0.855, _conditions(session), color=_GREY)
    axes = figure.add_axes((0.1, 0.16, 0.88, 0.66), yscale="log", facecolor=_PAPER)
    for system in reversed(rates):
        _line(axes, system, rates)
    _frame(axes, rates)
    return figure


def _line(axes: Axes, system: str, rates: Rates) -> None:
    own, colour, label = rates[system], _COLOURS[system], _LABELS[system]
    places = [list(WORKLOADS).index(delay) for delay in own]
    if system == _LIMIT:
        label += ": one put per client and fsync"
    style, width, weight = ("--", 1.2, "normal") if system == _LIMIT else ("o-", 2.4, "bold")
    axes.plot(places, list(own.values()), style, color=colour, linewidth=width, label=label)
    text = {"color": colour, "weight": weight, "size": 10, "textcoords": "offset points"}
    for place, (delay, rate) in zip(places, own.items(), strict=True):
        offset = _label_offset(system, delay, rates)
        side = "left" if offset[0] else "center"
        axes.annotate(number(rate), (place, rate), offset, ha=side, va="center", **text)


def _label_offset(system: str, delay: int, rates: Rates) -> tuple[int, int]:
    """Place a value on the side of its point that faces away from the other lines."""
    if system == _LIMIT:
        return 8, 6
    if delay == max(WORKLOADS):
        return 8, -4
    others = [own.get(delay, 0) for name, own in rates.items() if name not in (system, _LIMIT)]
    is_faster = bool(others) and rates[system][delay] > max(others)
    is_near_limit = delay > 0 and 2 * rates[system][delay] > rates[_LIMIT][delay]
    return 0, 10 if is_faster and not is_near_limit else -13


def _frame(axes: Axes, rates: Rates) -> None:
    measured = [rate for name, own in rates.items() if name != _LIMIT for rate in own.values()]
    axes.set_ylim(min(100, *measured) / 1.6, 2 * max(10_000, *measured))
    axes.set_xlim(-0.2, len(WORKLOADS) - 0.7)
    axes.set_xticks(range(len(WORKLOADS)), [f"{delay} ms" for delay in WORKLOADS])
    axes.set_xlabel("latency added to each fsync", color=_GREY)
    axes.set_ylabel("logarithmic scale", color=_GREY)
    axes.yaxis.set_major_formatter("{x:,.0f}")
    axes.minorticks_off()
    axes.tick_params(length=0, colors=_GREY)
    axes.tick_params("x", labelsize=10, labelcolor=_INK)
    axes.grid(axis="y", color=_GRID)
    axes.spines[:].set_visible(False)
    axes.legend(loc="lower left", fontsize=10, labelcolor=_INK, edgecolor=_PAPER, framealpha=1)


def with_dark_theme(svg: str) -> str:
    """Make the plot follow its reader's theme. It has its own background, so it is legible on any page."""
    rules = "".join(
        f'[style*="{part}: {light}"]{{{part}:{dark}!important}}\n'
        for light, dark in _DARK.items()
        for part in ("fill", "stroke")
    )
    return svg.replace("</style>", f"\n@media (prefers-color-scheme:dark){{\n{rules}}}</style>", 1)
