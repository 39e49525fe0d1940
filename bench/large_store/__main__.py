"""Benchmarks zetcd and etcd with large stores, and prints a table of the results and their targets."""

from __future__ import annotations

import argparse
import asyncio
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from itertools import product
from pathlib import Path
from typing import Final

from bench.large_store.member import System
from bench.large_store.steps import Costs, Plan, Run, prepare
from bench.peers.build import build_program
from bench.report.manual import for_both, markdown
from bench.report.publishing import save_table
from bench.report.tables import number
from zetcd.health.verdict.text import table

_PROGRAM: Final = "python -m bench.large_store"
_MB: Final = 1e6
#: The label, unit and target for each field of `Costs`. The target is the maximum allowed ratio of zetcd's cost to
#: etcd's, or 0 if there is no target.
_ROWS: Final = (
    ("counted by the quota after loading, MB", _MB, 1),
    ("files after the overwrites, MB", _MB, 2),
    ("files at their peak, MB", _MB, 2),
    ("peak memory without the page cache, MB", _MB, 0),
    ("start after a crash, CPU s", 1, 2),
    ("catch-up of a new member, CPU s", 1, 2),
    ("snapshot, CPU s", 1, 2),
    ("restore and start, CPU s", 1, 2),
)
#: Tolerance for the scaling targets. Ten times as much data may take twelve times as long, and memory usage, which
#: should be constant, may grow by at most this factor.
_SLACK: Final = 1.2


def _row(name: str, unit: float, value: float, base: float, target: float) -> tuple[str, ...]:
    ratio = value / max(base, 0.01)
    outcome = (f"{target:g}", "met" if ratio <= target else "MISSED") if target else ("", "")
    return (name, f"{value / unit:,.1f}", f"{base / unit:,.1f}", f"{ratio:.2f}", *outcome)


def beside_etcd(keys: int, ours: Costs, theirs: Costs) -> Iterator[tuple[str, ...]]:
    """Yield the table rows that compare zetcd with etcd for one store size."""
    yield (f"{keys:,} values", "zetcd", "etcd", "ratio", "target", "")
    for (name, unit, target), value, base in zip(_ROWS, ours, theirs, strict=True):
        yield _row(name, unit, value, base, target)


def growth(sizes: tuple[int, int], small: Costs, large: Costs) -> Iterator[tuple[str, ...]]:
    """Yield the table rows that show how zetcd's memory usage and CPU times grow between two store sizes."""
    yield ("growth of zetcd", f"{sizes[1]:,}", f"{sizes[0]:,}", "ratio", "target", "")
    first = Costs._fields.index("memory_bytes")
    for at, (name, unit, _) in enumerate(_ROWS[first:], first):
        target = _SLACK if at == first else _SLACK * sizes[1] / sizes[0]
        yield _row(name, unit, large[at], small[at], target)


def manual_table(ours: Mapping[int, Costs], theirs: Mapping[int, Costs]) -> str:
    """Build the table for the manual from each system's costs, which are keyed by store size."""
    costs = [each[keys] for keys in ours for each in (theirs, ours)]
    rows = (
        (name, *(number(each[at] / unit) for each in costs))
        for at, (name, unit, _) in enumerate(_ROWS)
    )
    return markdown(("Cost", *for_both(*(f"{keys:,} values" for keys in ours))), rows)


def _compare(systems: Sequence[System], sizes: Sequence[int], plan: Plan, directory: Path) -> None:
    runs: dict[tuple[int, str], Run] = {}
    with ExitStack() as stack:
        for keys, system in product(sizes, systems):
            own = directory / f"{system.name}-{keys}"
            own.mkdir()
            run = runs[keys, system.name] = Run(system, keys, plan, own)
            stack.callback(run.close)
            run.start()
        asyncio.run(prepare(list(runs.values())))
        ours: dict[int, Costs] = {}
        theirs: dict[int, Costs] = {}
        for keys in sizes:
            ours[keys] = runs[keys, "zetcd"].measure()
            theirs[keys] = runs[keys, "etcd"].measure()
            rows = list(beside_etcd(keys, ours[keys], theirs[keys]))
            if keys > sizes[0]:
                rows += growth((sizes[0], keys), ours[sizes[0]], ours[keys])
            print("\n".join(table(rows)), end="\n\n", flush=True)
            save_table("large-stores", _PROGRAM, manual_table(ours, theirs))


def main() -> int:
    """Parse the command-line arguments and run the benchmark."""
    parser = argparse.ArgumentParser(prog=_PROGRAM, description=__doc__)
    parser.add_argument("--values", type=int, nargs="+", default=[150_000, 1_500_000])
    parser.add_argument("--churn-seconds", type=float, default=1_800.0)
    parser.add_argument("--rate", type=int, default=100, help="puts a second during churn")
    parser.add_argument("--directory", type=Path, help="where the stores are made and removed")
    parser.add_argument("--bin", type=Path, default=Path(sys.executable).parent, help="of zetcd")
    given = parser.parse_args()
    if min(*given.values, given.rate) < 1 or given.churn_seconds < 0:
        parser.error("--values and --rate must be at least 1, --churn-seconds at least 0")
    plan = Plan(given.churn_seconds, given.rate, build_program("etcdctl"))
    systems = (
        System("zetcd", [str(given.bin / "zetcd"), "etcd"], [str(given.bin / "zetcdutl")]),
        System("etcd", [str(build_program("etcd"))], [str(build_program("etcdutl"))]),
    )
    with tempfile.TemporaryDirectory(prefix="large-", dir=given.directory) as directory:
        _compare(systems, sorted(set(given.values)), plan, Path(directory))
    return 0


if __name__ == "__main__":
    sys.exit(main())
