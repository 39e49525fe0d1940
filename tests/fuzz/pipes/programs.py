"""Builds the pipes' C code with sanitizers and runs the test programs in this directory against it."""

from __future__ import annotations

import argparse
import secrets
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).parent
SOURCES = HERE.parents[2] / "zetcd/runtime/sockets"
COMPILER = ("cc", "-std=gnu23", "-Wall", "-Wextra", "-Wshadow", "-Wconversion", "-Werror")


class Run(NamedTuple):
    program: str
    sanitizers: str
    #: Number of seeds for a short run, which takes a few seconds.
    count: int


RUNS = (
    Run("reader", "address,undefined", 30_000),
    Run("traffic", "address,undefined", 15),
    Run("traffic", "thread", 15),
)


def _execute(
    folder: Path, sanitizers: str, sources: list[Path], *arguments: str
) -> subprocess.CompletedProcess[str]:
    """Compile and run a program. Return the result of the step that failed, or else of the last step."""
    options = ["-O1", "-g", "-pthread", f"-fsanitize={sanitizers}", "-fno-sanitize-recover=all"]
    build = [*COMPILER, *options, f"-I{SOURCES}", *map(str, sources), "-o", "program"]
    # Older sanitizers fail with the address randomization of newer kernels.
    fixed = ["setarch", "-R"] if _works(["setarch", "-R", "true"]) else []
    for command in (build, [*fixed, "./program", *arguments]):
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        if done.returncode:
            break
    return done


def _works(command: list[str]) -> bool:
    return (
        bool(shutil.which(command[0]))
        and not subprocess.run(command, capture_output=True, check=False).returncode
    )


def obstacle(folder: Path, sanitizers: str) -> str:
    """Return why these sanitizers do not work on this machine, or an empty string if they do."""
    if not shutil.which("cc"):
        return "there is no C compiler"
    (folder / "empty.c").write_text("int main(void) { return 0; }\n")
    done = _execute(folder, sanitizers, [folder / "empty.c"])
    return f"-fsanitize={sanitizers} does not work here: {done.stderr}" if done.returncode else ""


def execute(folder: Path, run: Run, seed: int) -> subprocess.CompletedProcess[str]:
    sources = [HERE / f"{run.program}.c", SOURCES / "pipes.c", SOURCES / "zmtp.c"]
    return _execute(folder, run.sanitizers, sources, str(seed), str(run.count))


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m tests.fuzz.pipes.programs", description=__doc__
    )
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**9), help="the first one")
    parser.add_argument("--times", type=int, default=100, help="the length, in short runs")
    arguments = parser.parse_args()
    for run in RUNS:
        print(f"{run.program}, {run.sanitizers}, from seed {arguments.seed}:", end=" ", flush=True)
        with tempfile.TemporaryDirectory() as folder:
            longer = run._replace(count=run.count * arguments.times)
            done = execute(Path(folder), longer, arguments.seed)
        if done.returncode:
            raise SystemExit(done.stderr or f"exit code {done.returncode}")
        print(done.stdout, end="")


if __name__ == "__main__":
    main()
