"""Defines the check results that are used to render both the table and the JSON output."""

from __future__ import annotations

from enum import Enum
from typing import Final

import msgspec

#: The maximum number of differences to list for each part of the check. Any further differences are counted but not
#: listed.
DIFFERENCES_MAX: Final = 5


class CheckResult(Enum):
    """The outcome of one part of a check."""

    OK = "ok"
    #: The data that was checked is damaged, missing or inconsistent.
    CORRUPT = "corrupt"
    #: This part of the check could not be run. A skipped check is never treated as a pass.
    SKIPPED = "skipped"


class CheckedPart(msgspec.Struct, frozen=True):
    """The result for one part of the check, such as ``log`` or ``table rev``."""

    name: str
    verdict: CheckResult
    #: A one-sentence, human-readable summary.
    summary: str
    #: Statistics for this part of the check, keyed by name.
    facts: dict[str, int | str] = {}
    #: One-line descriptions of the first few differences.
    differences: tuple[str, ...] = ()


class CheckReport(msgspec.Struct, frozen=True):
    """The results of checking a member's directories."""

    data_dir: str
    #: The cluster id in hexadecimal, or empty if it is not available from the log.
    cluster_id: str
    member_id: str
    verdict: CheckResult
    parts: tuple[CheckedPart, ...]


def verdict_of(parts: tuple[CheckedPart, ...]) -> CheckResult:
    """Return the overall result. Corruption takes precedence, and the check does not pass if any part was skipped."""
    verdicts = [part.verdict for part in parts]
    for verdict in (CheckResult.CORRUPT, CheckResult.SKIPPED):
        if verdict in verdicts:
            return verdict
    return CheckResult.OK
