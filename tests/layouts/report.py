"""Formats the results as tables."""

from __future__ import annotations

from tests.layouts.verdict import TOLERANCES, Counts, Outcome, Run, is_incomplete, worse_than


def details(runs: list[Run]) -> str:
    """Return the failed calls and the losses of each client in each run."""
    names = max((list(each.clients) for run in runs for each in run.values()), key=len)
    rows = [["run", "system", "store", *names, "slowest call"]]
    for number, run in enumerate(runs, 1):
        for system, outcome in run.items():
            counts = outcome.clients.values()
            cells = [_cell(each) for each in counts] or ["-"] * len(names)
            last = f"{max(c.slowest_seconds for c in counts):.1f} s" if counts else "did not finish"
            rows.append([str(number), system, outcome.stores or "-", *cells, last])
    return _table(rows)


def summary(results: dict[str, list[Run]], systems: list[str]) -> str:
    """Return one row for each layout, and the layouts in which each other system was better."""
    rows = [["layout", *systems, "runs", "verdict"]]
    for title, runs in results.items():
        totals = [_totals([run[each] for run in runs if each in run]) for each in systems]
        rows.append([title, *totals, str(len(runs)), conclusion(runs)])
    lines = [
        "Failed calls / lost leases / ended watches / surprised clients, in the first finished run:",
        _table(rows),
    ]
    for other in systems[1:]:
        found = {title: worse_than(runs, other) for title, runs in results.items()}
        better = [f"  {title}: {', '.join(ways)}" for title, ways in found.items() if ways]
        lines += ["", f"{other} was better in {len(better)} of {len(results)} layouts.", *better]
    return "\n".join(lines)


def conclusion(runs: list[Run]) -> str:
    parts = [f"worse than {each}" for each in runs[0] if worse_than(runs, each)]
    killed = {system for run in runs for system, each in run.items() if each.oom_kills}
    parts += [f"{system} ran out of memory" for system in sorted(killed)]
    if is_incomplete(runs):
        parts.append("incomplete")
    elif not all(each.clients for run in runs for each in run.values()):
        parts.append("a run did not finish")
    return ", ".join(parts) or ("ok" if len(runs) == 1 else "noise")


def _cell(counts: Counts) -> str:
    losses = " lease" * counts.lost_leases + " watch" * counts.ended_watches
    return f"{counts.failed_calls}/{counts.calls}{losses}" + " surprise" * counts.surprises


def _totals(outcomes: list[Outcome]) -> str:
    first = next((each for each in outcomes if each.clients), None)
    return "/".join(str(first.total(each)) for each in TOLERANCES) if first else "-"


def _table(rows: list[list[str]]) -> str:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join("  " + "  ".join(map(str.ljust, row, widths)).rstrip() for row in rows)
