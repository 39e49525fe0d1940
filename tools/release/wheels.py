"""Checks whether compiled wheels contain this checkout's code, console, manual and metadata.

Compiling takes minutes, so `make wheels` keeps a wheel that passes. File times cannot decide this,
because they do not show a deleted file and do not survive a download.

    python -m tools.release.wheels WHEEL...     exits with 1 if a wheel is missing or outdated
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterable
from pathlib import Path

ROOT = Path(__file__).parents[2]
#: The only files that compilation adds to a wheel or changes in it.
_COMPILED = (".so", ".dist-info/WHEEL", ".dist-info/RECORD")


def _contents(wheel: Path) -> set[tuple[str, bytes]]:
    with zipfile.ZipFile(wheel) as archive:
        names = (each for each in archive.namelist() if not each.endswith(_COMPILED))
        return {(name, archive.read(name)) for name in names}


def outdated(wheels: Iterable[Path], root: Path = ROOT) -> list[str]:
    """Compare wheels with an uncompiled wheel of ``root``, and return a message for each one that differs."""
    with tempfile.TemporaryDirectory(prefix="zetcd-wheel-") as folder:
        command = (sys.executable, "-m", "hatchling", "build", "--target", "wheel", "-d", folder)
        environment = os.environ | {"ZETCD_COMPILE": "0"}
        subprocess.run(command, cwd=root, env=environment, capture_output=True, check=True)
        current = _contents(next(Path(folder).glob("*.whl")))
    messages = []
    for wheel in wheels:
        if names := sorted({name for name, _ in _contents(wheel) ^ current}):
            more = f" and {len(names) - 1} more files" if names[1:] else ""
            messages.append(f"zetcd: {wheel} differs from this checkout in {names[0]}{more}")
    return messages


if __name__ == "__main__":
    given = [Path(each) for each in sys.argv[1:]]
    if not all(each.exists() for each in given):
        sys.exit(1)
    sys.exit("\n".join(outdated(given)) or 0)
