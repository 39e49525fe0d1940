"""Command-line interface for the exhaustive state search of the Raft core.

python -m tests.search                              every story, with its long bounds
python -m tests.search removal --short              one story, as in CI
python -m tests.search removal --bound timeouts=3   with another bound
"""

from __future__ import annotations

import argparse
import gc
import sys
import time

from tests.search.search import Search
from tests.search.stories import STORIES

_BOUNDS = ("lost_disks", "stalls", "timeouts", "heartbeats", "power_losses", "remounts", "reads")


def _bound(text: str) -> tuple[str, int]:
    name, _, number = text.partition("=")
    if name not in _BOUNDS or not number.isdigit():
        raise argparse.ArgumentTypeError(
            f"{text!r} is not NAME=NUMBER with one of {', '.join(_BOUNDS)}"
        )
    return name, int(number)


def main() -> int:
    """Search the selected scenarios, and return 1 as soon as an invariant is violated."""
    parser = argparse.ArgumentParser(prog="python -m tests.search", description=__doc__)
    parser.add_argument("story", nargs="?", choices=list(STORIES), help="default: all")
    parser.add_argument("--short", action="store_true", help="with the bounds of CI")
    parser.add_argument("--bound", type=_bound, action="append", default=[], help="NAME=NUMBER")
    arguments = parser.parse_args()
    gc.disable()
    for name in [arguments.story] if arguments.story else STORIES:
        story = STORIES[name][0 if arguments.short else 1]._replace(**dict(arguments.bound))
        bounds = " ".join(f"{each}={getattr(story, each)}" for each in _BOUNDS)
        print(f"{name}: {bounds}", flush=True)
        started = time.process_time()
        try:
            result = Search(story).run()
        except AssertionError as error:
            print(f"{name} failed: {error!r}", *getattr(error, "__notes__", ()), sep="\n")
            return 1
        print(f"    {result}, {time.process_time() - started:.0f} s of CPU", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
