"""Records a released version's stored data for the compatibility tests to open.

    .venv/bin/python tests/compatibility/record.py RELEASE CHECKOUT [NAME ...]

CHECKOUT is a checkout of that release, including its ``.venv``. Each release is recorded only once. The files in
``tests/testdata/released`` capture how a release actually behaved, so changing one means breaking compatibility.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Final

#: The git commit for each release.
RELEASES: Final = {
    "0.1.0": "0a9f755",
    "0.2.0": "0011828",
    "0.3.0": "09eadafa",
    "0.4.0": "0b99ca0e",
    "0.5.0": "1ea72b9d",
    "0.6.0": "a80cd185",
    "0.7.0": "b7e9acbe",
    "0.8.0": "18724549",
    "0.9.0": "ca032bf3",
    "0.10.0": "9914aed5",
    "0.11.0": "19b8367a",
    "0.12.0": "24c0792b",
    "0.13.0": "73cc8eab",
    "0.14.0": "7eb3f783",
}
PREVIOUS_RELEASE: Final = list(RELEASES)[-1]
#: The releases from before the current data formats.
OLDER_FORMATS: Final = ("0.1.0", "0.2.0", "0.3.0")
#: The git commit for the first release.
REVISION: Final = RELEASES["0.1.0"]
FOLDER: Final = Path(__file__).parents[1] / "testdata" / "released"
#: The recordings for each release. Each is produced by the module of the same name in this directory.
RECORDED: Final = {
    "0.1.0": ("directories", "restored"),
    "0.2.0": ("directories", "features"),
    "0.3.0": ("directories", "features", "operator_record"),
    "0.4.0": ("directories", "features", "operator_record"),
    "0.5.0": ("directories", "features", "operator_record", "setup_files"),
    "0.6.0": ("directories", "features", "operator_record", "setup_files", "spare_segments"),
}
RECORDED |= dict.fromkeys(list(RELEASES)[6:], (*RECORDED["0.6.0"], "reserves"))


def releases_since(first: str) -> list[str]:
    """Return ``first`` and all later releases."""
    names = list(RELEASES)
    return names[names.index(first) :]


def recorded(release: str, name: str) -> Path:
    """Return the path of the output that module ``name`` produced with ``release``."""
    suffix = "json" if name == "operator_record" else "tar.xz"
    return FOLDER / f"{name}-{RELEASES[release]}.{suffix}"


def record(release: str, checkout: Path, name: str) -> None:
    """Run module ``name`` against the code in the checkout, and save its output."""
    # Put the checkout first on the import path, and keep the script's directory and the working directory from
    # shadowing it.
    path = f"{checkout}{os.pathsep}{Path(__file__).parents[2]}"
    environment = {**os.environ, "PYTHONPATH": path, "PYTHONSAFEPATH": "1"}
    command = [checkout / ".venv/bin/python", Path(__file__).with_name(f"{name}.py")]
    done = subprocess.run(command, env=environment, check=True, stdout=subprocess.PIPE)
    recorded(release, name).write_bytes(done.stdout)
    print(f"{name} of {release}: {len(done.stdout)} bytes")


if __name__ == "__main__":
    for each in sys.argv[3:] or RECORDED[sys.argv[1]]:
        record(sys.argv[1], Path(sys.argv[2]).absolute(), each)
