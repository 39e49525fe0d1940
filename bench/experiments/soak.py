"""`python -m bench soak`: resource growth over hours of churn and faults, with a real kube-apiserver.

Three members serve an apiserver and a changing set of clients, while one member's log is being archived. A fault is
injected every few minutes. Failed requests are counted, and any program that exits is restarted. The first member is
never restarted. Samples and logs are written continuously, so you can use --report at any time to see the results so
far.
"""

from __future__ import annotations

import argparse
import math
import shutil
import sys
import time
from contextlib import suppress
from pathlib import Path

from bench.guard import ROOT, interruptible, only_one
from bench.soak.report import report
from bench.soak.run import Options, Soak
from bench.soak.samples import FILE_NAME
from bench.systems import ClusterFailed


def positive(text: str) -> float:
    """Parse a positive number."""
    if not 0 < float(text) < math.inf:
        raise argparse.ArgumentTypeError(f"must be a number above 0, not {text}")
    return float(text)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=__doc__)
    output = ROOT / "bench-results" / time.strftime("soak-%Y-%m-%d-%H%M%S")
    parser.add_argument("--program", default="kube-apiserver", help="default: from PATH")
    parser.add_argument("--minutes", type=positive, default=120.0)
    parser.add_argument("--fault-minutes", type=positive, default=3.0, help="time between faults")
    parser.add_argument("--pace", type=positive, default=1.0, help="multiplies the rate of calls")
    parser.add_argument("--base-port", type=int, default=24_900)
    parser.add_argument("--output", type=Path, default=output, help="default: in bench-results/")
    parser.add_argument("--report", type=Path, metavar="DIRECTORY", help="only report on this run")
    return parser


def _run(options: Options) -> int:
    try:
        with suppress(KeyboardInterrupt), only_one(), interruptible():
            Soak(options).run()
    except ClusterFailed as error:
        print(f"bench: {error}", file=sys.stderr)
        return 1
    return 0


def main() -> int:
    """Run the soak test and print a report, even if the test failed or was interrupted."""
    parser, code = _parser(), 0
    chosen = vars(parser.parse_args())
    directory = chosen.pop("report")
    if directory is None:
        directory, program = chosen["output"], shutil.which(chosen["program"])
        if program is None:
            parser.error(
                f"there is no program {chosen['program']}; `make suite NAME=soak` installs one"
            )
        if (directory / FILE_NAME).exists():
            parser.error(f"--output: {directory} holds the samples of another run")
        directory.mkdir(parents=True, exist_ok=True)
        print(f"To see the results so far: {parser.prog} --report {directory}", file=sys.stderr)
        code = _run(Options(**chosen | {"program": Path(program)}))
    if not (directory / FILE_NAME).exists():
        parser.error(f"{directory} holds no samples")
    report(directory)
    return code
