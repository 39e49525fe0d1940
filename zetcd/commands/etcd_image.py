"""Tells the command-line tools whether they run in the image that replaces etcd's. See docs/compose.md."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import Final

#: deploy/Containerfile sets this variable.
IMAGE_VARIABLE: Final = "ZETCD_IN_ETCD_IMAGE"


def is_in_etcd_image() -> bool:
    """Return whether this process runs in a container of the image ``etcd``."""
    return bool(os.environ.get(IMAGE_VARIABLE))


def warn_if_outside_volume(path: Path) -> None:
    """Print a warning if a file or directory has been written to the container's own file system."""
    # An overlay file system reports its own device only for directories.
    directory = path if path.is_dir() else path.parent
    if is_in_etcd_image() and directory.stat().st_dev == Path("/").stat().st_dev:
        sys.stderr.write(
            f"Warning: {path.absolute()} is not on a volume, so it will be lost with the container. Copy it out, "
            "or specify an absolute path on a volume\n"
        )
