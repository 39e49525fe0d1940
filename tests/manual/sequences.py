"""Runs seeded sequences of setup procedures. Each ends by destroying all machines and restoring the cluster.

Run it with `make suite NAME=setup-sequences`. A seed selects the procedures, but not their timing.
With ``--disasters`` (`make suite NAME=disasters`), a seed draws one of `tests.manual.disasters` or
`tests.manual.outages` instead.
"""

from __future__ import annotations

import argparse
import random
import sys
import time
import traceback
from collections import Counter
from collections.abc import Sequence
from operator import methodcaller
from pathlib import Path

from tests.manual import outages
from tests.manual.disasters import Disaster, survive
from tests.manual.installation import CURRENT, PREVIOUS
from tests.manual.procedures import Deployment, deployed, installed
from tests.manual.scene import Outcome
from tests.manual.systemd_machines import why_no_systemd

_KINDS = ("disk", "bucket")
_PROCEDURES = 3
#: Consecutive seeds take these in turn, so that every run has the same mix. Each outage has its number of machines, and
#: None stands for a return from old copies. The length shares no factor with the twelve kinds of those.
_DISASTERS = (
    (outages.partition_heals, 3),
    None,
    None,
    (outages.majority_returns_late, 3),
    (outages.disk_fills, 1),
    (outages.cluster_returns_late, 1),
    (outages.majority_returns_late, 3),
)


def sequence_of(seed: int) -> tuple[int, list[methodcaller]]:
    """Return the number of machines, which is three for every fourth seed, and the steps."""
    rng, size = random.Random(seed), 1 if seed % 4 else 3
    kind, node = lambda: rng.choice(_KINDS), lambda: f"node{rng.randint(1, size)}"
    init = methodcaller("init", kind())
    beginnings = [
        [init],
        [methodcaller("trial", kind(), rng.choice((CURRENT, PREVIOUS))), init],
        [methodcaller("removed_trial", kind()), init],
        [methodcaller("init", kind(), PREVIOUS), methodcaller("install", CURRENT)],
    ]
    procedures = [
        methodcaller("grant"),
        methodcaller("restart", node()),
        methodcaller("crash", node()),
        methodcaller("rotate_keys"),
        methodcaller("rotate_credentials"),
        methodcaller("move_archive", kind()),
        methodcaller("move_archive", "disk", copies=True),
        methodcaller("lose_mount", node()),
        methodcaller("lose_everything", rejoins=True),
    ]
    if size > 1:
        procedures += [methodcaller("replace", node()) for _ in range(3)]
    return size, [*rng.choice(beginnings), *rng.sample(procedures, _PROCEDURES)]


def play(site: Deployment, steps: Sequence[methodcaller]) -> None:
    """Take the steps, with a write after each, and then restore."""
    for step in steps:
        print(f"  {str(step).removeprefix('operator.methodcaller')}", flush=True)
        step(site)
        if site.written:
            site.write()
    site.lose_everything()


def run_sequence(installation: Path, seed: int) -> str:
    size, steps = sequence_of(seed)
    print(f"seed {seed}, machines: {size}", flush=True)
    with deployed(installation, size) as site:
        play(site, steps)
    return "restored"


def run_disaster(installation: Path, seed: int) -> Outcome:
    if drawn := _DISASTERS[seed % len(_DISASTERS)]:
        outage, size = drawn
        print(f"seed {seed}, {outage.__name__}", flush=True)
        with deployed(installation, size) as site:
            return outage(site, seed)
    disaster = Disaster.of(seed)
    print(f"seed {seed}, {disaster}", flush=True)
    with deployed(installation, len(disaster.order)) as site:
        return survive(site, disaster)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=20)
    parser.add_argument("--disasters", action="store_true")
    given = parser.parse_args()
    if (reason := why_no_systemd()) is not None:
        parser.error(reason)
    failed, tally = [], Counter[str]()
    with installed(with_previous=not given.disasters) as installation:
        for seed in range(given.seed, given.seed + given.count):
            began, outcome = time.monotonic(), "FAILED"
            try:
                outcome = (run_disaster if given.disasters else run_sequence)(installation, seed)
            except Exception:  # noqa: BLE001 - the remaining seeds still run
                traceback.print_exc(file=sys.stdout)
                failed.append(seed)
            print(f"seed {seed}: {outcome} after {time.monotonic() - began:.0f} s", flush=True)
            tally[outcome] += 1
    for outcome, count in tally.most_common():
        print(f"{count} of {given.count} seeds: {outcome}")
    for seed in failed:
        print(
            f"replay with: make suite NAME={'disasters' if given.disasters else 'setup-sequences'} SEED={seed}"
        )
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
