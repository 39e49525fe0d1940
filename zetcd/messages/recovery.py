"""Describes a member's recoverable data, as reported while there is no leader (`zetcd.health.survivor`)."""

from __future__ import annotations

import msgspec

from zetcd.common.scalars import Index, Revision, Term


class Recoverable(msgspec.Struct, frozen=True):
    """Describes the entries that would be preserved if ``force-new-cluster`` were used on this member.

    This struct is encoded as a map so that it can be used in JSON output.
    """

    #: The index and term of the last entry that the member can recover, or 0 if nothing is recoverable.
    index: Index = 0
    term: Term = 0
    #: The index of the last recoverable entry that is known to be committed.
    committed: Index = 0
    #: The number of lost committed entries that come after the member's last recoverable entry.
    lost_entries: int = 0
    #: Whether the member's log is intact, the member is allowed to vote, and recovery does not depend on any file that
    #: was moved aside.
    is_intact: bool = False
    #: The types of file that recovery would read, in order, as `zetcd.health.survivor.RecoverySource` values.
    sources: tuple[str, ...] = ()
    #: The revision after the last entry, or 0 if it is unknown.
    revision: Revision = 0
    #: The term, the first index and the leader's start id for each recent term that has a committed entry.
    terms: tuple[tuple[Term, Index, str], ...] = ()
