"""Confirms that a listing is complete.

S3 can answer a request for a page with status 200 and an error in the body. obstore takes that for an empty last page,
so a listing can end anywhere without a sign. Only a page that has names is known to be real.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from zetcd.backup.stores.object_store import StoredObject

#: How often a listing must come back empty to be believed. AWS's own clients make as many attempts.
EMPTY_LISTINGS: Final = 3
#: A listing may need one pass for each of its pages.
_PASSES_MAX: Final = 10_000
_PAUSE_SECONDS: Final = 0.5


def confirmed_listing(
    list_after: Callable[[str], list[StoredObject]],
    exists: Callable[[str], bool],
    prefix: str,
    seconds: float,
) -> list[StoredObject] | None:
    """List until a name is past ``prefix``, or a page shows the last name with nothing after it.

    Args:
        list_after: lists, in order, the objects that follow a name. The empty name stands for the listing's start.
        exists: tells whether an object exists.
        prefix: the beginning of the wanted names.
        seconds: how long to wait for a page that confirms the end.

    Returns:
        The objects, or None if their end could not be confirmed.
    """
    found: list[StoredObject] = []
    empty, deadline = 0, 0.0
    for _ in range(_PASSES_MAX):
        listed = list_after(found[-2].name if len(found) > 1 else "")
        if not found:
            found, empty = listed, empty + 1
            if not found and empty >= EMPTY_LISTINGS:
                return found
        elif listed and listed[-1].name == found[-1].name:
            return found
        elif listed and listed[-1].name > found[-1].name:
            found[-1:], deadline = listed, 0.0
        elif not exists(found[-1].name):
            found.pop()
        else:
            deadline = deadline or time.monotonic() + seconds
            if time.monotonic() >= deadline:
                return None
            time.sleep(_PAUSE_SECONDS)
        if found and is_past(found[-1], prefix):
            return found
    return None


def is_past(listed: StoredObject, prefix: str) -> bool:
    """Return whether an object sorts after all names that begin with ``prefix``."""
    return listed.name[: len(prefix)] > prefix
