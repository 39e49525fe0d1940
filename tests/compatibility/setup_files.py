"""Records the files of ``zetcd init`` and ``zetcd join``: the join secret, the recovery file and the archive.

The cluster is in the middle of a key rotation, so the files hold two generations of keys. The keys protect nothing but
this recording.

When run as a script, this module writes the files to standard output. `record.py` runs it against a released version.
"""

from __future__ import annotations

import io
import json
import os
import sys
import tarfile
import tempfile
from contextlib import chdir
from pathlib import Path
from typing import Final

from tests.integration.test_setup import Site

VALUES: Final = {b"/shop/1": b"before the rotation", b"/shop/2": b"during the rotation"}
_KEPT: Final = ("a/join.secret", "a/recovery.secret", "archive", "shop", "contents.json")


def make(site: Site) -> None:
    """Set up a member, write a value under each disk key, and let a second machine begin to join."""
    Path("archive").mkdir()
    site.type("a", "init --archive archive")
    steps = (("a", "rotate begin"), ("b", "join a/join.secret"))
    for (key, value), step in zip(VALUES.items(), steps, strict=True):
        try:
            site.start("a")
            site.type("a", "grant shop --prefix /shop/")
            with site.native_shop("a") as shop:
                shop.put(key, value)
            site.type(*step)
        finally:
            site.stop("a")
        site.archive("a")
    endpoints = [f"https://127.0.0.1:{site.ports[name]}" for name in "ab"]
    Path("contents.json").write_text(json.dumps({"endpoints": endpoints}))


def packed() -> bytes:
    """Run the cluster and return a compressed tar archive of its files."""
    content = io.BytesIO()
    with (
        tempfile.TemporaryDirectory() as scratch,
        chdir(scratch),
        tarfile.open(fileobj=content, mode="w:xz") as archive,
    ):
        make(Site(Path(scratch)))
        for name in _KEPT:
            archive.add(name, f"site/{name}")
    return content.getvalue()


if __name__ == "__main__":
    with os.fdopen(os.dup(sys.stdout.fileno()), "wb") as output:
        # Keep what the archiver prints out of the recording.
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
        output.write(packed())
