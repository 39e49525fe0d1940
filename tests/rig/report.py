"""Formats the results as tables."""

from __future__ import annotations

from bench.report.markdown import markdown
from bench.report.tables import out_of
from tests.rig.judge import Judge, Outcome, Run, has_crashed, is_incomplete

_TOTALS = ("failed_calls", "lost_leases", "ended_watches", "surprises", "elections")
#: The entries of a strike that are not clients.
_NO_CLIENTS = ("cluster", "moves")


def details(runs: list[Run]) -> str:
    """Return the failed calls and the losses of each client in each run."""
    finished = [each for run in runs for each in run.values() if each.strikes]
    names = [name for each in finished[:1] for name in each.strikes[0] if name not in _NO_CLIENTS]
    rows, remarks = [["run", "system", *names, "elections", "pauses"]], []
    for number, run in enumerate(runs, 1):
        for system, each in run.items():
            said = filter(None, (each.error, *each.crashes, *each.notes))
            remarks += [f"  run {number}, {system}: {text}" for text in said]
            if each.strikes:
                pauses = " ".join(f"{x:.1f}" for x in each.samples("cluster", "pause"))
                cells = [_cell(each, name) for name in names]
                rows.append([str(number), system, *cells, str(each.total("elections")), pauses])
    return "\n".join([table(rows), *remarks])


def summary(results: dict[str, list[Run]], judge: Judge) -> str:
    """Return one row for each scenario."""
    systems = list(next(iter(results.values()))[0])
    rows = [["scenario", *systems, "runs", "verdict"]]
    for title, runs in results.items():
        totals = [_totals([run[each] for run in runs if each in run]) for each in systems]
        rows.append([title, *totals, str(len(runs)), conclusion(runs, judge)])
    legend = (
        "Failed calls / lost leases / ended watches / surprises / elections, and the mean pause"
    )
    return f"{legend}, in the first finished run:\n{table(rows)}"


def losses(results: dict[str, list[Run]], spared: dict[str, list[str]]) -> str:
    """Return the scenarios in which the first system lost a lease, or failed a call of a ``spared`` client."""
    rows = []
    for title, runs in results.items():
        finished = [ours for ours, *_ in (run.values() for run in runs) if ours.strikes]
        leases = sum(each.total("lost_leases") for each in finished)
        calls = sum(each.total("failed_calls", x) for each in finished for x in spared[title])
        if leases or calls:
            rows.append([title, str(leases), str(calls), str(len(finished))])
    heads = ["scenario", "lost leases", "failed calls at members that were not hit", "runs"]
    found = f"\n{table([heads, *rows])}" if rows else " none"
    return f"Losses of the first system, whatever the verdict:{found}"


def grid(results: dict[str, list[Run]], judge: Judge) -> str:
    """Return the verdicts of cells that are named EVENT/CONDITION, with a row for each event."""
    verdicts = {
        tuple(name.split("/")): conclusion(runs, judge).partition(" (")[0]
        for name, runs in results.items()
    }
    events, conditions = (list(dict.fromkeys(each)) for each in zip(*verdicts, strict=True))
    rows = [[event, *(verdicts.get((event, each), "-") for each in conditions)] for event in events]
    return table([["", *conditions], *rows])


def published(results: dict[str, list[Run]]) -> str:
    """Return the manual's table of this tree beside etcd, from the first run of each cell."""
    columns = {
        "Failed calls": lambda x: out_of(x.total("failed_calls"), x.total("calls")),
        "Lost leases": lambda x: f"{x.total('lost_leases'):,}",
        "Ended watches": lambda x: f"{x.total('ended_watches'):,}",
        "Pause, s": lambda x: f"{x.total('pause'):.1f}",
    }
    rows = []
    for name, (run, *_) in results.items():
        both = (run["etcd"], run["tree"])
        cells = [
            " / ".join(cell(x) if x.strikes else "unfinished" for x in both)
            for cell in columns.values()
        ]
        rows.append([f"`{name}`", str(max(len(x.strikes) for x in both)), *cells])
    return markdown(["Event and condition (etcd / zetcd)", "Strikes", *columns], rows)


def conclusion(runs: list[Run], judge: Judge) -> str:
    found = {each: judge.worse(runs, each) for each in runs[0]}
    parts = [f"worse than {each} ({', '.join(ways)})" for each, ways in found.items() if ways]
    parts += ["crashed"] * has_crashed(runs)
    if errors := [each.error for run in runs for each in run.values() if not each.strikes]:
        parts.append(f"{'could not run' if is_incomplete(runs) else 'repeated'} ({errors[-1]})")
    return ", ".join(parts) or ("ok" if len(runs) == 1 else "noise")


def _cell(outcome: Outcome, client: str) -> str:
    losses = {"lease": "lost_leases", "watch": "ended_watches", "surprise": "surprises"}
    counted = (
        f" {word}={n}" for word, each in losses.items() if (n := outcome.total(each, client))
    )
    return f"{outcome.total('failed_calls', client)}/{outcome.total('calls', client)}{''.join(counted)}"


def _totals(outcomes: list[Outcome]) -> str:
    first = next((each for each in outcomes if each.strikes), None)
    if first is None:
        return "-"
    return "/".join(str(first.total(each)) for each in _TOTALS) + f" {first.total('pause'):.1f} s"


def table(rows: list[list[str]]) -> str:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join(
        "  " + "  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in rows
    )
