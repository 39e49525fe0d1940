"""Runs programs and includes their output in the error if they fail."""

import shlex
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PROJECT = Path(__file__).parents[3]


def run(*arguments, stdin=None, check=True, **options):
    words = [str(each) for each in arguments]
    done = subprocess.run(
        words, input=stdin or "", capture_output=True, text=True, check=False, **options
    )
    assert not (check and done.returncode), (
        f"exit code {done.returncode}: {shlex.join(words)}\n{done.stdout[-4000:]}{done.stderr[-4000:]}"
    )
    return done


def all_at_once(function, machines):
    """Call ``function`` for all machines in parallel.

    If interrupted, do not wait for the pending calls, since they finish when the machines are stopped.
    """
    pool = ThreadPoolExecutor()
    try:
        list(pool.map(function, machines))
    finally:
        pool.shutdown(wait=False)
