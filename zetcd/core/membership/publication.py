"""Decides when a member publishes its name and client URLs, as an etcd member does on every startup.

A member does not serve clients or report that it is ready until these attributes are published. At that point, it has
confirmed its membership and completed a round trip to the leader.

Each member also publishes its log version. Release 0.1.0 does not store log versions, so a member upgraded from that
release does not know its peers' versions. If a peer's version is missing, the member includes a request for it in its
own proposal, once per startup. The other members respond by publishing their versions. A member may miss this request
if it was down or if it caught up from a snapshot. In a multi-member cluster, every member therefore publishes once per
startup even if it has seen no request.

Invariant: a proposal is due only if the member is in the member table, has a leader, and has not finished publishing.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from zetcd.common.scalars import NodeID
from zetcd.common.version import LOG_VERSION
from zetcd.messages.cluster import Member, PublishRequest

#: Initial delay before retrying a proposal. The delay doubles with each retry. The first proposal is the most likely to
#: be lost, because a member may learn who the leader is before connecting to the leader.
_RETRY_SECONDS_MIN: Final = 0.1
_RETRY_SECONDS_MAX: Final = 2.0


def is_started(node_id: NodeID, members: Iterable[Member]) -> bool:
    """Return whether a member has ever published its name."""
    return any(each.id == node_id and each.name for each in members)


class Publication:
    """Publishes one member's attributes to the member table."""

    def __init__(self, desired: Member, encryption_keys: tuple[int, ...] = ()) -> None:
        """Prepare to publish the name, client URLs and encryption key ids of the member ``desired``."""
        self.desired: Final = desired
        self._encryption_keys = encryption_keys
        self._is_member = False
        self._has_others = False
        #: Whether the member has published its attributes since it started.
        self._is_announced = False
        self._has_leader = False
        self.is_done = False
        #: Whether some other member is missing this member's log version.
        self._peer_needs_version = False
        #: Whether this member is missing the log version of some other member.
        self._needs_peer_version = False
        self._has_requested = False
        self._retry_seconds = _RETRY_SECONDS_MIN
        self._propose_at = float("-inf")

    def members_changed(
        self,
        members: Collection[Member],
        outdated: Collection[NodeID] = (),
        encryption_keys: tuple[int, ...] = (),
    ) -> None:
        """Update the state from a new member table.

        ``outdated`` lists the members that have not published the current `LOG_VERSION`. ``encryption_keys`` lists the
        key ids that this member has published.
        """
        own = next((each for each in members if each.id == self.desired.id), None)
        self._is_member = own is not None
        self._has_others = any(each.id != self.desired.id for each in members)
        self.is_done = (
            own is not None
            and _attributes(own) == _attributes(self.desired)
            and encryption_keys == self._encryption_keys
        )
        self._peer_needs_version = self._peer_needs_version or self.desired.id in outdated
        self._needs_peer_version = any(each != self.desired.id for each in outdated)

    def published(self, request: PublishRequest) -> None:
        """Record that a member has published its attributes. Pass the new table to `members_changed` first."""
        if request.member.id != self.desired.id:
            self._peer_needs_version = self._peer_needs_version or request.is_asking
        elif request.log_version == LOG_VERSION:
            self._peer_needs_version = False
            self._is_announced = True
            self._has_requested = self._has_requested or request.is_asking

    def leader_changed(self, *, has_leader: bool) -> None:
        """Reset the retry timer when the leader changes or is lost, since earlier proposals may have been dropped."""
        self._has_leader = has_leader
        self._retry_seconds = _RETRY_SECONDS_MIN
        self._propose_at = float("-inf")

    def next_timer(self) -> float:
        """Return the time at which the next proposal is due, or infinity if none is needed."""
        is_owed = self._peer_needs_version or (self._has_others and not self._is_announced)
        is_wanted = not self.is_done or is_owed or self._must_request_versions()
        is_possible = self._is_member and self._has_leader
        return self._propose_at if is_wanted and is_possible else float("inf")

    def request(self) -> PublishRequest:
        """Return the request to propose."""
        return PublishRequest(
            self.desired,
            log_version=LOG_VERSION,
            is_asking=self._must_request_versions(),
            encryption_keys=self._encryption_keys,
        )

    def _must_request_versions(self) -> bool:
        return self._needs_peer_version and not self._has_requested

    def proposed(self, now: float) -> None:
        """Record that the proposal was sent, and schedule a retry."""
        self._propose_at = now + self._retry_seconds
        self._retry_seconds = min(2 * self._retry_seconds, _RETRY_SECONDS_MAX)


def _attributes(member: Member) -> tuple[str, tuple[str, ...], tuple[str, ...]]:
    return member.name, member.client_urls, member.native_urls
