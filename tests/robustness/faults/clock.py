"""Clock jumps, injected with libfaketime (row 8 of the fault table)."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from tests.rig.node import Node
from tests.robustness.faults.fault import Fault, Stage

#: The locations of libfaketime on Debian and Fedora.
_LIBRARIES: Final = ("/usr/lib/*/faketime/libfaketime.so.1", "/usr/lib*/faketime/libfaketime.so.1")
_JUMPED_SECONDS: Final = 2.5


def _library() -> str:
    found = [str(path) for pattern in _LIBRARIES for path in Path("/").glob(pattern[1:])]
    return found[0] if found else ""


class ClockJump(Fault):
    """Makes every member's clock jump, either forward and back or once every second."""

    row = 8

    def __init__(self, what: str, offsets: tuple[str, ...], *, is_monotonic_too: bool) -> None:
        """Configure the fault with ``offsets``, a sequence of libfaketime offsets to apply in order."""
        kind = "both clocks" if is_monotonic_too else "wall clock"
        self.name = f"{kind}: {what}"
        self._offsets = offsets
        self._is_monotonic_too = is_monotonic_too
        if is_monotonic_too:
            # Skip the lease checks, because TTLs are measured with the monotonic clock. This fault makes that clock
            # jump, which never happens on a real kernel.
            self.exempt = ("leases",)

    def missing(self) -> str:
        return "" if _library() else "libfaketime is not installed"

    def equip(self, node: Node) -> None:
        super().equip(node)
        self._file = node.directory.with_name("clock")
        self._set("+0")
        node.environment = {
            "LD_PRELOAD": _library(),
            "FAKETIME_TIMESTAMP_FILE": str(self._file),
            "FAKETIME_NO_CACHE": "1",
            # Otherwise, forked processes would inherit their parent's shared memory and it would never be freed.
            "FAKETIME_DISABLE_SHM": "1",
        }
        if not self._is_monotonic_too:
            node.environment["FAKETIME_DONT_FAKE_MONOTONIC"] = "1"

    def _set(self, offset: str) -> None:
        new = self._file.with_suffix(".new")
        new.write_text(offset + "\n")
        new.rename(self._file)

    def inject(self, stage: Stage) -> None:
        term = stage.cluster.highest_term()
        for offset in self._offsets:
            self._set(offset)
            stage.strikes += 1
            stage.hold(_JUMPED_SECONDS if len(self._offsets) < 5 else 1.0)
        elections = stage.cluster.highest_term() - term
        if not self._is_monotonic_too:
            stage.expect(elections == 0, f"{elections} elections by jumps of the wall clock")

    def heal(self, stage: Stage) -> None:
        self._set("+0")
