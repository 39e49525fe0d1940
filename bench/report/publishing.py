"""Publishes a run: keeps its small files in git, and writes its tables and plot into the documents.

``<!-- bench: begin -->`` and ``<!-- bench: end -->`` stand in docs/performance.md, which has all tables, and in
README.md, which has the plot of the sweep and four of its workloads.
The text between them comes from the summaries in ``bench/results``.
"""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from itertools import takewhile
from pathlib import Path

import msgspec

from bench.report.tables import NAMES, NOTHING, instrument_table, number, ratio
from bench.results import Session, SweepPoint
from bench.summary import Line, lines_of
from bench.workloads import delayed_name

BEGIN = "<!-- bench: begin -->"
END = "<!-- bench: end -->"
SUMMARY = "summary.json"
_PUBLISHED = "bench/results"
_PLOT = "slow-disk.svg"
#: Marks a line with a result that may be wrong.
_DOUBTED = "\\*"
_DELAYED = "In a line with `+5ms`, each fdatasync of all members takes 5 ms longer."
_WHOSE = {"leader": "the leader's", "follower": "one follower's", "all": "every member's"}
#: The workloads of the headline, in plain words: two that zetcd loses, and two that it wins.
HEADLINE = {
    "put-1": "one client puts",
    "put-1+5ms": "one client puts, and each sync takes 5 ms longer",
    "put-100": "100 clients put",
    "get-100": "100 clients get",
}


class Summary(msgspec.Struct, frozen=True):
    """What the documents show of one run: no histograms, so that it can stay in git."""

    #: When, where and how it was measured.
    caption: str
    #: Lines of Markdown: tables with their two lines of heading; empty = not measured.
    workloads: list[str]
    sweep: list[str]
    instrument: list[str] = []


def summary_of(session: Session) -> Summary:
    """Return the summary of a run."""
    # The runs without a delay are only there to check the instrument.
    lines = [each for each in lines_of(session) if not each.workload.endswith(delayed_name("", 0))]
    return Summary(
        made_with(session),
        workload_table(lines).splitlines() if lines else [],
        sweep_tables(session.sweep).splitlines(),
        _instrument(session),
    )


def _instrument(session: Session) -> list[str]:
    costs = [
        f"{cost} for {workload} on {system}"
        for workload, system, cost in instrument_table(session).rows
    ]
    said = "With a delay of 0 ms, the rates were these shares of an untouched cluster's:"
    return [said, f"{'; '.join(costs)}."] if costs else []


def write_summary(session: Session, directory: Path) -> None:
    """Write the summary of a run beside its report."""
    text = msgspec.json.format(msgspec.json.encode(summary_of(session)), indent=1)
    (directory / SUMMARY).write_bytes(text + b"\n")


def _summaries(directory: Path) -> dict[str, Summary]:
    return {
        file.parent.name: msgspec.json.decode(file.read_bytes(), type=Summary)
        for file in sorted(directory.glob(f"*/{SUMMARY}"))
    }


def publish(directory: Path, root: Path) -> list[Path]:
    """Publish the runs in ``directory`` in the repository ``root``; return what was written.

    A published run that ``directory`` lacks stays, with its own caption.

    Raises:
        ValueError: there are no results, or a document has no place for them.
    """
    names = list(_summaries(directory))
    if not names:
        raise ValueError(
            f"no results in {directory}: expected short/{SUMMARY} or sweep/{SUMMARY}; "
            "`python -m bench report` writes them from results.json"
        )
    written = []
    if directory.resolve() != (root / _PUBLISHED).resolve():
        written += [_keep(directory / name, root / _PUBLISHED / name) for name in names]
        if "sweep" in names:
            written += _keep_plot(directory / "sweep" / _PLOT, root / "docs/images" / _PLOT)
    for document, text in documents(root).items():
        document.write_text(text)
        written.append(document)
    return written


