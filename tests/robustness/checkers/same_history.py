"""Checks that all members have the same history hash at a given revision."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from zetcd.common.scalars import Revision


def check_hashes(hashes: Mapping[str, int | None], revision: Revision) -> Iterator[str]:
    """Yield a violation if the hashes differ, or if a member did not respond and so cannot be compared."""
    silent = sorted(name for name, value in hashes.items() if value is None)
    if silent:
        yield f"no hash of revision {revision} from {', '.join(silent)}"
    known = {name: value for name, value in hashes.items() if value is not None}
    if len(set(known.values())) > 1:
        shown = ", ".join(f"{name}: {value:08x}" for name, value in sorted(known.items()))
        yield f"members differ at revision {revision}: {shown}"
