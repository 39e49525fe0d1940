"""Runs one trial: injects a bug into a copy of the code, runs its check, and classifies the outcome."""

from __future__ import annotations

import os
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import Final, Protocol

from tests.mutants.mutant import ROOT, Mutant, Seeds, StaleEdit

#: The directories and files to copy in order to run the simulator and the tests.
_FOLDERS: Final = ("zetcd", "tests", "bench")
_FILES: Final = ("pyproject.toml",)
#: CPU time and wall-clock limits for a trial, in seconds. A mutant that only makes the code hang does not count as
#: caught.
TRIAL_CPU_SECONDS_MAX: Final = 300
TRIAL_SECONDS_MAX: Final = 1_200.0
#: These errors mean that the edit no longer fits the code around it, so the failure says nothing about the checks.
#: They count wherever they are printed, because an actor or the simulator may report one inside another failure.
_NONSENSE: Final = re.compile(
    r"\b(?:Syntax|Indentation|Name|UnboundLocal|Import|ModuleNotFound|Attribute|Type)Error(?:: \S|\(['\"]).*"
)
_FAILED_SEED: Final = re.compile(r"^seed (\d+): (.*)$", re.MULTILINE)
_FAILED_TEST: Final = re.compile(r"^(?:FAILED|ERROR) (\S+)", re.MULTILINE)


class Verdict(Enum):
    """Whether a mutant was caught."""

    CAUGHT = "caught"
    SURVIVED = "SURVIVED"
    #: The edit could not be applied, produced invalid code or caused a hang, or a test was skipped.
    VOID = "VOID"


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of one trial."""

    mutant: Mutant
    verdict: Verdict
    #: The invariant or test that caught the mutant, or the reason why the trial is void.
    by: str
    #: Number of seeds that were run, or 0 if the trial ran tests instead of the simulator.
    seeds: int
    seconds: float


class _Maker(Protocol):
    """A function that builds the outcome of the current trial."""

    def __call__(self, verdict: Verdict, by: str, seeds: int = 0) -> Outcome: ...


class Workshop:
    """A copy of the code into which bugs are injected one at a time."""

    def __init__(self, root: Path) -> None:
        """Use the copy in ``root``."""
        self.root = root

    @contextmanager
    def planted(self, mutant: Mutant) -> Iterator[None]:
        """Inject the bug into the copy for the duration of the block."""
        # Save the unmodified text from the copy, because the original may have changed since it was copied.
        sound = {
            self.root / edit.path: (self.root / edit.path).read_text() for edit in mutant.edits
        }
        try:
            mutant.apply(self.root)
            _remove_bytecode(sound)
            yield
        finally:
            for path, text in sound.items():
                path.write_text(text)
            _remove_bytecode(sound)

    def run(self, arguments: tuple[str, ...]) -> tuple[int, str]:
        """Run Python in the copy, and return the exit code and output.

        Raises:
            subprocess.TimeoutExpired: the process timed out and was killed along with its children.
        """
        with subprocess.Popen(
            [sys.executable, *arguments],
            cwd=self.root,
            # Import the copy instead of the installed package, and let the trials share its bytecode.
            env={**os.environ, "PYTHONPATH": str(self.root), "PYTHONDONTWRITEBYTECODE": ""},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        ) as process:
            resource.prlimit(
                process.pid, resource.RLIMIT_CPU, (TRIAL_CPU_SECONDS_MAX, TRIAL_CPU_SECONDS_MAX)
            )
            try:
                output, _ = process.communicate(timeout=TRIAL_SECONDS_MAX)
            except BaseException:
                os.killpg(process.pid, signal.SIGKILL)
                raise
        return process.returncode, output


def _remove_bytecode(sources: Iterable[Path]) -> None:
    """Remove the cached bytecode of edited files, because its one-second timestamps could hide an edit."""
    for source in sources:
        for cached in source.parent.glob(f"__pycache__/{source.stem}.*.pyc"):
            cached.unlink()


@contextmanager
def workshop() -> Iterator[Workshop]:
    """Yield a temporary copy of the code."""
    with tempfile.TemporaryDirectory(prefix="zetcd-mutants-") as folder:
        made = Workshop(Path(folder))
        for name in _FOLDERS:
            shutil.copytree(
                ROOT / name, made.root / name, ignore=shutil.ignore_patterns("__pycache__")
            )
        for name in _FILES:
            shutil.copy(ROOT / name, made.root / name)
        # Some tests extract earlier releases from the history.
        (made.root / ".git").symlink_to(ROOT / ".git")
        code, output = made.run(("-c", "import zetcd; print(zetcd.__file__)"))
        assert code == 0, output
        assert Path(output.strip()).is_relative_to(made.root), f"the copy is not used: {output}"
        yield made


def try_mutant(mutant: Mutant, place: Workshop) -> Outcome:
    """Inject the bug and run the check that should catch it."""
    started = time.monotonic()

    def outcome(verdict: Verdict, by: str, seeds: int = 0) -> Outcome:
        return Outcome(mutant, verdict, by, seeds, time.monotonic() - started)

    try:
        with place.planted(mutant):
            code, output = place.run(mutant.caught_by.command())
    except StaleEdit as error:
        return outcome(Verdict.VOID, str(error))
    except subprocess.TimeoutExpired:
        return outcome(Verdict.VOID, f"hangs: no end after {TRIAL_SECONDS_MAX:.0f} s")
    if code in (-signal.SIGXCPU, -signal.SIGKILL):
        return outcome(Verdict.VOID, f"hangs: no end after {TRIAL_CPU_SECONDS_MAX} s of CPU")
    if code and (nonsense := _NONSENSE.search(output)):
        return outcome(Verdict.VOID, nonsense[0])
    if isinstance(mutant.caught_by, Seeds):
        return _judge_seeds(mutant.caught_by, code, output, outcome)
    return _judge_tests(code, output, outcome)


def _judge_seeds(seeds: Seeds, code: int, output: str, outcome: _Maker) -> Outcome:
    failed = _FAILED_SEED.search(output)
    if code == 0:
        return outcome(Verdict.SURVIVED, "nobody", seeds.count)
    if failed is None:
        return outcome(Verdict.VOID, _last_line(output))
    count = int(failed[1]) - seeds.first + 1
    return outcome(Verdict.CAUGHT, _first_words(failed[2]), count)


def _judge_tests(code: int, output: str, outcome: _Maker) -> Outcome:
    failed = _FAILED_TEST.search(output)
    if code == 0 and "skipped" not in _last_line(output):
        return outcome(Verdict.SURVIVED, "nobody")
    if code != 1 or failed is None:
        return outcome(Verdict.VOID, _last_line(output))
    return outcome(Verdict.CAUGHT, failed[1].removeprefix("tests/"))


def _first_words(text: str) -> str:
    """Return the name of the violated invariant, or the assertion message."""
    kind, _, rest = text.partition(": ")
    return rest.split(":")[0] if kind == "Violation" else f"{kind}: {rest}"


def _last_line(output: str) -> str:
    return (output.strip().splitlines() or ["no output"])[-1]
