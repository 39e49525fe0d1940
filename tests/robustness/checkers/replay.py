"""Checks that replaying a stopped member's log reproduces its store exactly."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from zetcd.config import Config
from zetcd.offline.check import CheckOptions, CheckResult, MemberPaths, check_member


def check_replay(config: Config, scratch: Path) -> Iterator[str]:
    """Yield a violation for each part of a member's data that is corrupt or could not be compared.

    This runs the same checks as ``zetcd check``.
    """
    report = check_member(MemberPaths.of_config(config), CheckOptions(scratch=scratch))
    for part in report.parts:
        if part.verdict is not CheckResult.OK:
            details = "; ".join((part.summary, *part.differences))
            yield f"{config.name}: {part.name} is {part.verdict.value}: {details}"
