"""`python -m tools.suites.gate`: runs the release's gate in two lanes, and prints a table of its parts' results.

A result holds while the files that its part depends on are unchanged, and running the gate again continues with the
parts that have none. The exit code is 0 only if every part has passed, whichever parts this run was asked for.
"""

from __future__ import annotations

import argparse
import fcntl
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from tools.suites import inputs, lanes
from tools.suites.attempt import Attempt
from tools.suites.long import CGROUP_V1, DEVICES, LONG_SUITES, ROOT, Suite, output
from tools.suites.verdicts import FAILED, NOT_RUN, PASSED

PARTS = (
    *LONG_SUITES,
    Suite("fresh", 4, "DEBIAN=trixie PYTEST=tests/datadriven", (ROOT, "debootstrap", "micromamba")),
    Suite("robustness:SURROUNDINGS=slow-syncs", 2, "ROW=2", ("cc",)),
    Suite("compare", 25, needs=(CGROUP_V1, DEVICES, "go"), is_alone=True),
)
FOLDER = Path("build/gate")
_RESULTS = FOLDER / "results.json"
_PROGRESS_SECONDS = 60
_PENDING = "not run yet"


class Result(NamedTuple):
    part: str
    commit: str
    #: Git's hash of the commit's files, which a new commit message does not change.
    tree: str
    verdict: str
    detail: str
    minutes: float = 0
    log: str = ""
    #: The tests that wait for their turn in a later release.
    left_out: Sequence[str] = ()


def tree_of(commit: str) -> str:
    """Return the hash of a commit's files."""
    return output("git", "log", "-1", "--format=%T", commit, "--")


def uncommitted() -> list[str]:
    """Return the files that make the checkout differ from its commit."""
    changed = output("git", "diff", "--name-only", "HEAD")
    new = output("git", "ls-files", "--others", "--exclude-standard", "*.py")
    return [*changed.splitlines(), *new.splitlines()]


class Gate:
    """The results so far, seen from the commit that is checked out."""

    def __init__(self, parts: Sequence[Suite], accepted: Sequence[str]) -> None:
        self.parts = parts
        self.commit = output("git", "rev-parse", "--short", "HEAD")
        self.tree = tree_of(self.commit)
        self.accepted = {tree_of(each) for each in accepted}
        saved = json.loads(_RESULTS.read_text()) if _RESULTS.exists() else []
        self.results = [Result(**each) for each in saved]
        self._changes: dict[str, list[str]] = {}

    def _changed_input(self, result: Result) -> str:
        """Return a file that the result depends on and that has changed since, or "" if there is none."""
        if result.tree not in self._changes:
            command = ("git", "diff", "--name-only", "--no-renames", "-z", result.tree, self.tree)
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            # Git forgets the files of a commit some time after it was rebased.
            changes = ["everything"] if done.returncode else done.stdout.split("\0")[:-1]
            self._changes[result.tree] = changes
        suite = result.part.partition(":")[0]
        return next((x for x in self._changes[result.tree] if inputs.affects(x, suite)), "")

    def _history(self, part: Suite) -> list[Result]:
        return [each for each in reversed(self.results) if each.part == part.name]

    def latest(self, part: Suite) -> Result | None:
        """Return the last result for this code, or else the last one for any code."""
        found = self._history(part)
        return next((x for x in found if not self._changed_input(x)), found[0] if found else None)

    def verdict(self, part: Suite) -> str:
        """Return what counts for this code. Of other code, only an accepted pass does."""
        if (result := self.latest(part)) is None:
            return _PENDING
        is_accepted = result.verdict == PASSED and result.tree in self.accepted
        return result.verdict if is_accepted or not self._changed_input(result) else _PENDING

    def run(self, parts: Sequence[Suite], lock: int) -> None:
        """Run parts, and save each result at once."""
        waiting = []
        for part in parts:
            if reason := part.obstacle():
                self._record(part, NOT_RUN, reason)
            else:
                waiting.append(part)
        running: dict[str, Attempt] = {}
        try:
            while waiting or running:
                busy = {lane: each.part for lane, each in running.items()}
                left = lanes.minutes([*busy.values(), *waiting])
                print(
                    f"{len(waiting) + len(busy)} parts are left, about {left:.0f} min", flush=True
                )
                for lane, part in list(lanes.starts(waiting, busy)):
                    waiting.remove(part)
                    name = f"{part.name.replace(':', '-')}.{self.commit}"
                    log = FOLDER / f"{name}.{time.strftime('%m%d-%H%M%S')}.log"
                    running[lane] = Attempt(part, log, lock)
                ended = running.pop(_first_to_end(running))
                ended.stop()
                self._record(ended.part, *ended.outcome())
        finally:
            for each in running.values():
                print(f"{each.part.name}: interrupted; waiting for it to clean up", flush=True)
                each.stop()
            for each in running.values():
                each.process.wait()

    def _record(self, part: Suite, *outcome: object) -> None:
        if (changes := uncommitted()) or tree_of("HEAD") != self.tree:
            what = changes[0] if changes else "the commit"
            sys.exit(f"zetcd: {what} changed while {part.name} ran, so it does not count")
        self.results.append(result := Result(part.name, self.commit, self.tree, *outcome))
        draft = _RESULTS.with_suffix(".new")
        with draft.open("w") as file:
            json.dump([each._asdict() for each in self.results], file, indent=1)
            file.flush()
            os.fsync(file.fileno())
        draft.replace(_RESULTS)
        summary = f"{result.verdict} after {result.minutes:.1f} min. {result.detail}"
        print(f"{part.name}: {summary}", flush=True)

    def _row(self, part: Suite) -> tuple[str, ...]:
        verdict, result = self.verdict(part), self.latest(part)
        if result is None:
            return part.name, verdict, "", "", ""
        notes, changed = [result.detail[:200]], self._changed_input(result)
        if verdict == _PENDING:
            notes = [f"{result.verdict} before {changed} changed"]
        elif changed:
            notes.append(f"accepted, although {changed} changed")
        if verdict != PASSED:
            notes.append(result.log)
        elif any(x.verdict == FAILED and not self._changed_input(x) for x in self._history(part)):
            notes.append("FAILED before on the same code")
        details = "; ".join(filter(None, notes))
        return part.name, verdict, result.commit, f"{result.minutes:.1f}", details

    def report(self) -> bool:
        """Print the table, and return whether every part has passed."""
        for row in [("part", "result", "commit", "min", "details"), *map(self._row, self.parts)]:
            print("{:17} {:14} {:10} {:>5}  {}".format(*row).rstrip())
        for result in filter(None, map(self.latest, self.parts)):
            if result.left_out:
                heading = f"\n{result.part} left out these tests, which later releases run:"
                print(heading, *result.left_out, sep="\n  ")
        counts = Counter(map(self.verdict, self.parts))
        totals = ", ".join(f"{count} {verdict}" for verdict, count in counts.items())
        changes = uncommitted()
        has_passed = set(counts) == {PASSED} and not changes
        code = f"{self.commit}{' with uncommitted changes' if changes else ''}"
        print(f"\nzetcd: {code} has {'' if has_passed else 'not '}passed the gate: {totals}")
        return has_passed


