"""`python -m tools.suites.catalog`: lists the suites of `make suite`.

Make asks this module what a suite needs before the virtual environment exists, so it uses only the standard library.
"""

from __future__ import annotations

import argparse
import sys
import textwrap
from typing import NamedTuple


class Entry(NamedTuple):
    #: The Makefile's variables for the environments and builds that make prepares first.
    prerequisites: str
    description: str
    options: str = ""


SECTIONS = {
    "Tests": {
        "test-interpreted": Entry(
            "DEV",
            "run the slow tests that need the sources, such as the simulations (part of `make test-all`)",
        ),
        "test-extended": Entry(
            "DEV BUILD",
            "run the slow tests of clusters, clients, releases and the manual on the wheel (part of `make test-all`)",
        ),
        "test-overlapping": Entry(
            "DEV BUILD",
            "run the slow tests that tests/ci_list.py leaves out of CI (part of `make test-long`)",
        ),
        "test-compiled": Entry(
            "DEV WHEEL",
            "repeat the fast unit tests of the compiled modules on the wheel (part of `make test-long`)",
        ),
        "test-no-extension": Entry(
            "DEV WHEEL",
            "repeat the tests of the sockets and of one member on the wheel, without its C extension (part of `make "
            "test-long`)",
        ),
        "test-properties": Entry(
            "DEV",
            "run the property tests with four times as many examples",
            "SEED=n; HYPOTHESIS_PROFILE=nightly for 100 times",
        ),
        "test-races": Entry(
            "DEV BUILD",
            "run all rounds of the tests for races between requests and changes of users and roles",
        ),
        "fresh": Entry(
            "DEV",
            "run the README's commands on clean Debian systems, as root",
            "DEBIAN=trixie PYTEST=tests/unit for a short run",
        ),
    },
    "Faults and models": {
        "sim": Entry(
            "DEV",
            "run simulated clusters",
            "SEED=n replays one, COUNT=n runs n seeds, MILD=1, UPGRADE=1, MEETING=1, REPAIR=1, STALL=1, ELECTION=1",
        ),
        "sim-operator": Entry(
            "DEV",
            "run the operator's rules against random faults",
            "SEED=n replays one, COUNT=n runs n seeds",
        ),
        "search": Entry(
            "DEV",
            "explore all event orderings in the Raft and cutover cores, within small bounds",
            "STORY=removal BOUND=timeouts=2",
        ),
        "fuzz": Entry(
            "DEV",
            "fuzz the parsers, stopping at the first failure",
            "TARGET=name SEED=n COUNT=inputs",
        ),
        "bit-flips": Entry(
            "DEV BUILD",
            "flip one bit at a time in a store on disk, and check that no answer is wrong",
            "FIRST_SEED=n COUNT=flips",
        ),
        "fuzz-pipes": Entry(
            "DEV",
            "fuzz the C pipe implementation under sanitizers for ten minutes",
            "SEED=n COUNT=100 short runs",
        ),
        "mutants": Entry(
            "DEV",
            "inject known bugs into copies of the code and check that the simulator and tests catch them",
            "MATCH=text JOBS=2",
        ),
        "compare": Entry(
            "DEV BUILD",
            "compare with the previous release for every event under every condition, as root; takes about half an "
            "hour, and resumes",
            'CELL=leader-killed/slow-syncs SYSTEMS="0.10.0 0.9.0" COUNT=n SEED=n KEEP=1 FRESH=1',
        ),
        "robustness": Entry(
            "DEV BUILD",
            "inject faults into real clusters and check every guarantee",
            "DRAW=20 ROW=3 ROUNDS=5 MATCH=text JSON=1 KEEP=1",
        ),
        "lifecycle": Entry(
            "DEV BUILD",
            "run real clusters through random operations and failures",
            "SEED=n replays one, COUNT=n runs n seeds, STEPS=20, SURROUNDINGS=random JOBS=4",
        ),
        "test-surroundings": Entry(
            "DEV BUILD",
            "test high latency, low bandwidth, firewalls and clock skew in namespaces, as root",
        ),
        "test-migration": Entry(
            "DEV BUILD",
            "follow docs/migrate.md and standby.md, and replicate from each kind of source, as root",
        ),
        "cutovers": Entry(
            "DEV BUILD",
            "migrate from real etcd clusters under load, with random kills",
            "SEED=n replays one, COUNT=n runs n seeds",
        ),
        "failovers": Entry(
            "DEV BUILD",
            "run 30 planned and unplanned failovers between two regions, behind HAProxy with an apiserver, as root",
            "SEED=n replays ten, COUNT=n seeds, MEMBERS=n",
        ),
        "applications": Entry(
            "DEV BUILD",
            "recover the store in every way under Patroni, an apiserver, Go sessions and locked jobs, as root",
            "CELL=old-token/short,promotion/long SYSTEMS=0.13.0 JOBS=2 KEEP=1",
        ),
        "test-recovery": Entry(
            "DEV BUILD",
            "move three systemd hosts in namespaces to another subnet, restore them from disk images, run both "
            "drills, and start the unit without its disk, as root",
        ),
        "test-setup": Entry(
            "DEV BUILD",
            "follow docs/setup.md and standby.md on systemd hosts in namespaces, as root; simulates two years, a host"
            " loss and a restore",
        ),
        "setup-sequences": Entry(
            "DEV BUILD",
            "run random setup procedures under systemd, as root, then destroy all machines and restore",
            "SEED=n replays one, COUNT=n runs n seeds",
        ),
        "disasters": Entry(
            "DEV BUILD",
            "put systemd hosts through old copies, partitions, full disks and late returns, as root, typing only what"
            " zetcd recover prints",
            "SEED=n replays one, COUNT=n runs n seeds",
        ),
        "damage": Entry(
            "DEV BUILD",
            "corrupt members' files under load and check that the files are repaired",
            "SEED=n replays one, COUNT=n runs n seeds",
        ),
        "disk-faults": Entry(
            "DEV BUILD",
            "slow, stall and fail real devices under load, with kills and power losses, as root",
            "SEED=n replays one, COUNT=n runs n seeds",
        ),
        "layouts": Entry(
            "DEV BUILD",
            "compare deployments on slow disks with etcd and the previous release, as root",
            'SEED=n COUNT=n JOBS=2 SYSTEMS="tree etcd" ROW="store=disk" CASE=hiccups KEEP=1',
        ),
        "test-sources": Entry(
            "DEV BUILD",
            "test replication and cutover from etcd 3.5, 3.6, the pinned 3.7, and the current and previous zetcd",
        ),
        "test-frameworks": Entry(
            "FRAMEWORKS BUILD",
            "count under a shared lock in uvicorn and Gunicorn while requests are abandoned and members are cut off",
        ),
        "test-load": Entry(
            "DEV BUILD",
            "run the same bursts and a rolling restart on etcd and on zetcd, and compare latency and memory",
            "MATCH=leases",
        ),
    },
    "zetcd's own clients, in clients/": {
        "protocol": Entry(
            "DEV BUILD",
            "run the protocol conformance tests against one or all clients",
            'DRIVER="node driver.js" MATCH=watch CLUSTER=1 LOCK=600',
        ),
        "test-clients": Entry(
            "DEV BUILD",
            "run the tests and linters in clients/, and test key and user authentication",
            "MATCH=rust",
        ),
        "test-install": Entry(
            "DEV BUILD",
            "install each client into a new project as its README describes, and run its example",
            "MATCH=rust",
        ),
    },
    "Third-party clients and servers": {
        "command-lines": Entry(
            "DEV BUILD",
            "run generated command lines with our tools and with etcdctl and etcdutl, and compare the results",
            "SEED=n replays one, COUNT=n runs n lines, JOBS=2",
        ),
        "clients": Entry(
            "DEV BUILD",
            "test third-party Go, Python, Node.js, Rust and Java clients (some take minutes to build)",
        ),
        "test-s3": Entry(
            "DEV BUILD",
            "run the archive's tests on SeaweedFS, a real S3 server",
            "WEED=path to weed; otherwise micromamba installs it",
        ),
    },
    "Console and Kubernetes": {
        "test-console": Entry(
            "DEV BUILD",
            "test the console in Chromium, and lint it (part of `make test-all`; needs chromium and Node.js)",
        ),
        "console-pictures": Entry(
            "DEV",
            "save screenshots of every console page in build/, and update the ones in the manual",
        ),
        "charts": Entry(
            "DEV",
            "check the Helm charts, shell scripts and the CI workflow (part of `make test-all`; micromamba installs "
            "the tools)",
        ),
        "test-compose": Entry(
            "DEV", "run Compose services and Patroni on the built image with containerd, as root"
        ),
        "test-vm": Entry(
            "DEV",
            "run init, Docker Compose and an upgrade on an emulated Debian machine, as root",
            "MATCH=upgrade",
        ),
        "test-kubernetes": Entry(
            "DEV",
            "run the scenarios on a real Kubernetes cluster in local Linux namespaces, as root",
            "MATCH=chart; TURN=n runs the share of release 0.n",
        ),
    },
    "Benchmarks": {
        "bench": Entry(
            "BENCH",
            "compare latency under load with etcd; takes twenty minutes",
            'SETUPS=three ROUNDS=1; WORKLOADS="put-100 get-100" for closed loops',
        ),
        "bench-sweep": Entry(
            "BENCH",
            "measure slow disks: SWEEP=fsync plots throughput against fsync latency in five minutes; as root, the "
            "default also stalls devices",
            "SWEEP=--help",
        ),
        "bench-release": Entry(
            "BENCH BUILD",
            "measure and publish every figure of the README and performance.md, as root; takes two hours, and resumes"
            " if run again",
            'PARTS="sweep fsync"',
        ),
        "bench-production": Entry(
            "BENCH",
            "compare with etcd on busy cores, long lists and, as root, suddenly slow disks; takes ten minutes",
            'PARTS="one lists" ROUNDS=1',
        ),
        "bench-apiserver": Entry(
            "BENCH",
            "measure a real kube-apiserver on zetcd and on etcd",
            "APISERVER=its path; otherwise micromamba installs it",
        ),
        "bench-control-plane": Entry(
            "BENCH",
            "find the slowest disk on which a Kubernetes control plane stays up, as root; takes twenty minutes",
            'DELAYS="500 1000"; APISERVER=path',
        ),
        "bench-standby": Entry(
            "BENCH",
            "measure standby lag, cutover pause, pass-through and region switchover; takes five minutes",
            "APISERVER=path",
        ),
        "bench-distance": Entry(
            "BENCH",
            "compare request and catch-up times with etcd for members 80 ms apart, as root; takes three minutes",
        ),
        "soak": Entry(
            "BENCH",
            "run a real kube-apiserver, clients and faults for two hours, and plot resource growth",
            "MINUTES=10; APISERVER=path",
        ),
    },
}
SUITES = {name: entry for section in SECTIONS.values() for name, entry in section.items()}
_INDENT = 22


