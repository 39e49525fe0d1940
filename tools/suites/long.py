"""`python -m tools.suites.long`: runs long suites in full, and ends with the commands that replay the failures.

`LONG_SUITES` is the one list of them. `make test-long` runs it in order, the nightly workflow gives each entry a job,
and `make gate` runs each at a smaller size. Listing them needs no virtual environment.
"""

from __future__ import annotations

import argparse
import json
import os
import pkgutil
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from zetcd import __version__

# A need is a program, or a function that returns why this machine falls short.
ROOT = "tools.suites.long:root_missing"
#: Limiting memory takes a nested cgroup, which v2 forbids below a cgroup that has processes.
CGROUP_V1 = "tools.suites.long:cgroup_v1_missing"
DEVICES = "bench.systems.device:device_missing"
REGIONS = "bench.systems.regions:regions_missing"
SYSTEMD = "tests.manual.systemd_machines:why_no_systemd"
CONTAINERS = (CGROUP_V1, "tests.kubernetes.rig.cluster:obstacle")
TOOLCHAINS = ("go", "npm", "cargo", "mvn")


class Suite(NamedTuple):
    #: A suite of the catalog, optionally followed by a colon and one variable.
    name: str
    #: The estimated time of its part of the gate, on two cores.
    minutes: float
    #: The variables that reduce it for the gate, as shell words.
    size: str = ""
    needs: tuple[str, ...] = ()
    #: Whether the gate runs nothing beside it, because it fills both cores or compares times.
    is_alone: bool = False

    def obstacle(self) -> str:
        """Return why the suite cannot run on this machine, or "" if it can."""
        for need in self.needs:
            if ":" not in need and not shutil.which(need):
                return f"needs the program {need}"
            if ":" in need and (reason := pkgutil.resolve_name(need)()):
                return reason
        return ""


LONG_SUITES = (
    Suite("test-overlapping", 45, needs=(ROOT, DEVICES, "micromamba", *TOOLCHAINS)),
    Suite("test-compiled", 1),
    Suite("test-no-extension", 1),
    Suite("test-properties", 3),
    Suite("test-races", 3),
    Suite("mutants", 10),
    Suite("search", 2, "STORY=removal"),
    Suite("fuzz", 3, "COUNT=4000"),
    Suite("fuzz-pipes", 1, "COUNT=10", ("cc",)),
    Suite("bit-flips", 2, "COUNT=2500"),
    Suite("sim", 1, "COUNT=30"),
    Suite("sim:MILD=1", 0.5, "COUNT=20"),
    Suite("sim:UPGRADE=1", 0.5, "COUNT=20"),
    Suite("sim:MEETING=1", 0.5, "COUNT=30"),
    Suite("sim:REPAIR=1", 0.5, "COUNT=30"),
    Suite("sim:STALL=1", 0.5, "COUNT=30"),
    Suite("sim:ELECTION=1", 0.5, "COUNT=20"),
    Suite("sim-operator", 1, "COUNT=250"),
    # This draws one fault from each row.
    Suite("robustness", 10, "DRAW=25", (DEVICES,)),
    # These two ranges each span both kinds of cluster.
    Suite("damage", 3, "FIRST_SEED=11 COUNT=20"),
    Suite("disk-faults", 2, "FIRST_SEED=6 COUNT=10", (DEVICES,)),
    Suite("layouts", 3, "COUNT=2", (CGROUP_V1, DEVICES, "go")),
    Suite("lifecycle", 2, "COUNT=1"),
    Suite("lifecycle:SURROUNDINGS=random", 3, "COUNT=1", (ROOT, "ip", "cc")),
    Suite("test-migration", 4, needs=(ROOT, "go")),
    Suite("cutovers", 2, "COUNT=3", ("go",)),
    Suite("failovers", 4, "COUNT=1", (REGIONS, "micromamba")),
    Suite("applications", 16, needs=(ROOT, "go", "micromamba", "patroni")),
    Suite("test-setup", 12, needs=(SYSTEMD,)),
    Suite("test-recovery", 7, needs=(SYSTEMD,)),
    Suite("setup-sequences", 3, "COUNT=1", (SYSTEMD,)),
    Suite("disasters", 4, "COUNT=3", (SYSTEMD,)),
    Suite("test-sources", 5, "PYTEST='-k an_etcd_is_followed'", ("go",)),
    Suite("test-load", 2, "MATCH=puts", ("go",)),
    Suite("command-lines", 2, "COUNT=500", ("go", "unshare", "ip")),
    Suite("test-frameworks", 3),
    Suite("test-s3", 2, needs=("micromamba",)),
    Suite("clients", 6, needs=(*TOOLCHAINS, "micromamba", "patroni")),
    Suite("test-install", 4, needs=TOOLCHAINS),
    Suite("test-compose", 5, needs=(*CONTAINERS, "patroni")),
    Suite("test-vm", 20, needs=(*CONTAINERS, "mmdebstrap", "qemu-system-x86_64")),
    Suite("test-kubernetes", 45, f"TURN={__version__.split('.')[1]}", CONTAINERS, is_alone=True),
)


