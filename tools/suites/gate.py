"""`python -m tools.suites.gate`: runs the release's gate in parts, and prints a table of their results.

A result counts only for the files that it was run on, and running the gate again continues with the parts that have
none. The exit code is 0 only if every part has passed, whichever parts this run was asked for.
"""

from __future__ import annotations

import argparse
import fcntl
import json
import os
import shlex
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from tools.suites import guard
from tools.suites.commands import VARIABLES
from tools.suites.long import CGROUP_V1, DEVICES, LONG_SUITES, ROOT, Suite, make_command, output
from tools.suites.verdicts import FAILED, NOT_RUN, PASSED, judge, left_out

_ALL = (
    *LONG_SUITES,
    Suite("fresh", 4, "DEBIAN=trixie PYTEST=tests/datadriven", (ROOT, "debootstrap", "micromamba")),
    Suite("robustness:SURROUNDINGS=slow-syncs", 2, "ROW=2", ("cc",)),
    Suite("compare", 25, needs=(CGROUP_V1, DEVICES, "go")),
)
#: The short parts come first, so that a mistake shows early.
PARTS = tuple(sorted(_ALL, key=lambda part: part.minutes))
FOLDER = Path("build/gate")
_RESULTS = FOLDER / "results.json"
#: A part may take this many times its estimate, plus the time for its first downloads and builds.
_PATIENCE, _PREPARATION_MINUTES = 3, 20
#: The caller's variables must not change a part. Without ZETCD_NO_SKIPS, a skip is told apart from a failure.
_NOT_INHERITED = (
    *VARIABLES,
    *("MAKEFLAGS", "MAKELEVEL", "PYTEST_ADDOPTS", "ZETCD_NO_SKIPS"),
    *("ZETCD_EXTENSION", "ZETCD_RIG_IMAGE", "ZETCD_TEST_ETCD", "ZETCD_TEST_RELEASE", "ZETCD_WHEEL"),
)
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

    def latest(self, part: Suite) -> Result | None:
        """Return the last result for this code, or else the last one for any code."""
        found = [each for each in reversed(self.results) if each.part == part.name]
        return next((each for each in found if each.tree == self.tree), found[0] if found else None)

    def verdict(self, part: Suite) -> str:
        """Return what counts for this code. Of other code, only an accepted pass does."""
        if (result := self.latest(part)) is None:
            return _PENDING
        is_accepted = result.verdict == PASSED and result.tree in self.accepted
        return result.verdict if result.tree == self.tree or is_accepted else _PENDING

    def run(self, parts: Sequence[Suite], lock: int) -> None:
        """Run parts, and save each result at once."""
        for number, part in enumerate(parts, 1):
            left = sum(each.minutes for each in parts[number - 1 :])
            print(f"[{number}/{len(parts)}] {part.name}; about {left:g} min are left", flush=True)
            reason = part.obstacle()
            outcome = (NOT_RUN, reason) if reason else self._attempt(part, lock)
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
            print(f"  {result.verdict} after {result.minutes:.1f} min. {result.detail}", flush=True)

    def _attempt(self, part: Suite, lock: int) -> tuple[str, str, float, str, Sequence[str]]:
        command = [*make_command(part.name), *shlex.split(part.size)]
        stamp = time.strftime("%m%d-%H%M%S")
        log = FOLDER / f"{part.name.replace(':', '-')}.{self.commit}.{stamp}.log"
        limit = part.minutes * _PATIENCE + _PREPARATION_MINUTES
        print(f"  {shlex.join(command)} >{log}", flush=True)
        began = time.monotonic()
        code = _run_guarded(command, limit, log, lock)
        minutes = (time.monotonic() - began) / 60
        if code == guard.STOPPED:
            return FAILED, f"it was stopped; its limit is {limit:g} min", minutes, str(log), ()
        text = log.read_text(errors="replace")
        return *judge(code, text), minutes, str(log), left_out(text)

    def _row(self, part: Suite) -> tuple[str, ...]:
        verdict, result = self.verdict(part), self.latest(part)
        if result is None:
            return part.name, verdict, "", "", ""
        notes = [result.detail[:200]]
        if verdict == _PENDING:
            notes = [f"on that code: {result.verdict}"]
        elif result.tree != self.tree:
            notes.append("accepted from other code")
        if verdict != PASSED:
            notes.append(result.log)
        elif (part.name, result.tree, FAILED) in {
            (x.part, x.tree, x.verdict) for x in self.results
        }:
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


def _run_guarded(command: list[str], minutes: float, log: Path, lock: int) -> int:
    """Run a command and show its progress. The guard shares the lock, so no gate starts until it has cleaned up."""
    variables = {name: value for name, value in os.environ.items() if name not in _NOT_INHERITED}
    with log.open("w") as file:
        process = subprocess.Popen(
            [sys.executable, "-m", guard.__name__, str(minutes * 60), *command],
            # `judge` reads the messages of make and pytest.
            env=variables | {"PYTHONUNBUFFERED": "1", "LANGUAGE": "en", "PY_COLORS": "0"},
            stdin=subprocess.PIPE,
            stdout=file,
            stderr=file,
            start_new_session=True,
            pass_fds=(lock,),
        )
    passed_minutes = 0
    try:
        while True:
            with suppress(subprocess.TimeoutExpired):
                return process.wait(60)
            passed_minutes += 1
            last = log.read_text(errors="replace").rstrip().rpartition("\n")[2]
            print(f"  {passed_minutes:3} min  {last[:100]}", flush=True)
    finally:
        process.stdin.close()
        if process.poll() is None:
            print("  interrupted; waiting for the part to clean up", flush=True)
            process.wait()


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
