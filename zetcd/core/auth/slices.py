"""Iterates over all users or roles in slices, each of which can be read in a separate transaction."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Final

from zetcd.messages.auth import Role, User

#: Number of users or roles in one slice.
SLICE_RECORDS: Final = 1_000


def in_slices[Named: (User, Role)](
    read_from: Callable[[str], Iterator[Named]],
) -> Iterator[tuple[list[Named], bool]]:
    """Yield each slice with a flag that indicates whether more slices follow.

    ``read_from`` is called with the name at which each slice starts.
    """
    first = ""
    while True:
        found = list(islice(read_from(first), SLICE_RECORDS + 1))
        has_more = len(found) > SLICE_RECORDS
        yield found[:SLICE_RECORDS], has_more
        if not has_more:
            return
        first = found[-1].name