def _keep(run: Path, target: Path) -> Path:
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir(parents=True)
    for file in (run / SUMMARY, *run.glob("*.csv")):
        shutil.copy(file, target)
    return target


def _keep_plot(plot: Path, target: Path) -> list[Path]:
    """Replace the plot. The old one goes even if there is no new one: the caption is the new run's."""
    target.unlink(missing_ok=True)
    target.parent.mkdir(exist_ok=True)
    return [Path(shutil.copy(plot, target))] if plot.exists() else []


def documents(root: Path) -> dict[Path, str]:
    """Return the text that each document has with the published results."""
    parts = _summaries(root / _PUBLISHED)
    has_plot = (root / "docs/images" / _PLOT).exists()
    blocks = {
        root / "README.md": headline_of(parts, f"docs/images/{_PLOT}" if has_plot else ""),
        root / "docs/performance.md": figures_of(parts, f"images/{_PLOT}" if has_plot else ""),
    }
    return {file: replaced(file.read_text(), text, file.name) for file, text in blocks.items()}


def replaced(text: str, figures: str, name: str) -> str:
    """Return a document with new figures between its marks.

    Raises:
        ValueError: the marks are not there.
    """
    before, begin, rest = text.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not begin or not end:
        raise ValueError(f"{name} has no {BEGIN} … {END}")
    return f"{before}{BEGIN}\n{figures}\n{END}{after}"


def headline_of(parts: dict[str, Summary], plot: str) -> str:
    """Return the plot of the sweep, its result in words, and a few of its workloads; all are of one run.

    ``plot`` is the address of the plot, if there is one.
    """
    sweep = parts.get("sweep")
    if sweep is None:
        return ""
    blocks = [*_picture(plot), _slow_leader(sweep.sweep), _headline_table(sweep.workloads)]
    return "\n\n".join(filter(None, [*blocks, f"Measured on {sweep.caption.removesuffix(':')}."]))


def _cells(row: str) -> list[str]:
    return [each.strip() for each in row.strip("|").split("|")]


def _workload_of(row: str) -> str:
    return _cells(row)[0].removesuffix(_DOUBTED)


def _slow_leader(tables: Sequence[str]) -> str:
    """Return what both systems did at the longest delay of the leader's disk."""
    if not tables or _WHOSE["leader"] not in tables[0]:
        return ""
    rows = [_cells(row) for row in takewhile(bool, tables[2:])]
    both = [row for row in rows if len(row) == 9 and NOTHING not in row]
    if not both:
        return ""
    delay, theirs, _, _, _, ours, share, _, _ = both[-1]
    return (
        f"With {delay} ms added to each sync of the leader's disk, zetcd serves {ours} puts a second, "
        f"{share} of its healthy rate. etcd serves {theirs.removesuffix('.0')}."
    )


def _headline_table(workloads: Sequence[str]) -> str:
    found = {_workload_of(row): _cells(row) for row in workloads[2:]}
    rows = [
        f"| {words} | {' | '.join(found[name][1:4])} |"
        for name, words in HEADLINE.items()
        if name in found
    ]
    head = [
        "| Calls a second over gRPC | etcd | zetcd | Ratio, with its range |",
        "| --- | --: | --: | --: |",
    ]
    return "\n".join(head + rows) if rows else ""


def figures_of(parts: dict[str, Summary], plot: str) -> str:
    """Return all tables and the plot; ``plot`` is its address, if there is one.

    A workload that both runs have measured stands only in the table of throughput.
    """
    sweep, blocks, shown = parts.get("sweep"), [], set()
    if "short" in parts:
        blocks += _workloads("Throughput", "short", parts["short"], parts["short"].workloads)
        shown = set(map(_workload_of, parts["short"].workloads[2:]))
    if sweep is not None:
        rows = [row for row in sweep.workloads[2:] if _workload_of(row) not in shown]
        table = sweep.workloads[:2] + rows if rows else []
        blocks += _workloads("Slow disks", "sweep", sweep, table)
        blocks += [_DELAYED] if rows else []
        blocks += [*_picture(plot), "\n".join(sweep.sweep), "\n".join(sweep.instrument)]
    return "\n\n".join(filter(None, blocks))


