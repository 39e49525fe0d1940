"""`python -m bench production`: a busy host, an idle member, long lists and disks that suddenly become slow.

one     a single member's puts while every core is busy, its memory, the time of a command, and its throughput
three   three members' idle CPU, their puts at everyday rates, and their throughput and elections when saturated
lists   the time to list all values: in pages from three members, whole, as a stream, only the keys, and by a watch
sudden  the puts that fail when the disks of all three members go from fast to 1 s per request; needs root

Each figure is the median of the rounds, and each count is their total.
"""

from __future__ import annotations

import argparse
import sys
import time
from pathlib import Path

from bench import builds, tls
from bench.drivers import DriverFailed
from bench.guard import RUNS_DIR, Refused, existing_directory, interruptible, only_one
from bench.production.parts import PARTS, Plan
from bench.production.report import blocks_of, comparison
from bench.report.publishing import directory_of, save_blocks
from bench.session import ETCD, ZETCD, Options, order_of
from bench.systems import ClusterFailed
from bench.systems.device import device_missing
from zetcd.health.verdict.text import table


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("parts", nargs="*", metavar="PART", default=list(PARTS), help="default: all")
    add("--rounds", type=int, default=3)
    add("--seconds", type=float, default=2.5, help="of each load")
    add("--values", type=int, default=20_000, help="in each list")
    add("--slow-seconds", type=float, default=40.0, help="how long slow disks receive puts")
    add("--slow-value-bytes", type=int, default=500, help="the size of those puts")
    add("--systems", help="by comma; default: etcd, zetcd and every --build")
    builds.add_argument(parser)
    tls.add_argument(parser)
    add("--base-port", type=int, default=25_000)
    add("--dir", type=existing_directory, default=RUNS_DIR, help="where members keep their files")
    add("--output", type=Path, help="directory of the run; default: bench-results/…")
    return parser


def _plan(given: argparse.Namespace) -> Plan:
    for name in ("rounds", "seconds", "values", "slow_seconds", "slow_value_bytes"):
        if not (value := getattr(given, name)) > 0:
            raise ValueError(f"--{name.replace('_', '-')} is {value}; it must be above 0")
    others = builds.parse(given.build)
    known = (ETCD, ZETCD, *others)
    systems = tuple(given.systems.split(",")) if given.systems else known
    for kind, names, choices in (("part", given.parts, PARTS), ("system", systems, known)):
        if unknown := [each for each in names if each not in choices]:
            raise ValueError(f"no such {kind}: {unknown[0]!r}; choose from {', '.join(choices)}")
    options = Options(
        rounds=given.rounds,
        seconds=given.seconds,
        warmup_seconds=0.5,
        base_port=given.base_port,
        runs_dir=given.dir.absolute(),
        systems=systems,
        is_tls=given.is_tls,
        builds=others,
    )
    return Plan(options, given.values, given.slow_seconds, given.slow_value_bytes)


def _run_part(part: str, plan: Plan, output: Path | None) -> None:
    options, rounds, name = plan.options, [], f"production-{part}"
    if part == "sudden" and (missing := device_missing()):
        print(f"{part} was not measured: {missing}")
        return
    for number in range(options.rounds):
        elapsed = time.monotonic() - options.begun
        print(f"{elapsed:5.0f} s  {part}, round {number + 1} of {options.rounds}", file=sys.stderr)
        rounds.append(PARTS[part](order_of(options.systems, number), plan))
    print(*table(list(comparison(part, rounds, plan))), "", sep="\n", flush=True)
    if blocks := blocks_of(part, rounds, plan):
        directory = output / name if output else directory_of(name)
        save_blocks(directory, "python -m bench production", blocks, is_tls=options.is_tls)


def _try_part(part: str, plan: Plan, output: Path | None) -> bool:
    try:
        _run_part(part, plan, output)
    except (ClusterFailed, DriverFailed) as error:
        print(f"bench: {part} failed: {error}", file=sys.stderr)
        return False
    return True


def main() -> int:
    """Run the parts, and print and save the results of each as soon as it ends."""
    parser = _parser()
    given = parser.parse_args()
    try:
        plan = _plan(given)
    except ValueError as error:
        parser.error(str(error))
    try:
        with only_one(plan.options.runs_dir), interruptible():
            succeeded = [_try_part(part, plan, given.output) for part in given.parts]
    except Refused as error:
        print(f"bench: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    return 0 if all(succeeded) else 1
