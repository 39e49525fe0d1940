"""The benchmark's results, and what they allow it to say."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from zetcd.commands.zetcdctl.put_load import Tally
from zetcd.commands.zetcdctl.table import draw

#: The clients and sizes are those of the published comparison in docs/performance.md.
MANY_CLIENTS: Final = 100
KEY_BYTES: Final = 16
VALUE_BYTES: Final = 256
#: Throughputs that differ by less than this factor count as equal, because two short runs can differ as much.
_CLEAR_FACTOR: Final = 1.25
#: The load generator has one thread. If it is busy for more than this share of the time, puts mostly wait for it.
_GENERATOR_SHARE_MAX: Final = 0.6
#: With fewer puts per client, the start and the end of a load weigh too much.
_PUTS_MIN: Final = 4
#: A sync of this length counts as a stall. It is the default election timeout.
_STALL_MS: Final = 1_000
#: From this latency on, zetcd is faster in the published comparison.
_SLOW_SYNC_MS: Final = 10
_COLUMNS: Final = ("system", "added ms", "clients", "puts/s", "median ms", "p99 ms", "failed")


class Row(msgspec.Struct, frozen=True):
    """The result of one load."""

    system: str
    #: The delay that was added to each sync.
    delay_ms: int
    clients: int
    puts_per_second: float
    #: The latencies of the successful puts, or None if there were none.
    median_ms: float | None
    p99_ms: float | None
    failed: int
    limited_by_generator: bool


class Report(msgspec.Struct):
    """The results of a run, which ``--json`` prints as they are."""

    directory: str
    tmpfs: bool
    #: The disk's own median latency.
    fsync_ms: float
    #: The machine's load average before the run, divided by its cores.
    load_per_core: float
    #: The duration of each load.
    seconds: float
    #: The version of each system that was measured.
    versions: dict[str, str]
    rows: list[Row] = []
    notes: list[str] = []
    #: zetcd's throughput with many clients as a multiple of etcd's, or None if there is nothing to divide by.
    ratio_to_etcd: float | None = None
    verdict: str = ""
    #: The longest sync of the probe and of the members' logs, without any added delay.
    longest_fsync_ms: float = 0.0

    def record_sync(self, seconds: float) -> None:
        self.longest_fsync_ms = max(self.longest_fsync_ms, round(1000 * seconds, 3))


def row_of(
    system: str, delay_ms: int, clients: int, tally: Tally, *, seconds: float, idle_seconds: float
) -> Row:
    """Summarize a load that took ``seconds``, of which the generator waited for responses for ``idle_seconds``."""
    ordered = sorted(tally.seconds)

    def percentile(share: float) -> float | None:
        return round(1000 * ordered[math.ceil(share * len(ordered)) - 1], 3) if ordered else None

    return Row(
        system,
        delay_ms,
        clients,
        puts_per_second=round(len(ordered) / seconds, 2),
        median_ms=percentile(0.5),
        p99_ms=percentile(0.99),
        failed=sum(tally.errors.values()),
        limited_by_generator=seconds - idle_seconds > _GENERATOR_SHARE_MAX * seconds,
    )


def conclude(report: Report) -> None:
    """Fill in the ratio, the verdict and the notes that follow from the rows."""
    own, other = (_rows_of(report, system) for system in ("zetcd", "etcd"))
    if other and other[-1].puts_per_second:
        report.ratio_to_etcd = round(own[-1].puts_per_second / other[-1].puts_per_second, 2)
    report.notes += _notes(report)
    if report.tmpfs:
        report.verdict = (
            "This directory is in memory (tmpfs), so these figures say nothing about a disk."
        )
        return
    if report.longest_fsync_ms >= _STALL_MS:
        # This outweighs the rates, which depend on which system the stall happened to hit.
        judgement = (
            f"Choose zetcd, because a sync on this disk took {_number(report.longest_fsync_ms / 1000)} s, and a zetcd "
            "cluster keeps serving while one member's disk stalls"
        )
    elif other:
        judgement = _judgement(own, other) or _choice_by_latency(report, is_compared=True)
    elif own[-1].limited_by_generator:
        judgement = _choice_by_latency(report, is_compared=False)
    else:
        judgement = "The disk did not stall in this run"
    report.verdict = f"{judgement}. {_comparison(own, other) if other else _figures(own)}."


def _choice_by_latency(report: Report, *, is_compared: bool) -> str:
    """Say what to choose when the rates cannot, because the load generator has limited them."""
    if report.fsync_ms >= _SLOW_SYNC_MS:
        choice = f"Choose zetcd, because it is faster where syncs take {_SLOW_SYNC_MS} ms or more"
    else:
        verb = "Choose etcd unless" if is_compared else "Choose zetcd only if"
        choice = f"{verb} this disk stalls at other times, because its syncs are fast and none stalled in this run"
    return f"{choice}. The load generator limited the rates"


def _figures(own: Sequence[Row]) -> str:
    return (
        f"With {MANY_CLIENTS} clients, zetcd completes {_number(own[-1].puts_per_second)} puts per second; a single "
        f"client's put takes {_number(own[0].median_ms)} ms"
    )


def _rows_of(report: Report, system: str) -> list[Row]:
    """Return a system's rows on the disk as it is: first for one client, and last for many."""
    return [each for each in report.rows if each.system == system and not each.delay_ms]