def _workloads(title: str, part: str, summary: Summary, table: Sequence[str]) -> list[str]:
    blocks = [f"**{title}.** {summary.caption}", "\n".join(table)]
    if any(_DOUBTED in row for row in table):
        why = f"`{_PUBLISHED}/{part}/workloads.csv` gives the reason"
        blocks.append(f"{_DOUBTED} A result of this line may be inexact; {why}.")
    return blocks


def _picture(plot: str) -> list[str]:
    return [f"![Throughput, latency and elections while disks become slow]({plot})"] if plot else []


def made_with(session: Session) -> str:
    """Return when, where and how a run was measured."""
    machine, versions = session.machine, session.versions
    release, *build = versions.get("zetcd", "?").split()
    facts = [
        f"{machine.get('cores', '?')} cores ({machine.get('processor', '?')})",
        f"zetcd {release} {'compiled' if 'compiled' in build else 'from sources'}",
        f"Python {versions.get('Python', '?').rpartition(' ')[2]}",
        f"etcd {versions.get('etcd', '?').removeprefix('v')}",
    ]
    return f"{session.started[:10]}, {', '.join(facts)}, made with `{session.command}`:"


def workload_table(lines: Sequence[Line]) -> str:
    """Return rates and ratios, a line for each workload."""
    by_name = {(line.workload, line.system): line for line in lines}
    rows = [
        "| per second | etcd | zetcd, gRPC | | zetcd, ZeroMQ | |",
        "| --- | --: | --: | --: | --: | --: |",
    ]
    for workload in dict.fromkeys(line.workload for line in lines):
        cells = []
        for system in ("etcd", "zetcd", "zetcd-native"):
            line = by_name.get((workload, system))
            cells.append(number(line.rate.median) if line and line.rate else NOTHING)
            if system != "etcd":
                cells.append(ratio(line.rate_ratio) if line else NOTHING)
        doubted = any(line.doubts for line in lines if line.workload == workload)
        rows.append(f"| {workload}{_DOUBTED if doubted else ''} | {' | '.join(cells)} |")
    return "\n".join(rows)


def sweep_tables(points: Sequence[SweepPoint]) -> str:
    """Return throughput and elections: a table for each set of slow disks, with a line for each delay."""
    groups = ([point for point in points if point.who == who] for who in _WHOSE)
    return "\n\n".join(_sweep_table(own) for own in groups if own)


def _sweep_table(own: Sequence[SweepPoint]) -> str:
    systems = [name for name in ("etcd", "zetcd") if any(p.system == name for p in own)]
    heads = [f"{NAMES[system]} puts/s | of healthy | elections | failed" for system in systems]
    rows = [
        f"| ms added to {_WHOSE[own[0].who]} fdatasync | {' | '.join(heads)} |",
        f"| --: |{' --: | --: | --: | --: |' * len(systems)}",
    ]
    found = {(point.system, point.delay_ms): point for point in own}
    for delay_ms in sorted({point.delay_ms for point in own}):
        cells = [_sweep_cells(found, system, delay_ms) for system in systems]
        rows.append(f"| {delay_ms:,} | {' | '.join(cells)} |")
    return "\n".join(rows)


def _sweep_cells(found: dict[tuple[str, int], SweepPoint], system: str, delay_ms: int) -> str:
    point, healthy = found.get((system, delay_ms)), found.get((system, 0))
    if point is None or point.failure:
        return f"{NOTHING} | {NOTHING} | {NOTHING} | {NOTHING}"
    rate = point.throughput.rate
    share = (
        f"{rate / healthy.throughput.rate:.0%}" if healthy and healthy.throughput.rate else NOTHING
    )
    return f"{number(rate)} | {share} | {point.elections} | {point.failed}"
