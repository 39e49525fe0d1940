"""Command-line interface for the differential tests against etcd.

python -m tests.differential                          the run used by `make test-all`
python -m tests.differential --count 100000 --seed 7  a longer run
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from pathlib import Path

from bench.peers.build import BuildUnavailable, build_program
from tests.differential.known import KNOWN
from tests.differential.run import run
from tests.rig.surroundings import HELP, Site, surroundings_of


def main() -> int:
    """Run the comparison, and return 1 if there are any unexpected differences."""
    parser = argparse.ArgumentParser(prog="python -m tests.differential", description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=3_200, help="number of requests")
    parser.add_argument("--surroundings", default="", help=HELP)
    arguments = parser.parse_args()
    surroundings = surroundings_of(arguments.surroundings, arguments.seed)
    print("surroundings:", surroundings or "loopback")
    site = surroundings and Site(surroundings, arguments.seed, has_far_clients=True)
    if site and site.missing():
        raise SystemExit(site.missing())
    started = time.monotonic()
    try:
        # Build etcd first, because Go modules cannot be downloaded from inside the network namespaces.
        build_program("etcd")
        with tempfile.TemporaryDirectory(prefix="zetcd-differential-") as directory:
            report = run(arguments.seed, arguments.count, Path(directory), site)
    except BuildUnavailable as error:
        print(error, file=sys.stderr)
        return 2
    for difference in report.differences:
        print(difference, end="\n\n")
    print(f"{report.requests} requests in {time.monotonic() - started:.1f} s")
    print("methods:", dict(report.counts.most_common()))
    print("codes:  ", dict(report.codes.most_common()))
    for known in KNOWN:
        print(f"known {report.known[known.name]:6} times: {known.name}: {known.reason}")
    print(f"{len(report.differences)} differences that are not known")
    return 1 if report.differences else 0


if __name__ == "__main__":
    sys.exit(main())