def _judgement(own: Sequence[Row], other: Sequence[Row]) -> str | None:
    """Say which system did better, or return None if the load generator was too slow to tell."""
    if _failed(own) > _failed(other):
        return "etcd fails fewer puts on this disk"
    if not own[-1].puts_per_second and not other[-1].puts_per_second:
        return "Neither system copes with this disk"
    # A rate that the generator limited is only a lower bound, so it can neither lose nor tie.
    slower, faster = sorted((own[-1], other[-1]), key=lambda row: row.puts_per_second)
    is_close = faster.puts_per_second < _CLEAR_FACTOR * slower.puts_per_second
    if slower.limited_by_generator or (is_close and faster.limited_by_generator):
        return None
    if is_close:
        return "etcd is about as good on this disk"
    return "zetcd helps on this disk" if faster is own[-1] else "etcd is better on this disk"


def _comparison(own: Sequence[Row], other: Sequence[Row]) -> str:
    text = (
        f"With {MANY_CLIENTS} clients, zetcd completes {_number(own[-1].puts_per_second)} puts per second and etcd "
        f"{_number(other[-1].puts_per_second)}; a single client's put takes {_number(own[0].median_ms)} ms with zetcd "
        f"and {_number(other[0].median_ms)} ms with etcd"
    )
    if _failed(own) or _failed(other):
        text += f"; {_failed(own):,} puts failed with zetcd and {_failed(other):,} with etcd"
    return text


def _failed(rows: Sequence[Row]) -> int:
    return sum(each.failed for each in rows)


def _notes(report: Report) -> Iterator[str]:
    if report.load_per_core > 1:
        yield f"The machine was busy (load average {report.load_per_core:g} per core), which distorts the results."
    if any(_PUTS_MIN * (each.median_ms or 0) > 1000 * report.seconds for each in report.rows):
        yield "Some loads were too short for such slow puts, which understates their rate. Raise --seconds."
    if any(each.limited_by_generator for each in report.rows):
        yield "The load generator was the limit in the rows marked with *, so the member may be able to do more."


def text_of(report: Report) -> str:
    """Format the report for people."""
    rows = [
        (
            each.system,
            str(each.delay_ms),
            str(each.clients),
            "*" * each.limited_by_generator + _number(each.puts_per_second),
            _number(each.median_ms),
            _number(each.p99_ms),
            f"{each.failed:,}",
        )
        for each in report.rows
    ]
    versions = " and ".join(f"{system} {version}" for system, version in report.versions.items())
    is_delayed = any(each.delay_ms for each in report.rows)
    lines = [
        f"An fsync in {report.directory} takes {_number(report.fsync_ms)} ms (median).",
        f"The longest took {_number(report.longest_fsync_ms)} ms{', apart from the added delays' * is_delayed}.",
        f"Puts of {VALUE_BYTES} bytes on a single member of {versions}:",
        draw(_COLUMNS, rows).decode().rstrip(),
        *report.notes,
        "",
        report.verdict,
    ]
    return "\n".join(lines)


def _number(value: float | None) -> str:
    if value is None:
        return "-"
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"
