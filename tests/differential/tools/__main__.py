"""Runs generated command lines with our tools and with etcd's, and prints those that differ. See ../README.md."""

from __future__ import annotations

import argparse
import os
import re
import subprocess
import sys
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from bench.peers.build import build_program
from tests.differential.tools.deliberate import DELIBERATE, Met
from tests.differential.tools.lines import Line, line_of, variable_of
from tests.differential.tools.stage import Stage
from tests.integration.name_server import in_network_of_its_own
from zetcd.commands.zetcdctl.member_profile import PROFILE

_UNSHARE = (
    "unshare",
    "--map-root-user",
    "--net",
    "--mount",
    "--pid",
    "--kill-child",
    "--mount-proc",
)
_PROGRAMS = ("etcd", "etcdctl", "etcdutl")


def _namespaces() -> list[str]:
    return [str(Path("/proc/self/ns", kind).readlink()) for kind in ("net", "mnt")]


def _for_etcd(line: Line) -> Line:
    """Drop the variables that a flag replaces, and respell "yes" and "010", so that etcd shows what ours must do."""
    replaced = {variable_of(name) for name, _ in line.flags}
    variables = {
        name: "true" if text == "yes" else text
        for name, text in line.variables.items()
        if name not in replaced
    }
    words = [re.sub(r"(^|=)010$", r"\g<1>10", each) for each in line.words]
    return replace(line, variables=variables, words=words)


def _verdict(stage: Stage, seed: int) -> str:
    """Return "same", the name of a deliberate difference, or "unlisted" after printing the difference."""
    line = line_of(seed)
    # The lines have short timeouts, which a busy machine can miss, so a difference must occur twice.
    for _ in range(2):
        met = Met(line, stage.run(line, is_ours=True), stage.run(_for_etcd(line), is_ours=False))
        if not (parts := met.ours.differs_in(met.theirs)):
            return "same" if met.ours.succeeded else "both refuse"
        if name := next((name for name, explains in DELIBERATE.items() if explains(met)), ""):
            return name
    report = [f"make suite NAME=command-lines SEED={seed}", f"  {line}"]
    for name, outcome in (("ours", met.ours), ("etcd", met.theirs)):
        report += [f"  {name} {part}: {getattr(outcome, part)!r:.900}" for part in parts]
        report += [] if outcome.succeeded else [f"  {name} stderr: {outcome.stderr[-200:]!r}"]
    print("\n".join(report), end="\n\n", flush=True)
    return "unlisted"


def _compare(seeds: range, programs: list[str]) -> int:
    """Compare the lines of one job, inside its namespaces."""
    if (settings := Path(PROFILE).parent).exists():
        subprocess.run(["mount", "-t", "tmpfs", "none", settings], check=True)
    verdicts: Counter[str] = Counter()
    with tempfile.TemporaryDirectory(prefix="zetcd-lines-") as directory:

        def compare(_: object) -> None:
            with Stage(
                Path(directory), dict(zip(_PROGRAMS, map(Path, programs), strict=True))
            ) as stage:
                verdicts.update(_verdict(stage, seed) for seed in seeds)

        in_network_of_its_own(Path(directory), compare)
    print(f"{len(seeds)} lines:", dict(verdicts.most_common()))
    return int("unlisted" in verdicts)


def main() -> int:
    """Start each job in namespaces of its own, and return 1 if one finds an unlisted difference."""
    parser = argparse.ArgumentParser(prog=f"python -m {__package__}", description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="the seed of the first line")
    parser.add_argument("--count", type=int, default=1, help="the number of lines")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    parser.add_argument("--job", nargs=6, help=argparse.SUPPRESS)
    given = parser.parse_args()
    seeds = range(given.seed, given.seed + given.count)
    if given.job:
        number, network, mounts, *programs = given.job
        if os.getpid() != 1 or not {network, mounts}.isdisjoint(_namespaces()):
            parser.error("a job runs only in namespaces of its own")
        return _compare(seeds[int(number) :: given.jobs], programs)
    # Go cannot download modules from inside the namespaces.
    shared = [*_namespaces(), *map(build_program, _PROGRAMS)]
    start = [*_UNSHARE, sys.executable, "-m", __package__, *sys.argv[1:], "--job"]
    commands = [[*start, str(number), *shared] for number in range(min(given.jobs, given.count))]
    with ThreadPoolExecutor(given.jobs) as threads:
        return int(any(list(threads.map(subprocess.call, commands))))


if __name__ == "__main__":
    sys.exit(main())
