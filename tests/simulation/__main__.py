"""Command-line interface for the simulator, which runs seeds and shows how to reproduce any failures.

python -m tests.simulation --seed 7 --count 100      seeds 7 to 106
python -m tests.simulation --seed 42 --trace         one seed, event by event
python -m tests.simulation --seed 42 --upgrade       one seed of a rolling upgrade
python -m tests.simulation --seed 42 --meeting       one seed in which two histories meet
python -m tests.simulation --seed 42 --repair        one seed in which members repair damaged files
python -m tests.simulation --seed 42 --stall         one seed in which disks stall indefinitely
python -m tests.simulation --seed 42 --election      one seed in which only the leader is lost
"""

from __future__ import annotations

import argparse
import sys
import time
import traceback

from tests.simulation.cluster import Result, run_seed
from tests.simulation.lost_leaders import run_lost_leader
from tests.simulation.meetings import STORIES, run_meeting
from tests.simulation.quiet import quiet_log
from tests.simulation.repair.accident import run_accident
from tests.simulation.stalls import run_stall

#: The number of seeds between progress reports in a long run.
_PROGRESS_SEEDS = 250


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.simulation", description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="first seed")
    parser.add_argument("--count", type=int, default=1, help="number of seeds")
    parser.add_argument("--mild", action="store_true", help="with fewer kinds of trouble")
    parser.add_argument("--upgrade", action="store_true", help="from the released version on")
    parser.add_argument("--meeting", action="store_true", help="restores and second foundings")
    parser.add_argument("--repair", action="store_true", help="damage, and the real repair")
    parser.add_argument("--stall", action="store_true", help="disks that stall indefinitely")
    parser.add_argument("--election", action="store_true", help="only the leader is lost")
    parser.add_argument("--story", type=int, choices=range(len(STORIES)), help="of a meeting")
    parser.add_argument("--trace", action="store_true", help="print every event")
    parser.add_argument("--digest", action="store_true", help="print the digest of each run")
    parser.add_argument("--until-failure", action="store_true", help="stop at the first failure")
    return parser.parse_args()


def main() -> int:
    """Run the seeds; return 1 if any failed."""
    arguments = _arguments()
    failed: list[int] = []
    totals: dict[str, int] = {}
    slowest = 0.0
    started = time.monotonic()
    kinds = [
        kind
        for kind in ("mild", "upgrade", "meeting", "repair", "stall", "election")
        if getattr(arguments, kind)
    ]
    hint = "".join(f" {kind.upper()}=1" for kind in kinds)
    hint += "" if arguments.story is None else f" STORY={arguments.story}"
    for seed in range(arguments.seed, arguments.seed + arguments.count):
        try:
            with quiet_log():
                result = _run(seed, arguments)
        except Exception as error:  # noqa: BLE001 - every failure of a run is reported with its seed
            traceback.print_exc()
            print(f"\nseed {seed} failed; replay: make sim SEED={seed}{hint}", flush=True)
            failed.append(seed)
            if arguments.until_failure:
                print(f"seed {seed}: {type(error).__name__}: {error}")
                break
            continue
        slowest = max(slowest, result.recovery_seconds)
        _add(totals, result)
        done = seed - arguments.seed + 1
        if done % _PROGRESS_SEEDS == 0:
            seconds = time.monotonic() - started
            print(f"{done} of {arguments.count} seeds, {seconds:.0f} s", flush=True)
        if arguments.digest:
            print(seed, result.digest)
        if arguments.count == 1:
            print(result)
    seconds = time.monotonic() - started
    print(
        f"{arguments.count} seeds in {seconds:.1f} s, slowest recovery {slowest:.1f} s, failed {failed}"
    )
    print(", ".join(f"{key} {count}" for key, count in sorted(totals.items())))
    return 1 if failed else 0


def _run(seed: int, arguments: argparse.Namespace) -> Result:
    if arguments.election:
        return run_lost_leader(seed, is_traced=arguments.trace)
    if arguments.stall:
        return run_stall(seed, is_traced=arguments.trace)
    if arguments.repair:
        return run_accident(seed, is_traced=arguments.trace)
    if arguments.meeting:
        return run_meeting(seed, is_traced=arguments.trace, story=arguments.story)
    return run_seed(
        seed,
        is_traced=arguments.trace,
        is_mild=arguments.mild,
        is_upgraded=arguments.upgrade,
    )


def _add(totals: dict[str, int], result: Result) -> None:
    for counts in (result.operations, result.counts, {"terms": result.leaders}):
        for key, count in counts.items():
            totals[key] = totals.get(key, 0) + count


if __name__ == "__main__":
    sys.exit(main())
