"""`python -m bench release`: every figure in the README, performance.md and bench/results.

Each part is another benchmark command. A part that has finished is skipped for as long as zetcd's sources stay the
same, so the same command resumes an interrupted run. Once every part has finished, the results are published.
"""

from __future__ import annotations

import argparse
import hashlib
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from bench.guard import ROOT, Refused, interruptible, only_one
from bench.machine import name_of_machine
from bench.report.publishing import RESULTS_DIR, RUN_VARIABLE, measured_parts, publish
from bench.systems.device import device_missing
from bench.systems.network import network_missing
from zetcd import __version__
from zetcd.common.compiled import is_compiled

#: The arguments of ``python -m``, keyed by the directory in which that command saves its results.
PARTS: Final = {
    "sweep": "bench sweep published --seconds 15 --keys 30000",
    "fsync": "bench fsync --seconds 12",
    "curve": "bench curve three one --rounds 1",
    "production-one": "bench production one",
    "production-three": "bench production three",
    "production-lists": "bench production lists",
    "production-sudden": "bench production sudden --rounds 1",
    "large-stores": "bench.large_store --churn-seconds 135 --rate 1000",
    "distance": "bench distance",
    "apiserver": "bench apiserver --program {apiserver} --rounds 1",
    "control-plane": "bench control_plane --program {apiserver} --delays 500 1000 2000",
    "events": "tests.rig compare --systems tree etcd --runs 1 --publish",
    "short": "bench short put-1 put-10 get-1 get-100 --repeats 0",
}
#: The file that marks a part as finished. It holds the command, so a part whose command changes is measured again.
_FINISHED: Final = "finished"
_PART_SECONDS_MAX: Final = 3600
_CLEANUP_SECONDS_MAX: Final = 600


def run_directory(root: Path) -> Path:
    """Return the directory for the results of the sources at ``root``. It depends on neither the date nor the docs."""
    digest = hashlib.sha256()
    for file in sorted((root / "zetcd").rglob("*")):
        if file.suffix in (".py", ".c", ".h"):
            digest.update(file.read_bytes())
    return RESULTS_DIR / f"{__version__}-{digest.hexdigest()[:8]}-{name_of_machine()}"


def unfinished(parts: Mapping[str, str], directory: Path) -> dict[str, str]:
    """Return the parts that still have to be measured."""
    finished = {file.parent.name: file.read_text() for file in directory.glob(f"*/{_FINISHED}")}
    return {name: command for name, command in parts.items() if finished.get(name) != command}


def measure(parts: Mapping[str, str], directory: Path, apiserver: str) -> list[str]:
    """Measure the parts in turn, replacing their earlier results, and return the names of those that failed."""
    for number, (name, command) in enumerate(parts.items(), 1):
        _say(f"part {number} of {len(parts)}: {name}")
        shutil.rmtree(directory / name, ignore_errors=True)
        began = time.monotonic()
        arguments = [word.format(apiserver=apiserver) for word in command.split()]
        if failure := _run(arguments, directory):
            _say(f"{name} {failure}")
        elif name not in measured_parts(directory):
            _say(f"{name} left no results that can be published")
        else:
            (directory / name / _FINISHED).write_text(command)
            _say(f"{name} finished after {(time.monotonic() - began) / 60:.1f} minutes")
    return list(unfinished(parts, directory))


def _run(arguments: Sequence[str], directory: Path) -> str:
    """Run one part, and return how it failed, or an empty string."""
    # A separate process group keeps Ctrl-C from the part, whose cleanup the SIGTERM below would otherwise interrupt.
    process = subprocess.Popen(
        [sys.executable, "-m", *arguments],
        env=os.environ | {RUN_VARIABLE: str(directory)},
        stdin=subprocess.DEVNULL,
        process_group=0,
    )
    try:
        code = process.wait(_PART_SECONDS_MAX)
    except subprocess.TimeoutExpired:
        return f"did not end within {_PART_SECONDS_MAX} s"
    finally:
        process.terminate()
        process.wait(_CLEANUP_SECONDS_MAX)
    return f"exited with code {code}" if code else ""


def _say(text: str) -> None:
    print(f"bench: {text}", file=sys.stderr, flush=True)


def _obstacle(apiserver: str) -> str:
    """Return what would otherwise stop a later part or spoil its results, or an empty string."""
    if not is_compiled():
        return "published figures need the compiled build; `make bench-release` uses it"
    if not find_spec("matplotlib"):
        return "the pictures need matplotlib; `make bench-release` installs it"
    if not shutil.which(apiserver):
        return f"there is no program {apiserver}; `make bench-release` installs one"
    return device_missing() or network_missing()


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    names = ", ".join(PARTS)
    only = f"measure only these, even if they have finished: {names}"
    parser.add_argument("parts", nargs="*", metavar="PART", help=only)
    parser.add_argument("--program", default="kube-apiserver", help="default: from PATH")
    given = parser.parse_args()
    if unknown := [each for each in given.parts if each not in PARTS]:
        parser.error(f"no such part: {unknown[0]!r}; choose from {names}")
    return given


def main() -> int:
    """Measure the chosen or the unfinished parts, and publish the run if it is then complete."""
    given = _arguments()
    if obstacle := _obstacle(given.program):
        raise Refused(obstacle)
    directory = run_directory(ROOT)
    # Each part takes this lock itself. Trying it here keeps a refused run from deleting any results.
    with only_one():
        chosen = {name: PARTS[name] for name in given.parts} or unfinished(PARTS, directory)
    _say(f"measuring {len(chosen)} of {len(PARTS)} parts into {directory}")
    try:
        with only_one(directory, refuse_leftovers=False), interruptible():
            code = 1 if measure(chosen, directory, given.program) else 0
    except KeyboardInterrupt:
        code = 130
    if left := unfinished(PARTS, directory):
        _say(f"nothing is published yet; `make bench-release` resumes with {', '.join(left)}")
    elif not code:
        for path in publish(directory, ROOT):
            print(f"wrote {path}")
    return code
