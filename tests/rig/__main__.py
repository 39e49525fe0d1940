"""Runs scenarios on this tree, on earlier releases and on etcd, and compares what they cost the clients."""

from __future__ import annotations

import argparse
import multiprocessing
import shutil
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from bench.peers.build import BuildUnavailable, build_program
from bench.report.publishing import directory_of, save_blocks
from tests.compatibility.record import PREVIOUS_RELEASE, RELEASES
from tests.rig import layouts, report, systems, table
from tests.rig.comparison import compare
from tests.rig.judge import RUNS_MAX, Judge, Run, has_crashed, is_incomplete
from tests.rig.run import Scenario
from tests.rig.saved import Saved
from tests.rig.stories import STORIES, errors_in
from zetcd.common.compiled import is_compiled

_SYSTEMS = ("tree", "etcd", *RELEASES)


class CannotStart(Exception):
    """Raised when the command line asks for something that cannot be done here."""


def _positive(text: str) -> int:
    if not text.isdecimal() or not int(text):
        raise argparse.ArgumentTypeError(f"{text!r} must be an integer of at least 1")
    return int(text)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tests.rig", description=__doc__)
    commands = parser.add_subparsers(required=True)

    def command(name: str, function, *compared: str, jobs: int = 1):
        own = commands.add_parser(name, help=function.__doc__)
        own.set_defaults(function=function)
        add = own.add_argument
        if compared:
            add(
                "--systems",
                nargs="+",
                choices=_SYSTEMS,
                default=compared,
                help="the first is assessed",
            )
            add("--seed", type=_positive, default=1)
            add("--count", type=_positive, help="the number of scenarios that are drawn")
            add("--jobs", type=_positive, default=jobs, help="the scenarios that run at once")
            add(
                "--runs",
                type=int,
                choices=(1, RUNS_MAX),
                default=RUNS_MAX,
                help="1 repeats nothing",
            )
            add("--keep", action="store_true", help="keep the logs even if there is no difference")
            add("--list", action="store_true", help="print the scenarios without running them")
        return add

    add = command("compare", _compare, "tree", PREVIOUS_RELEASE)
    add("--cell", nargs="+", default=[], help="EVENT/CONDITION, or only an event or a condition")
    add("--fresh", action="store_true", help="also run the cells whose results are saved")
    add("--sources", action="store_true", help="run every system uncompiled")
    add("--publish", action="store_true", help="write the manual's table, and judge nothing")
    add = command("layouts", _layouts, "tree", "etcd", PREVIOUS_RELEASE, jobs=2)
    add("--case", nargs="+", choices=layouts.CASES, help="run named layouts instead of seeds")
    add("--seconds", type=_positive, help="the duration of the fault")
    for row, values in layouts.ROWS.items():
        add(f"--{row}", choices=values, help="use this value in every layout")
    add = command("load", _load)
    add("--match", default="", help="only stories with this in their name")
    add("--size", type=_positive, help="instead of the full size")
    add("--store", choices=("etcd", "zetcd"), help="only this one")
    return parser


def _compare(options: argparse.Namespace) -> int:
    """Try every event under every condition."""
    if unknown := [each for each in options.cell if not table.matching([each])]:
        raise CannotStart(f"--cell is {unknown[0]!r}; --list prints the cells")
    names = table.matching(options.cell) or list(table.CELLS)
    names = table.draw(names, options.seed, options.count or len(names))
    if options.list:
        print(*names, sep="\n")
        return 0
    if "tree" in options.systems and not options.sources and not is_compiled():
        raise CannotStart("this tree is not compiled; use `make suite NAME=compare`, or --sources")
    if len(options.systems) == 1:
        raise CannotStart("--systems names one system; it must name at least two")
    if options.publish and (options.systems != ["tree", "etcd"] or names != list(table.CELLS)):
        raise CannotStart("--publish needs --systems tree etcd, and every cell")
    compared = _systems(options.systems, is_compiled=not options.sources)
    scenarios = {name: table.CELLS[name] for name in names}
    saved = Saved(compared, repeats=options.runs > 1)
    results = _run_all(scenarios, compared, table.JUDGE, options, saved)
    print(f"\n{report.grid(results, table.JUDGE)}")
    if options.publish and not any(map(has_crashed, results.values())):
        blocks = {"events": report.published(results)}
        save_blocks(directory_of("events"), "python -m tests.rig", blocks, is_tls=False)
        return 0
    return _exit_code(results, table.JUDGE, [each.name for each in compared])