def listing() -> str:
    """Return every suite with its description and options."""
    lines = ["Usage: make suite NAME=name [OPTION=value ...]"]
    for title, section in SECTIONS.items():
        lines += ["", title]
        for name, entry in section.items():
            for label, text in ((name, entry.description), ("", entry.options)):
                first = f"  {label}".ljust(_INDENT)
                lines += textwrap.wrap(
                    text,
                    120,
                    break_on_hyphens=False,
                    initial_indent=first,
                    subsequent_indent=" " * _INDENT,
                )
    lines += ["", "ZETCD_COMPILE=0 selects the sources instead of the compiled wheel."]
    lines += ['PYTEST="-k name" is passed to the suites that run pytest.']
    return "\n".join(lines)


def main() -> int:
    """Run the command line."""
    parser = argparse.ArgumentParser(prog="python -m tools.suites.catalog", description=__doc__)
    parser.add_argument("--prerequisites", action="store_true", help="print those of the suite")
    parser.add_argument("name", nargs="?", default="", help="fail if there is no such suite")
    arguments = parser.parse_args()
    entry = SUITES.get(arguments.name)
    if arguments.prerequisites:
        print(entry.prerequisites if entry else "")
        return 0
    print(listing(), flush=True)
    if arguments.name and not entry:
        print(f"\nzetcd: there is no suite {arguments.name}; choose one above", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
