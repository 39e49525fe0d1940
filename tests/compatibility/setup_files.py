"""Records the files of ``zetcd init`` and ``zetcd join``: the join secret, the recovery file and the archive.

The cluster is in the middle of a key rotation, so the files hold two generations of keys. The keys protect nothing but
this recording. Since 0.6.0, the cluster has also moved its archive, and has been restored on another machine.

When run as a script, this module writes the files to standard output. `record.py` runs it against a released version.
"""

from __future__ import annotations

import io
import json
import os
import shutil
import sys
import tarfile
import tempfile
from contextlib import chdir
from pathlib import Path
from typing import Final

from tests.integration.sites import Site
from zetcd import __version__

VALUES: Final = {b"/shop/1": b"before the rotation", b"/shop/2": b"during the rotation"}
_KEPT: Final = ("a/join.secret", "a/recovery.secret", "archive", "shop", "contents.json")
_KEPT_SINCE_0_6_0: Final = ("old-archive/setup", "restored-with")
#: The options of the recorded restore. They select the revision of the last value.
SELECTION: Final = "--to-revision 3"


def make(site: Site) -> None:
    """Set up a member, write a value under each disk key, and let a second machine begin to join."""
    Path("archive").mkdir()
    if __version__ == "0.5.0":
        site.type("a", "init --archive archive")
    else:
        Path("old-archive").mkdir()
        site.type("a", "init --archive old-archive")
        site.type("a", "rotate archive --to archive")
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


def restore(site: Site) -> None:
    """Restore from a copy of the archive, because a restore adds to it, and keep the record of the options."""
    shutil.copytree("archive", "copy")
    site.type("c", f"init --restore a/recovery.secret --archive copy {SELECTION}")
    shutil.copy("c/restored-with", ".")


def packed() -> bytes:
    """Run the cluster and return a compressed tar archive of its files."""
    content = io.BytesIO()
    with (
        tempfile.TemporaryDirectory() as scratch,
        chdir(scratch),
        tarfile.open(fileobj=content, mode="w:xz") as archive,
    ):
        site, kept = Site(Path(scratch)), list(_KEPT)
        make(site)
        if __version__ != "0.5.0":
            restore(site)
            kept += _KEPT_SINCE_0_6_0
        for name in kept:
            archive.add(name, f"site/{name}")
    return content.getvalue()


if __name__ == "__main__":
    with os.fdopen(os.dup(sys.stdout.fileno()), "wb") as output:
        # Keep what the archiver prints out of the recording.
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
        output.write(packed())
