"""Orders the folders of one cluster id, and detects when two are in use at once.

A recovery starts a new history, and therefore a new folder. A cloned disk keeps its history id, but *forks* into a
separate folder at the first entry that differs from the original.

The folder that was begun or chosen last has the highest rank, and is the *current* one. If another folder's cluster
still runs, its archiver *disputes* the current one until an administrator chooses between them. Being current does not
make a folder the default, which only `zetcd.core.archive.choice` decides. Ranks are recorded in object names::

    lines/chosen-<rank>      this folder now has the given rank
    lines/disputes-<rank>    this folder's cluster ran while the folder with the given rank was current
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import count, islice
from typing import Final, NamedTuple

from zetcd.common.scalars import Index
from zetcd.core.archive.manifests import HistoryRecord
from zetcd.core.archive.object_names import SHORT_DIGITS

FOLDER: Final = "lines/"
_CLAIM: Final = re.compile(rf"{FOLDER}(chosen|disputes)-([0-9a-f]{{16}})", re.ASCII)
#: When probing for folders by name, give up after this many misses. There can be gaps, because an administrator may
#: have removed the folders of earlier clones of the cluster.
_FORK_MISSES_MAX: Final = 4


class RankedFolder(NamedTuple):
    """A folder's history, and its place among the folders of its cluster id."""

    #: The time at which this folder was started or last chosen, in milliseconds since 1970. The folder with the
    #: highest rank is the current one. The first folder has rank 0 until it is chosen.
    rank: int
    #: The part of the folder's name after the cluster id; empty for the first folder.
    suffix: str
    #: The history id, or an empty string if the folder does not record one.
    history: str = ""
    #: See `HistoryRecord.fork_index`.
    fork_index: Index = 0
    #: The rank of this folder's latest choice, or 0 if it was never chosen.
    chosen_rank: int = 0
    #: The ranks of other folders that were current while this one was still being written.
    disputes: tuple[int, ...] = ()

    @property
    def is_chosen(self) -> bool:
        """Whether the folder has ever been chosen."""
        return self.chosen_rank > 0


def ranked_folder(suffix: str, record: HistoryRecord | None, names: Iterable[str]) -> RankedFolder:
    """Build the `RankedFolder` for a folder from its history record and its object names."""
    claims = [(each[1], int(each[2], 16)) for each in filter(None, map(_CLAIM.fullmatch, names))]
    chosen = [rank for kind, rank in claims if kind == "chosen"]
    return RankedFolder(
        rank=max([record.began_ms if record and suffix else 0, *chosen]),
        suffix=suffix,
        history=record.history_id if record else "",
        fork_index=record.fork_index if record else 0,
        chosen_rank=max(chosen, default=0),
        disputes=tuple(rank for kind, rank in claims if kind == "disputes"),
    )


def is_disputed(ranking: Sequence[RankedFolder]) -> bool:
    """Return whether another folder was being written at the same time as the current one."""
    return any(each != max(ranking) and max(ranking).rank in each.disputes for each in ranking)


def next_rank(ranking: Iterable[RankedFolder], wall_ms: int) -> int:
    """Return a rank higher than all existing ranks, even if there is clock skew between machines."""
    return max([wall_ms, *(each.rank + 1 for each in ranking)])


def next_suffix(ranking: Iterable[RankedFolder], history: str) -> str:
    """Return the suffix for a new fork in the given history.

    All archivers for that fork compute the same suffix.
    """
    taken = {each.suffix for each in ranking if each.history}
    return next(each for each in _fork_suffixes(history) if each not in taken)


def _fork_suffixes(history: str) -> Iterator[str]:
    for number in count(1):
        yield hashlib.sha256(f"{history}/{number}".encode()).hexdigest()[:SHORT_DIGITS]


def likely_suffixes(ranking: Iterable[RankedFolder], history: str) -> list[str]:
    """Return the likely suffixes of a history's other folders, for use if folders cannot be listed."""
    if not history:
        return [""]
    taken = {each.suffix for each in ranking}
    forks = (each for each in _fork_suffixes(history) if each not in taken)
    return ["", history[:SHORT_DIGITS], *islice(forks, _FORK_MISSES_MAX)]


def chosen_name(rank: int) -> str:
    """Return the name of the marker object that assigns a new rank to a folder."""
    return f"{FOLDER}chosen-{rank:016x}"


def dispute_name(current: RankedFolder) -> str:
    """Return the name of the marker object that records a conflict with the current folder."""
    return f"{FOLDER}disputes-{current.rank:016x}"