def _first_to_end(running: dict[str, Attempt]) -> str:
    """Show the parts' progress until one ends, and return its lane."""
    while True:
        report_at = time.monotonic() + _PROGRESS_SECONDS
        while time.monotonic() < report_at:
            for lane, each in running.items():
                with suppress(subprocess.TimeoutExpired):
                    each.process.wait(0.1)
                    return lane
        print(*(each.progress() for each in running.values()), sep="\n", flush=True)


def main(words: Sequence[str] | None = None, parts: Sequence[Suite] = PARTS) -> int:
    """Run the command line."""
    parser = argparse.ArgumentParser(prog="python -m tools.suites.gate", description=__doc__)
    parser.add_argument("--accept", action="append", default=[], help="count this commit's passes")
    parser.add_argument("--show", action="store_true", help="print the table, and run nothing")
    parser.add_argument("parts", nargs="*", help="run only these, even if they have a result")
    arguments = parser.parse_args(words)
    known = {part.name: part for part in parts}
    if unknown := [each for each in arguments.parts if each not in known]:
        parser.error(f"there is no part {unknown[0]}; the parts are {', '.join(known)}")
    if arguments.show:
        return 0 if Gate(parts, arguments.accept).report() else 1
    if changes := uncommitted():
        sys.exit(f"zetcd: a result holds for a commit, so first commit {', '.join(changes[:5])}")
    if os.geteuid() or not shutil.which("slirp4netns"):
        sys.exit("zetcd: the lanes need root and slirp4netns; run .ci/install long, then make gate")
    FOLDER.mkdir(parents=True, exist_ok=True)
    with (FOLDER / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit("zetcd: a gate is running in this checkout, or is still cleaning up")
        gate = Gate(parts, arguments.accept)
        # A failure stands until its part is named, so that resuming cannot hide a flaky one.
        waiting = [part for part in parts if gate.verdict(part) in (_PENDING, NOT_RUN)]
        with suppress(KeyboardInterrupt):
            gate.run([known[each] for each in arguments.parts] or waiting, lock.fileno())
    print()
    return 0 if gate.report() else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.exit(main())
