"""Compares this tree with etcd and with the previous release on slow disks, in layouts that seeds choose."""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import replace
from pathlib import Path

import zetcd
from bench.peers.build import BuildUnavailable
from bench.systems.device import device_missing
from tests.layouts import report
from tests.layouts.comparison import compare, prepare
from tests.layouts.layout import CASES, ROWS, Layout, draw
from tests.layouts.verdict import (
    ETCD,
    RULE,
    RUNS_MAX,
    SYSTEMS,
    TREE,
    Run,
    is_incomplete,
    worse_than,
)


def _positive(text: str) -> int:
    if not text.isdecimal() or not int(text):
        raise argparse.ArgumentTypeError(f"{text!r} must be an integer of at least 1")
    return int(text)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tests.layouts", description=__doc__)
    add = parser.add_argument
    add("--seed", type=_positive, default=1, help="the first seed")
    add("--count", type=_positive, default=1, help="the number of seeds")
    add("--case", nargs="+", choices=CASES, help="run named layouts instead of seeds")
    add("--jobs", type=_positive, default=2, help="the number of layouts that run at once")
    add("--systems", nargs="+", choices=SYSTEMS, default=SYSTEMS, help="the first one is assessed")
    for row, values in ROWS.items():
        add(f"--{row}", choices=values, help="use this value in every layout")
    add("--seconds", type=_positive, help=f"the duration of the fault (default: {Layout.seconds})")
    add("--runs", type=int, choices=(1, RUNS_MAX), default=RUNS_MAX, help="1 disables repetition")
    add("--keep", action="store_true", help="keep the logs even if there is no difference")
    add("--list", action="store_true", help="print the layouts without running them")
    return parser


def _layouts(options: argparse.Namespace) -> dict[str, Layout]:
    seeds = range(options.seed, options.seed + options.count)
    named = {name: CASES[name] for name in options.case or ()}
    chosen = named or {f"seed-{seed}": draw(seed) for seed in seeds}
    fixed = {row: value for row in (*ROWS, "seconds") if (value := getattr(options, row))}
    return {name: replace(layout, **fixed) for name, layout in chosen.items()}


def _run(name: str, layout: Layout, options: argparse.Namespace) -> tuple[list[Run], str]:
    logs = Path(tempfile.mkdtemp(prefix=f"zetcd-layout-{name}-"))
    runs = compare(layout, options.systems, logs, options.runs)
    conclusion = report.conclusion(runs)
    text = f"{name} {layout}: {conclusion}\n{report.details(runs)}\n"
    if options.keep or conclusion != "ok":
        return runs, f"{text}  The logs are in {logs}\n"
    shutil.rmtree(logs)
    return runs, text


def _run_all(layouts: dict[str, Layout], options: argparse.Namespace) -> dict[str, list[Run]]:
    pool = ThreadPoolExecutor(options.jobs)
    try:
        jobs = {f"{name} {x}": pool.submit(_run, name, x, options) for name, x in layouts.items()}
        for number, job in enumerate(as_completed(jobs.values()), 1):
            print(f"[{number}/{len(jobs)}] {job.result()[1]}", flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
    return {title: job.result()[0] for title, job in jobs.items()}


def main() -> int:
    parser = _parser()
    options = parser.parse_args()
    layouts = _layouts(options)
    if options.list:
        print(*(f"{name} {layout}" for name, layout in layouts.items()), sep="\n")
        return 0
    if reason := device_missing():
        parser.error(reason)
    print(f"Comparing {', '.join(options.systems)}. A run takes about a minute.\n{RULE}")
    print(f"The system {TREE} runs the package in {Path(zetcd.__file__).parent}.")
    print("Each cell shows a client's failed calls, and what the client lost.\n", flush=True)
    try:
        prepare(options.systems)
    except BuildUnavailable as error:
        parser.error(str(error))
    results = _run_all(layouts, options)
    print(report.summary(results, options.systems))
    if any(worse_than(runs, ETCD) for runs in results.values()):
        return 1
    return 2 if any(map(is_incomplete, results.values())) else 0


if __name__ == "__main__":
    sys.exit(main())