def _layouts(options: argparse.Namespace) -> int:
    """Impair the disks of deployments that seeds choose."""
    seeds = range(options.seed, options.seed + (options.count or 1))
    named = {name: layouts.CASES[name] for name in options.case or ()}
    chosen = named or {f"seed-{seed}": layouts.draw(seed) for seed in seeds}
    fixed = {row: value for row in (*layouts.ROWS, "seconds") if (value := getattr(options, row))}
    chosen = {name: replace(layout, **fixed) for name, layout in chosen.items()}
    scenarios = {f"{name} {layout}": layout.scenario() for name, layout in chosen.items()}
    if options.list:
        print(*scenarios, sep="\n")
        return 0
    compared = _systems(options.systems, is_compiled=is_compiled())
    return _exit_code(
        _run_all(scenarios, compared, layouts.JUDGE, options), layouts.JUDGE, ["etcd"]
    )


def _load(options: argparse.Namespace) -> int:
    """Run bursts of load on etcd and then on zetcd, which must return no errors."""
    stories = [each for each in STORIES if options.match in each.name]
    if not stories:
        raise CannotStart(f"--match is {options.match!r}, which no story has in its name")
    failed = []
    for story in stories:
        size = options.size or story.full
        for store in [options.store] if options.store else ["etcd", "zetcd"]:
            system = systems.etcd() if store == "etcd" else systems.TREE
            with tempfile.TemporaryDirectory() as logs:
                outcome = story.tell(size, system, Path(logs))
            print(f"{story.name:26}{size:>7} {store:6}{errors_in(outcome):>6} errors, ", end="")
            print(*outcome.notes, sep="\n    ", flush=True)
            failed += [story.name] * (store == "zetcd" and errors_in(outcome) > 0)
    print(f"Failed: {', '.join(failed)}" if failed else "Passed.")
    return int(bool(failed))


def _systems(names: list[str], *, is_compiled: bool) -> list[systems.System]:
    for reason in filter(None, (systems.release_missing(x) for x in names if x in RELEASES)):
        raise CannotStart(reason)
    build_program("clients")
    build_program("stories")
    print(f"Comparing {', '.join(names)}, {'compiled' if is_compiled else 'from the sources'}.")
    print("Each client's column shows its failed calls, and what it lost.\n", flush=True)
    return systems.named(names, is_compiled=is_compiled)


def _run_all(
    scenarios: dict[str, Scenario],
    compared: list[systems.System],
    judge: Judge,
    options: argparse.Namespace,
    saved: Saved | None = None,
) -> dict[str, list[Run]]:
    def run_one(number: int, name: str) -> list[Run]:
        began, progress = time.monotonic(), f"[{number}/{len(scenarios)}] {name}"
        if saved and not options.fresh and (runs := saved.load(name)):
            print(f"{progress}: {report.conclusion(runs, judge)}, saved earlier", flush=True)
            return runs
        logs = Path(tempfile.mkdtemp(prefix="zetcd-rig-"))
        runs = compare(scenarios[name], compared, judge, logs, options.runs)
        if saved:
            saved.store(name, runs)
        verdict = report.conclusion(runs, judge)
        text = (
            f"{progress}: {verdict}, in {time.monotonic() - began:.0f} s\n{report.details(runs)}\n"
        )
        if options.keep or verdict != "ok":
            text += f"  The logs are in {logs}\n"
        else:
            shutil.rmtree(logs)
        print(text, flush=True)
        return runs

    pool = ThreadPoolExecutor(options.jobs)
    try:
        jobs = {name: pool.submit(run_one, at, name) for at, name in enumerate(scenarios, 1)}
        results = {name: job.result() for name, job in jobs.items()}
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
        for process in multiprocessing.active_children():
            process.terminate()
        pool.shutdown()
    print(report.summary(results, judge))
    print(f"\n{report.losses(results, {name: x.spared for name, x in scenarios.items()})}")
    return results


def _exit_code(results: dict[str, list[Run]], judge: Judge, decisive: list[str]) -> int:
    failed = [
        name
        for name, runs in results.items()
        if has_crashed(runs) or any(judge.worse(runs, x) for x in decisive)
    ]
    incomplete = [name for name, runs in results.items() if is_incomplete(runs)]
    if failed:
        print(f"\nFailed: {', '.join(failed)}")
        return 1
    if incomplete:
        reason = report.conclusion(results[incomplete[0]], judge)
        print(f"\n{len(incomplete)} of {len(results)} have no result. {incomplete[0]}: {reason}")
        return 2
    print("\nPassed.")
    return 0


def main() -> int:
    options = _parser().parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        return options.function(options)
    except (CannotStart, BuildUnavailable) as error:
        print(error, file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 128 + signal.SIGINT


if __name__ == "__main__":
    sys.exit(main())
