"""Benchmarks zetcd and etcd with large stores, and prints a table of the results and their targets."""

from __future__ import annotations

import argparse
import asyncio
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from itertools import product
from pathlib import Path
from random import Random
from statistics import median
from typing import Final, NamedTuple

from bench import builds, tls
from bench.guard import Refused, interruptible, only_one
from bench.large_store.steps import Plan, Run, Sizes, Times, churn, churn_periods
from bench.large_store.store import System
from bench.peers.build import build_program
from bench.report.markdown import for_both, markdown
from bench.report.publishing import directory_of, save_blocks
from bench.report.tables import number
from bench.systems.device import device_missing
from zetcd.health.verdict.text import table

_PROGRAM: Final = "python -m bench.large_store"
_MB: Final = 1e6
#: The label and target for each field of `Sizes`. The target is the maximum allowed ratio of zetcd's cost to etcd's, or
#: 0 if there is no target.
_SIZES: Final = (
    ("counted by the quota after loading, MB", 1),
    ("files at the end, MB", 2),
    ("files at their peak, MB", 2),
    ("peak memory without the page cache, MB", 0),
    ("peak memory without the store, MB", 0),
)
_LOADED: Final = "just loaded"
_CHURNED: Final = "under churn"
#: The label and unit for each field of `Times`, and its targets after loading and under churn.
_TIMES: Final = (
    ("start after a power loss, s", 1, 1.5, 1.25),
    ("catch-up of a new member, s", 1, 1.5, 1.25),
    ("snapshot save, s", 1, 1.1, 1.1),
    ("restore and start, s", 1, 2, 2),
    ("median put meanwhile, ms", 0.001, 0, 0),
    ("99th percentile put meanwhile, ms", 0.001, 0, 0),
)
#: Tolerance for the scaling targets. Ten times as much data may take twelve times as long, and memory usage, which
#: should be constant, may grow by at most this factor.
_SLACK: Final = 1.2


class Cost(NamedTuple):
    """One measured figure, in the unit that its name ends with."""

    name: str
    value: float
    #: The maximum allowed ratio to etcd's figure, or 0 if there is no target.
    target: float


def costs_of(sizes: Sizes, times: Mapping[str, Times], *, is_slow: bool = False) -> list[Cost]:
    """List a store's costs. ``times`` is keyed by the store's state. On a slow disk, zetcd must be faster than etcd."""
    costs = [
        Cost(name, value / _MB, target) for (name, target), value in zip(_SIZES, sizes, strict=True)
    ]
    for state, measured in times.items():
        for (name, unit, loaded, churned), value in zip(_TIMES, measured, strict=True):
            target = churned if state == _CHURNED else loaded
            costs.append(
                Cost(f"{state}: {name}", value / unit, min(target, 1) if is_slow else target)
            )
    return costs


def _row(name: str, value: float, base: float, target: float) -> tuple[str, ...]:
    ratio = value / max(base, 0.01)
    outcome = (f"{target:g}", "met" if ratio <= target else "MISSED") if target else ("", "")
    return (name, f"{value:,.1f}", f"{base:,.1f}", f"{ratio:.2f}", *outcome)


def beside_etcd(keys: int, ours: list[Cost], theirs: list[Cost]) -> Iterator[tuple[str, ...]]:
    """Yield the table rows that compare zetcd with etcd for one store size."""
    yield (f"{keys:,} values", "zetcd", "etcd", "ratio", "target", "")
    for cost, base in zip(ours, theirs, strict=True):
        yield _row(cost.name, cost.value, base.value, cost.target)


def growth(
    sizes: tuple[int, int], small: list[Cost], large: list[Cost]
) -> Iterator[tuple[str, ...]]:
    """Yield the table rows that show how zetcd's times, and its memory besides the store, grow with the data."""
    yield ("growth of zetcd", f"{sizes[1]:,}", f"{sizes[0]:,}", "ratio", "target", "")
    for base, cost in zip(small, large, strict=True):
        if cost.name == _SIZES[-1][0]:
            yield _row(cost.name, cost.value, base.value, _SLACK)
        elif cost.name.endswith(", s"):
            yield _row(cost.name, cost.value, base.value, _SLACK * sizes[1] / sizes[0])


def manual_table(ours: Mapping[int, list[Cost]], theirs: Mapping[int, list[Cost]]) -> str:
    """Build the table for the manual from each system's costs, which are keyed by store size."""
    columns = [each[keys] for keys in ours for each in (theirs, ours)]
    rows = (
        (row[0].name, *(number(each.value) for each in row)) for row in zip(*columns, strict=True)
    )
    return markdown(("Cost", *for_both(*(f"{keys:,} values" for keys in ours))), rows)


def _under_churn(runs: Sequence[Run], seconds: float) -> list[list[Times]]:
    """Return the times of all runs for each moment at which the churn was interrupted."""
    moments = []
    for period in churn_periods(seconds, Random()):
        for run in runs:
            run.start()
        asyncio.run(churn(runs, period))
        moments.append([run.measure() for run in runs])
    return moments


