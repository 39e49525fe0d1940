"""Builds the manual's tables of slow disks and lost leaders, and the README's rows that repeat their figures."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from statistics import median

from bench.report.curve import SYSTEMS
from bench.report.markdown import Row, markdown, markdown_rows
from bench.report.sweep import case_in_words, idle_cell, latency_cell, setup_in_words
from bench.report.tables import number, out_of
from bench.results import Session, SweepPoint
from bench.sweep.cases import KILL, OVERVIEW, PUBLISHED, Case, cases_by_system

#: The points of one case, for etcd and then for zetcd. Only a kill has more than one point per system.
Pair = Sequence[Sequence[SweepPoint]]

_MEDIAN_PUT = latency_cell("put p50")
_COLUMNS: Mapping[str, Callable[[SweepPoint], str]] = {
    "Median put": _MEDIAN_PUT,
    "Median get": latency_cell("get p50"),
    "99th percentile": latency_cell("p99"),
    "Failed calls": lambda point: out_of(point.failed_calls, point.sent_calls),
    "Idle CPU": idle_cell,
}
#: The positions of the clients in `Calls.failed` and `Calls.sent`. The leader is member 0.
_CLIENTS = {
    "The leader's client": slice(0, 1),
    "The followers' clients": slice(1, 3),
    "The client of all members": slice(3, 4),
    "Total": slice(None),
}
_FIRST_HEADING = "{} (etcd / zetcd)"


def disk_blocks(session: Session) -> dict[str, str]:
    """Return the blocks of a sweep, or nothing unless both systems ran every published case at the light load."""
    pairs = _pairs(session, PUBLISHED)
    if not session.sweep_setup.is_light or not all(map(all, pairs)):
        return {}
    outages = [each for each in pairs if _case(each).is_outage]
    limited = [each for each in pairs if _case(each).fault == "iops"]
    slow = [each for each in pairs if each not in (*outages, *limited)]
    (kills,) = (each for each in outages if _case(each).fault == KILL)
    overview = (row for each in _pairs(session, OVERVIEW)[::-1] for row in _overview_rows(each))
    return {
        "disk-setup": f"{setup_in_words(session)} Each row covers {_case(slow[0]).seconds:g} s.",
        "slow-disks": _latency_table(slow),
        "cloud-disks": _latency_table(limited),
        "outages": _failure_table(outages),
        "pauses": _pause_table(kills),
        "overview": markdown_rows(overview),
    }


def _pairs(session: Session, group: str) -> list[Pair]:
    names = map(str, cases_by_system([group], SYSTEMS, 0, 0)[SYSTEMS[0]])
    return [
        [[p for p in session.sweep if (str(p.case), p.system) == (name, each)] for each in SYSTEMS]
        for name in names
    ]


def _case(pair: Pair) -> Case:
    return pair[0][0].case


def _label(pair: Pair) -> str:
    case = _case(pair)
    return f"{len(pair[0])} kills of the {case.who}" if case.fault == KILL else case_in_words(case)


def _cells(pair: Pair, cell: Callable[[SweepPoint], str]) -> list[str]:
    return [cell(point) for (point,) in pair]


def _failures(pair: Pair, clients: slice) -> list[str]:
    return [
        out_of(
            sum(sum(point.calls.failed[clients]) for point in own),
            sum(sum(point.calls.sent[clients]) for point in own),
        )
        for own in pair
    ]


def _pauses(pair: Pair, statistic: Callable[[Iterable[float]], float]) -> list[str]:
    return [number(1000 * statistic(point.pause_seconds for point in own)) for own in pair]


def _latency_table(pairs: Iterable[Pair]) -> str:
    rows = ((_label(p), *(" / ".join(_cells(p, c)) for c in _COLUMNS.values())) for p in pairs)
    return markdown((_FIRST_HEADING.format("Disks"), *_COLUMNS), rows)


def _failure_table(pairs: Iterable[Pair]) -> str:
    rows = ((_label(p), *(" / ".join(_failures(p, c)) for c in _CLIENTS.values())) for p in pairs)
    return markdown((_FIRST_HEADING.format("Failed calls"), *_CLIENTS), rows)


def _pause_table(kills: Pair) -> str:
    statistics = {"shortest": min, "median": median, "longest": max}
    rows = ((name, *_pauses(kills, statistic)) for name, statistic in statistics.items())
    return markdown((f"Pause in {_label(kills)}, ms", *SYSTEMS), rows)


def _overview_rows(pair: Pair) -> Iterator[Row]:
    case = _case(pair)
    if case.fault == KILL:
        yield (
            "Median write pause when the leader's process is killed, ms",
            *_pauses(pair, median),
        )
        label = f"Failed calls in {_label(pair)}, excluding clients that know only the leader"
        yield (label, *_failures(pair, slice(1, None)))
    elif case.is_outage:
        yield (
            f"All clients' failed calls in {_label(pair)}",
            *_failures(pair, _CLIENTS["Total"]),
        )
    elif case.who and case.fault != "iops":
        yield (f"Median put with a delay of {_label(pair)}, ms", *_cells(pair, _MEDIAN_PUT))
