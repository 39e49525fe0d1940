"""Runs the full-size load scenarios on etcd and zetcd and prints a table. Fails if zetcd returns any errors."""

from __future__ import annotations

import argparse
import sys
import tempfile
from pathlib import Path

from tests.differential.load.members import STORES
from tests.differential.load.run import run
from tests.differential.load.stories import STORIES

_ROW = "{:24} {:>7} {:6} {:>7} {:>8} {:>14} {:>11} {:>11}"


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.differential.load", description=__doc__)
    parser.add_argument("--match", default="", help="only stories with this in their name")
    parser.add_argument("--size", type=int, help="instead of the full size")
    parser.add_argument("--store", choices=STORES, help="only this one")
    arguments = parser.parse_args()
    head = ("story", "size", "store", "errors", "seconds", "put median ms", "put max ms")
    print(_ROW.format(*head, "memory MiB"))
    has_failed = False
    for story in (each for each in STORIES if arguments.match in each.name):
        size = arguments.size or story.full
        for store in (arguments.store,) if arguments.store else STORES:
            with tempfile.TemporaryDirectory() as directory:
                outcome = run(story, size, store, Path(directory) / store)
            times = (outcome.seconds, outcome.put_median * 1000, outcome.put_max * 1000)
            cells = (sum(outcome.errors.values()), *(f"{each:.1f}" for each in times))
            print(_ROW.format(story.name, size, store, *cells, outcome.memory_bytes >> 20))
            for text, count in sorted(outcome.errors.items()):
                print(f"    {count} times {text}")
            sys.stdout.flush()
            has_failed |= store == "zetcd" and bool(outcome.errors)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
