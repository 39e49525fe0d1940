"""Extracts released versions from the git history so that they can run in the current Python environment."""

from __future__ import annotations

import atexit
import io
import shutil
import subprocess
import sys
import tarfile
import tempfile
from functools import cache
from pathlib import Path
from typing import Final

from tests.compatibility.record import RELEASES, REVISION

_ROOT: Final = Path(__file__).parents[2]


def is_in_history(revision: str = REVISION) -> bool:
    """Return whether this is a git clone that contains the given release commit."""
    command = ["git", "-C", str(_ROOT), "cat-file", "-e", f"{revision}^{{commit}}"]
    try:
        return subprocess.run(command, check=False, capture_output=True).returncode == 0
    except FileNotFoundError:
        return False


def open_archive(*paths: str, revision: str = REVISION) -> tarfile.TarFile:
    """Return a tar archive of ``paths`` as of the given release commit."""
    command = ["git", "-C", str(_ROOT), "archive", revision, *paths]
    packed = subprocess.run(command, check=True, capture_output=True).stdout
    return tarfile.open(fileobj=io.BytesIO(packed))


def extract(directory: Path, *paths: str, revision: str) -> None:
    """Write ``paths``, or else all files, of the given release commit to ``directory``."""
    with open_archive(*paths, revision=revision) as archive:
        archive.extraction_filter = getattr(tarfile, "fully_trusted_filter", None)
        archive.extractall(directory)


def unpack(directory: Path, revision: str = REVISION) -> dict[str, str]:
    """Extract a release's source code to ``directory``, and return the environment variables for running it."""
    extract(directory, "zetcd", "hatch_build.py", revision=revision)
    subprocess.run([sys.executable, directory / "hatch_build.py"], check=True)
    # Without PYTHONSAFEPATH, the current source code in the working directory would take precedence.
    return {"PYTHONPATH": str(directory), "PYTHONSAFEPATH": "1"}


@cache
def environment_of(release: str) -> dict[str, str]:
    """Return the environment variables for running ``release``, which is extracted only once for all tests."""
    directory = Path(tempfile.mkdtemp(prefix=f"zetcd-{release}-"))
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    return unpack(directory, RELEASES[release])