def _measure(
    systems: Sequence[System], sizes: Sequence[int], plan: Plan, directory: Path
) -> dict[str, dict[int, list[Cost]]]:
    """Return the costs by system and store size."""
    runs: dict[tuple[int, str], Run] = {}
    times: dict[Run, dict[str, Times]] = {}
    with ExitStack() as stack:
        for keys, system in product(sizes, systems):
            own = directory / f"{system.name}-{keys}"
            own.mkdir()
            run = runs[keys, system.name] = Run(system, keys, plan, own)
            stack.callback(run.close)
            run.start()
            asyncio.run(run.load())
            times[run] = {_LOADED: run.measure()}
        if moments := _under_churn(list(runs.values()), plan.churn_seconds):
            for run, own in zip(runs.values(), zip(*moments, strict=True), strict=True):
                times[run][_CHURNED] = Times(*map(median, zip(*own, strict=True)))
        costs: dict[str, dict[int, list[Cost]]] = {each.name: {} for each in systems}
        for (keys, name), run in runs.items():
            is_slow = bool(plan.disk_bytes_per_second)
            costs[name][keys] = costs_of(run.sizes(), times[run], is_slow=is_slow)
        return costs


def _tables(
    ours: Mapping[int, list[Cost]], theirs: Mapping[int, list[Cost]]
) -> Iterator[Iterable[tuple[str, ...]]]:
    smallest = min(ours)
    for keys, costs in ours.items():
        if theirs:
            yield beside_etcd(keys, costs, theirs[keys])
        else:
            yield [(f"{keys:,} values", "zetcd"), *((c.name, f"{c.value:,.1f}") for c in costs)]
        if keys > smallest:
            yield growth((smallest, keys), ours[smallest], costs)


def _beside_build(
    name: str, keys: int, ours: list[Cost], theirs: list[Cost]
) -> Iterator[tuple[str, ...]]:
    yield (f"{keys:,} values", "zetcd", name, "ratio", "", "")
    for cost, base in zip(ours, theirs, strict=True):
        yield _row(cost.name, cost.value, base.value, 0)


def medians(rounds: Sequence[Mapping[int, list[Cost]]]) -> dict[int, list[Cost]]:
    """Return the median of each of one system's costs, keyed by store size."""
    return {
        keys: [
            costs[0]._replace(value=median(cost.value for cost in costs))
            for costs in zip(*(each[keys] for each in rounds), strict=True)
        ]
        for keys in rounds[0]
    }


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog=_PROGRAM, description=__doc__)
    parser.add_argument("--values", type=int, nargs="+", default=[150_000])
    parser.add_argument("--churn-seconds", type=float, default=1_800.0)
    parser.add_argument("--rate", type=int, default=100, help="puts a second during churn")
    parser.add_argument("--directory", type=Path, help="where the stores are made and removed")
    parser.add_argument("--bin", type=Path, default=Path(sys.executable).parent, help="of zetcd")
    parser.add_argument("--disk-rate", type=float, default=0, help="MB/s of each disk; needs root")
    parser.add_argument("--alone", action="store_true", help="do not measure etcd")
    parser.add_argument("--rounds", type=int, default=1)
    builds.add_argument(parser)
    tls.add_argument(parser)
    given = parser.parse_args()
    if (
        min(*given.values, given.rate, given.rounds) < 1
        or min(given.churn_seconds, given.disk_rate) < 0
    ):
        parser.error(
            "--values, --rate and --rounds must be at least 1, --churn-seconds and --disk-rate at least 0"
        )
    if given.disk_rate and (reason := device_missing()):
        parser.error(f"--disk-rate: {reason}")
    try:
        given.build = builds.parse(given.build)
    except ValueError as error:
        parser.error(str(error))
    return given


def _systems(given: argparse.Namespace) -> list[System]:
    server, utl = [str(given.bin / "zetcd"), "etcd"], [str(given.bin / "zetcdutl")]
    prefixes = {"zetcd": ()} | {name: builds.prefix(each) for name, each in given.build.items()}
    commands = {name: ([*each, *server], [*each, *utl]) for name, each in prefixes.items()}
    if not given.alone:
        commands["etcd"] = ([str(build_program("etcd"))], [str(build_program("etcdutl"))])
    return [System(name, *each, given.is_tls) for name, each in commands.items()]


def main() -> int:
    """Parse the command-line arguments and run the benchmark."""
    given = _arguments()
    plan = Plan(given.churn_seconds, given.rate, build_program("etcdctl"), given.disk_rate * _MB)
    systems, sizes, rounds = _systems(given), sorted(set(given.values)), []
    for _ in range(given.rounds):
        with tempfile.TemporaryDirectory(prefix="large-", dir=given.directory) as directory:
            rounds.append(_measure(systems, sizes, plan, Path(directory)))
        systems.reverse()
    costs = {name: medians([each[name] for each in rounds]) for name in rounds[0]}
    tables = list(_tables(costs["zetcd"], costs.get("etcd", {})))
    for name, keys in product(given.build, sizes):
        tables.append(_beside_build(name, keys, costs["zetcd"][keys], costs[name][keys]))
    for rows in tables:
        print("\n".join(table(list(rows))), end="\n\n")
    if not given.alone and not given.disk_rate:
        blocks = {"large-stores": manual_table(costs["zetcd"], costs["etcd"])}
        save_blocks(directory_of("large-stores"), _PROGRAM, blocks, is_tls=given.is_tls)
    return 0


if __name__ == "__main__":
    try:
        with only_one(), interruptible():
            sys.exit(main())
    except Refused as error:
        sys.exit(f"bench: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
