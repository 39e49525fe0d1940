"""Runs a cutover and other commands, and returns what they print."""

from __future__ import annotations

import subprocess
import sys
from contextlib import closing

from tests.integration.cluster import PATIENCE_SECONDS
from tests.integration.standby.scene import PASSING
from zetcd.standby.takeover import CommandFailed, Cutover

STANDBY = (sys.executable, "-m", "zetcd", "standby")


def cut_over(config, options, *, check=False, after=("", None)):
    """Run a cutover and return its output.

    ``after`` is a prefix and a callback. The callback runs when a line with that prefix is printed.
    """
    lines = []

    def say(line):
        lines.append(line)
        if after[1] and line.startswith(after[0]):
            after[1]()

    try:
        with closing(Cutover(config, options, say)) as cutover:
            (cutover.check if check else cutover.run)()
    except CommandFailed as error:
        lines.append(f"Error: {error}")
    return "\n".join(lines)


def expect(text, *arguments, **options):
    """Assert that a cutover prints ``text``, retrying on transient errors caused by a busy machine."""
    for _ in range(20):
        said = cut_over(*arguments, **options)
        if text in said or not any(each in said for each in PASSING):
            break
    assert text in said
    return said


def typed(*line):
    done = subprocess.run(
        line, capture_output=True, text=True, timeout=2 * PATIENCE_SECONDS, check=False
    )
    return done.returncode, done.stdout + done.stderr
