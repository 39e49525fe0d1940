"""Command-line interface for the operator simulator.

Example: python -m tests.simulation.operator --seed 7 --count 1
"""

from __future__ import annotations

import argparse
import sys

from tests.simulation.operator.run import Run, live


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.simulation.operator", description=__doc__
    )
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--count", type=int, default=1, help="with 1, all that happens is shown")
    parser.add_argument("--until-failure", action="store_true", help="stop at the first failure")
    arguments = parser.parse_args()
    failures, passes = 0, [0]
    for seed in range(arguments.seed, arguments.seed + arguments.count):
        run, failure = Run(seed=seed), None
        try:
            passes.append(live(run))
        except AssertionError as error:
            failure = f"seed {seed}: {type(error).__name__}: {error}"
        if arguments.count == 1:
            print(*run.lines, sep="\n")
        if failure:
            failures += 1
            print(failure)
            if arguments.until_failure:
                break
    print(
        f"{failures} seeds failed; the others reached the spec within {max(passes)} passes that acted"
    )
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
