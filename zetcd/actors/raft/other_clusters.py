"""Fetches the member lists of the nodes that contact this member, or that it waits for, but have another cluster id.

The ids are hashes of the first start's settings, so only the lists can show which setting differs. The member sends
the query of a joining node, which every release answers. `zetcd.health.verdict.first_start` interprets the lists.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from zetcd.common.scalars import NodeID
from zetcd.messages.codec import encode
from zetcd.messages.health import OtherCluster
from zetcd.messages.node import MembersResponse

_QUERY_SECONDS: Final = 1.0
#: A list is forgotten after this many election timeouts without an answer.
_SILENT_TIMEOUTS: Final = 10
#: The limits on the nodes that are tracked, and on the size of each list. They bound the size of a health report.
_NODES_MAX: Final = 8
_LIST_BYTES_MAX: Final = 16 * 1024


class OtherClusters:
    """Decides whom to ask for a member list, and keeps the answers. Performs no I/O."""

    def __init__(self, cluster_id: int, election_seconds: float, now: float) -> None:
        self._cluster_id = cluster_id
        self._kept_seconds = _SILENT_TIMEOUTS * max(_QUERY_SECONDS, election_seconds)
        self._next_query = now + _QUERY_SECONDS
        #: The peer URLs of the nodes that have introduced themselves since the last queries.
        self._callers: dict[NodeID, tuple[str, ...]] = {}
        #: The latest answer of each node, and when it arrived.
        self._answers: dict[NodeID, tuple[OtherCluster, float]] = {}

    def introduced(self, sender: NodeID, peer_urls: tuple[str, ...]) -> None:
        """Record that a node of another cluster has contacted this member."""
        if len(self._callers) < _NODES_MAX:
            self._callers[sender] = peer_urls

    def is_due(self, now: float) -> bool:
        """Return whether it is time to call `take_callers` and to send the queries."""
        return now >= self._next_query

    def take_callers(self, now: float) -> list[tuple[str, ...]]:
        """Return the peer URLs of the nodes to ask now."""
        self._next_query = now + _QUERY_SECONDS
        callers, self._callers = self._callers, {}
        return list(callers.values())

    def answered(self, response: MembersResponse, now: float) -> None:
        """Record a member list, unless it is of this member's own cluster."""
        has_room = response.sender in self._answers or len(self._answers) < _NODES_MAX
        is_other = response.cluster_id != self._cluster_id
        if is_other and has_room and len(encode(response)) <= _LIST_BYTES_MAX:
            found = OtherCluster(response.cluster_id, response.sender, response.members)
            self._answers[response.sender] = (found, now)

    def current(self, own_urls: Iterable[tuple[str, ...]], now: float) -> tuple[OtherCluster, ...]:
        """Return the recent answers, except of nodes whose URLs are now those of a responding member (``own_urls``)."""
        if not self._answers:
            return ()
        joined = {url for urls in own_urls for url in urls}
        self._answers = {
            sender: (found, at)
            for sender, (found, at) in sorted(self._answers.items())
            if now - at < self._kept_seconds and joined.isdisjoint(found.node().peer_urls)
        }
        return tuple(found for found, _ in self._answers.values())
