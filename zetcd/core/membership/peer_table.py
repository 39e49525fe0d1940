"""Tracks the peer URLs of the other members and records which members have been removed.

The authoritative source of peer URLs is the member table, which the apply actor builds from the log. However, a lagging
member's table may omit the leader or list an old address for it. Such a member would be unable to respond to the leader
and would never catch up. To prevent this, a member that receives no responses sends an introduction containing its
URLs. The recipient uses these URLs until its own log provides newer ones. An introduction can also be wrong if the
sender's configuration or log is out of date. Therefore, if messages arrive from a member but connections to it fail,
each of its known URLs is tried in turn. The same applies if the URL in use now belongs to another member.

Invariant: `members` never includes a removed member.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from zetcd.common.scalars import NodeID
from zetcd.messages.cluster import Member
from zetcd.messages.node import MemberTable, PeerIntroduction

#: Maximum number of members that can be tracked from their introductions alone, without an entry in the member table.
#: The limit exceeds the size of any real cluster.
_INTRODUCED_MAX: Final = 64
#: Number of introduction messages to receive from an unreachable member before trying its next set of URLs.
#: Introductions are sent once per second. The threshold doubles after each switch to allow for slow name resolution.
_MISS_LIMIT: Final = 3
_MISS_LIMIT_MAX: Final = 24


def _covers(candidate: tuple[str, ...], urls: tuple[str, ...]) -> bool:
    """Return whether connecting to ``candidate`` is guaranteed to try all of ``urls`` as well.

    If a candidate mixes URL schemes, some of its URLs may never be tried.
    """
    schemes = {url.partition(":")[0] for url in candidate}
    return urls == candidate or (len(schemes) == 1 and set(urls) <= set(candidate))


class _Search:
    """Cycles through the candidate URLs for reaching a member, starting with the most likely."""

    __slots__ = ("candidates", "introduction", "miss_limit", "misses")

    def __init__(self, introduction: PeerIntroduction, in_table: tuple[str, ...]) -> None:
        self.introduction = introduction
        configured, logged = introduction.peer_urls, introduction.logged_urls
        places = [in_table, logged, configured] if logged else [configured, in_table]
        #: The candidate sets of URLs. The first one is currently in use.
        self.candidates: list[tuple[str, ...]] = []
        for urls in places:
            if urls and not any(_covers(earlier, urls) for earlier in self.candidates):
                self.candidates.append(urls)
        self.misses = 0
        self.miss_limit = _MISS_LIMIT

    def observe(self, *, is_connected: bool) -> None:
        """Switch to the next candidate URLs if the current ones have been unreachable for too long."""
        self.misses = 0 if is_connected else self.misses + 1
        if self.misses >= self.miss_limit:
            self.candidates.append(self.candidates.pop(0))
            self.misses = 0
            self.miss_limit = min(2 * self.miss_limit, _MISS_LIMIT_MAX)


class PeerTable:
    """This member's view of the peer URLs of all members."""

    def __init__(self, own_urls: tuple[str, ...] = ()) -> None:
        """``own_urls`` are the peer URLs in this member's configuration."""
        self._own_urls = own_urls
        self._table = MemberTable(())
        #: The URLs that members sent in their introductions. These are used until the log provides newer ones.
        self._introduced: dict[NodeID, _Search] = {}
        #: The cached result of `members`, or None if it must be recomputed.
        self._members: tuple[Member, ...] | None = None

    @property
    def table(self) -> MemberTable:
        """The latest member table reported by the apply actor."""
        return self._table

    def update(self, table: MemberTable) -> None:
        """Store a new member table, and discard the introduction of any member whose URLs have changed."""
        before = {each.id: each.peer_urls for each in self._table.members}
        self._table = table
        self._members = None
        for member in table.members:
            if member.peer_urls != before.get(member.id):
                self._introduced.pop(member.id, None)
        for gone in table.removed:
            self._introduced.pop(gone.id, None)

    def introduce(self, introduction: PeerIntroduction, *, is_connected: bool = True) -> bool:
        """Record the URLs in a member's introduction, and return whether the URLs used to reach it have changed."""
        sender = introduction.sender
        if not introduction.peer_urls or self.removed(sender) is not None:
            return False
        before = self.urls_of(sender)
        self._members = None
        search = self._introduced.get(sender)
        if search is not None and search.introduction == introduction:
            search.observe(is_connected=is_connected and not self._has_url_conflict(before, sender))
        elif search is not None or len(self._introduced) < _INTRODUCED_MAX:
            self._introduced[sender] = _Search(introduction, self.logged_urls_of(sender))
        return self.urls_of(sender) != before

    def _has_url_conflict(self, urls: tuple[str, ...], node_id: NodeID) -> bool:
        """Return whether another member claims one of ``urls``, so that a connection may lead to that member."""
        others = [e.introduction.peer_urls for key, e in self._introduced.items() if key != node_id]
        return any(url in claimed for claimed in (self._own_urls, *others) for url in urls)

    def moved(self) -> dict[NodeID, tuple[str, ...]]:
        """Return the URLs in use for the members that are not at their URLs in the member table."""
        found = ((each, self.urls_of(each.id)) for each in self._table.members)
        return {each.id: urls for each, urls in found if set(urls).isdisjoint(each.peer_urls)}

    def urls_of(self, node_id: NodeID) -> tuple[str, ...]:
        """Return the URLs to use for reaching a member, or an empty tuple if none are known."""
        search = self._introduced.get(node_id)
        return self.logged_urls_of(node_id) if search is None else search.candidates[0]

    def logged_urls_of(self, node_id: NodeID) -> tuple[str, ...]:
        """Return a member's URLs according to the member table, or an empty tuple if it is not listed."""
        known = next((each for each in self._table.members if each.id == node_id), None)
        return () if known is None else known.peer_urls

    def members(self) -> tuple[Member, ...]:
        """Return all reachable members with the URLs to use for them, sorted by id."""
        if self._members is None:
            self._members = self._merged()
        return self._members

    def _merged(self) -> tuple[Member, ...]:
        members = {each.id: each for each in self._table.members}
        for node_id, search in self._introduced.items():
            known = members.get(node_id, Member(node_id))
            members[node_id] = replace(known, peer_urls=search.candidates[0])
        return tuple(members[node_id] for node_id in sorted(members))

    def removed(self, node_id: NodeID) -> Member | None:
        """Return the record of a removed member, or None if no member with this id has been removed."""
        return next((each for each in self._table.removed if each.id == node_id), None)

    def check(self) -> None:
        """Assert the invariant."""
        assert self.members() == self._merged()
        assert not {each.id for each in self.members()} & {each.id for each in self._table.removed}
