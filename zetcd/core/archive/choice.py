"""Decides which folder of an archive a command reads if none is named. No other code makes this decision.

Restores, forced clusters, drills, old disk images and starts without a disk all begin a folder, and the archive cannot
tell which of them replaced production. There is therefore a default in only two cases:

* One folder has data.
* The latest *choice* stands. A choice records where each other folder ended, and stands while none of them has grown
  or appeared, and no archiver has disputed it.

Times only sort the folders that a person has to choose from. Choices by 0.13.0 and earlier recorded nothing but a time,
so they keep their meaning: no other folder has begun or changed since.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from typing import Final, NamedTuple

import msgspec

from zetcd.common.scalars import Index, Revision
from zetcd.core.archive.ranks import RankedFolder

#: An empty file in the log directory. It tells the archiver that the cluster has replaced those in its archive.
TAKE_OVER_NAME: Final = "take-over"


class Folder(NamedTuple):
    """What the decision needs to know about a folder."""

    #: The full name, which ``--cluster`` accepts.
    name: str
    ranked: RankedFolder
    #: The last entry of any segment or base backup, or 0 if the folder has no data. Damage does not hide it.
    last_entry: Index
    #: The time of the last change in milliseconds since 1970, or 0 if it is unknown.
    changed_ms: int = 0
    #: Where the other folders ended when this one was last chosen, or None if that was not recorded.
    ends: Mapping[str, Index] | None = None


class Reason(StrEnum):
    """Why there is a default folder, or why there is none."""

    ONLY = "only"
    CHOSEN = "chosen"
    EMPTY = "empty"
    UNCHOSEN = "unchosen"
    OVERTAKEN = "overtaken"


class Decision(NamedTuple):
    """The result of `default_folder`."""

    reason: Reason
    #: The name of the default folder, or "" if there is none.
    default: str = ""
    #: The name of the folder that was chosen last, even if that choice no longer stands.
    chosen: str = ""


def default_folder(folders: Iterable[Folder]) -> Decision:
    """Decide which of ``folders`` is the default."""
    filled = [each for each in folders if each.last_entry]
    if not filled:
        return Decision(Reason.EMPTY)
    latest = max(filled, key=lambda each: each.ranked.chosen_rank)
    chosen = latest.name if latest.ranked.is_chosen else ""
    if len(filled) == 1:
        return Decision(Reason.ONLY, latest.name, chosen)
    if not chosen:
        return Decision(Reason.UNCHOSEN)
    if any(_overtakes(each, latest) for each in filled if each is not latest):
        return Decision(Reason.OVERTAKEN, chosen=chosen)
    return Decision(Reason.CHOSEN, chosen, chosen)


def _overtakes(other: Folder, chosen: Folder) -> bool:
    rank = chosen.ranked.chosen_rank
    if rank in other.ranked.disputes or rank == other.ranked.chosen_rank:
        return True
    if chosen.ends is None:
        return max(other.changed_ms, other.ranked.rank) > rank
    return other.last_entry > chosen.ends.get(other.name, 0)


def ends_of(others: Sequence[Folder]) -> dict[str, Index]:
    """Return what a choice records about the folders that were not chosen."""
    return {each.name: each.last_entry for each in others if each.last_entry}


class FolderFacts(msgspec.Struct, frozen=True):
    """A folder in the output of ``zetcd backup folders --json``. Times are in UTC, and "" or 0 means unknown."""

    name: str
    cluster_id: str
    history_id: str
    last_entry: Index
    last_revision: Revision
    began_time: str
    last_time: str


class FolderReport(msgspec.Struct, frozen=True):
    """The output of ``zetcd backup folders --json``, which the chart and the operator read. See `Decision`."""

    default: str
    reason: Reason
    chosen: str
    #: The number of folders that were left out to limit the size.
    omitted: int
    #: The folders that have data, beginning with the least recently changed.
    folders: tuple[FolderFacts, ...]

    def within(self, bytes_max: int) -> FolderReport:
        """Leave out the least recently changed folders, except the default and the chosen one, until the JSON fits."""
        report = self
        for each in self.folders:
            is_long = len(msgspec.json.encode(report)) >= bytes_max
            if is_long and each.name not in (self.default, self.chosen):
                rest = tuple(folder for folder in report.folders if folder is not each)
                report = msgspec.structs.replace(report, folders=rest, omitted=report.omitted + 1)
        return report