def root_missing() -> str:
    """Return the reason if this process is not root."""
    return "needs root" if os.geteuid() else ""


def cgroup_v1_missing() -> str:
    """Return the reason if this machine has no cgroup v1."""
    return "" if Path("/sys/fs/cgroup/memory/tasks").exists() else "needs cgroup v1"


def make_command(name: str) -> list[str]:
    """Return the command that runs a suite in full."""
    return ["make", "suite", *f"NAME={name}".split(":", 1)]


def print_matrix() -> None:
    """Print the suites that this machine's kernel can run, as JSON."""
    omitted = [each.name for each in LONG_SUITES if CGROUP_V1 in each.needs and cgroup_v1_missing()]
    if omitted:
        names = " ".join(omitted)
        print(f"zetcd: omitting {names}, because this machine has no cgroup v1", file=sys.stderr)
    kept = [each.name for each in LONG_SUITES if each.name not in omitted]
    print(json.dumps(kept, separators=(",", ":")))


def run_in_full(names: list[str], date: str) -> int:
    """Run suites one after another, also after a failure. Without a date, they use their default seeds."""
    # Each day has its own range of seeds, which is as large as the longest suite needs.
    seeds = (
        [f"FIRST_SEED={output('date', '--utc', '--date', date, '+%y%m%d')}00000"] if date else []
    )
    replays = []
    for name in names:
        command = [*make_command(name), *seeds]
        print("zetcd:", *command, flush=True)
        if subprocess.call([*command, "--no-print-directory"]):
            replays.append(f"    {' '.join(command)}\n")
    if replays:
        commit = subprocess.getoutput("git rev-parse --short HEAD 2>/dev/null") or "this code"
        failed = f"zetcd: {len(replays)} of {len(names)} suites failed."
        summary = f"{failed} To replay them, check out {commit} and run:\n\n{''.join(replays)}"
        print(summary, end="")
        with Path(os.environ.get("GITHUB_STEP_SUMMARY") or os.devnull).open("a") as file:
            file.write(summary)
    return 1 if replays else 0


def output(*command: str) -> str:
    """Return what a command prints, or exit if it fails."""
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        sys.exit(f"zetcd: {' '.join(command)} failed")
    return done.stdout.strip()


def main() -> int:
    """Run the command line."""
    parser = argparse.ArgumentParser(prog="python -m tools.suites.long", description=__doc__)
    parser.add_argument("--list", action="store_true", help="print the nightly workflow's matrix")
    parser.add_argument("--date", default="", help="derive the seeds from this day")
    parser.add_argument("suites", nargs="*", default=[each.name for each in LONG_SUITES])
    arguments = parser.parse_args()
    if arguments.list:
        print_matrix()
        return 0
    try:
        return run_in_full(arguments.suites, arguments.date)
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
