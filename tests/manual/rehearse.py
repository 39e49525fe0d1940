"""Keeps the example machines running while you edit a runbook: ``python -m tests.manual.rehearse``.

Each line of standard input names a step of test_manual.py. ``FIRST..LAST`` runs a range of steps, and either end may be
omitted. ``MACHINE: COMMAND`` runs a shell command. The pages are read again for each line.
"""

from __future__ import annotations

import importlib
import sys
import tempfile
import time
import traceback
from pathlib import Path

from tests.manual import runbooks
from tests.manual.conftest import download_packages
from tests.manual.site import Site, booted_site


def run_line(site: Site, line: str) -> None:
    name, _, command = line.partition(": ")
    if name in site:
        print(*site[name].type(command))
        return
    steps = importlib.reload(runbooks).STEPS
    first, dots, last = line.partition("..")
    last = (last or steps[-1]) if dots else first
    for step in steps[steps.index(first or steps[0]) : steps.index(last) + 1]:
        began = time.monotonic()
        print(step, end=": ", flush=True)
        runbooks.run_step(site, step)
        print(f"passed in {time.monotonic() - began:.0f} s")


def main() -> None:
    with (
        tempfile.TemporaryDirectory() as directory,
        booted_site(download_packages(Path(directory))) as site,
    ):
        for line in sys.stdin:
            try:
                run_line(site, line.strip())
            except Exception:  # noqa: BLE001 - the machines must outlive any failure
                traceback.print_exc(limit=-1, file=sys.stdout)
            print("ready", flush=True)


if __name__ == "__main__":
    main()
