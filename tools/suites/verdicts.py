"""Decides from a part's exit code and log whether it passed. An exit code of 0 is not enough: tests may be skipped."""

from __future__ import annotations

import re

from tests.skips import ALLOWED
from tests.tiers import LEFT_OUT

PASSED, FAILED, NOT_RUN = "passed", "FAILED", "could not run"
#: The totals with which pytest and `make suite NAME=robustness` end.
_TOTALS = re.compile(
    r"^(?:=+ (.*) in \d+\.\d+s.* =+|(\d+ passed, .* not available))$", re.MULTILINE
)
_ROUNDS = re.compile(r"(\d+) passed, \d+ FAILED, (\d+) void")
_SKIP = re.compile(r"^SKIPPED \[\d+\] \S+ (.*)$", re.MULTILINE)


def left_out(log: str) -> list[str]:
    """Return the tests that were not run, because it was not their turn."""
    return [each.removeprefix(LEFT_OUT) for each in log.splitlines() if each.startswith(LEFT_OUT)]


def judge(code: int, log: str) -> tuple[str, str]:
    """Return the verdict, and the reason or the totals."""
    lines = [each.strip() for each in log.splitlines() if each.strip()]
    last = next((each for each in reversed(lines) if not re.match(r"make(\[\d+\])?: ", each)), "")
    totals = "; ".join(map("".join, _TOTALS.findall(log)))
    totals = re.sub(r", \d+ (deselected|warnings?)", "", totals)
    if code:
        if re.search(r"\b[1-9]\d* (failed|error)", totals):
            return FAILED, totals
        # A suite exits with 2 if the machine cannot run it, and says why in its last line. make prints that code.
        is_refused = re.search(r" suite\] Error 2$", log, re.MULTILINE)
        return NOT_RUN if is_refused else FAILED, last
    skips = _SKIP.findall(log)
    if unexcused := [each for each in skips if not each.endswith(ALLOWED)]:
        return NOT_RUN, f"{unexcused[0]} ({totals})"
    if totals and not re.search(r"\b[1-9]\d* passed", totals):
        return NOT_RUN, f"{skips[0] if skips else 'no test passed'} ({totals})"
    if re.search(r"\b[1-9]\d* not available", totals):
        return NOT_RUN, f"some faults are not available here ({totals})"
    if any(int(passed) <= int(void) for passed, void in _ROUNDS.findall(totals)):
        return NOT_RUN, f"most rounds must be valid ({totals})"
    return PASSED, totals
