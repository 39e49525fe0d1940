"""Records the index of a slow or failing log entry in a file, in case that entry crashes the apply actor.

The supervisor reads the marker file to identify the entry and count the attempts to apply it. After a restart, the
apply actor also reads the file. It then applies the marked entry without building responses, because building them may
have exhausted memory. Nothing else depends on the file.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

from zetcd.common.scalars import Index


class EntryMark:
    """A marker file that contains the index of a slow or failing log entry.

    The file is stored in the node's memory directory if there is one, and in the runtime directory otherwise.
    """

    def __init__(self, directory: str) -> None:
        """Determine the file's path without accessing the file."""
        self._path = Path(directory) / "apply-entry"

    def read(self) -> Index:
        """Return the marked index, or 0 if there is none."""
        try:
            return int(self._path.read_bytes())
        except OSError, ValueError:
            return 0

    def write(self, index: Index) -> None:
        with contextlib.suppress(OSError):
            self._path.write_bytes(b"%d" % index)

    def clear(self) -> None:
        with contextlib.suppress(OSError):
            self._path.unlink()
