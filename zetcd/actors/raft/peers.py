"""Handles peer communication outside the Raft protocol: addresses, introductions and rejections.

- Connections are kept in sync with the member table and with the URLs that members announce (`PeerTable`).
- The supervisor resolves the host names in peer URLs (`AddressBook`).
- This member sends its address to peers that are unresponsive or have just become reachable (`PeerIntroduction`).
- If this member has moved, it also looks for unresponsive peers at their URLs in ``initial-cluster``.
- A removed member is notified of its removal and otherwise ignored (`PeerRejected`).
- A node that is about to join can request the member list (`MembersQuery`).
- This member requests the member lists of nodes that may have a different cluster id (`OtherClusters`).

This code must never block. It must also rate-limit its responses, because anyone can send it frames.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import structlog
from msgspec.structs import replace

from zetcd import __version__
from zetcd.actors.raft.old_peers import OldPeers
from zetcd.actors.raft.other_clusters import OtherClusters
from zetcd.actors.raft.stalls import Stalls
from zetcd.common.scalars import Index, NodeID
from zetcd.common.version import API_VERSION
from zetcd.config import Config
from zetcd.config.urls import PEER_SCHEMES, is_secure, parse_initial_cluster, parse_url
from zetcd.core.membership import AddressBook, PeerTable
from zetcd.core.raft.raw_node import RawNode
from zetcd.errors import MemberRemoved
from zetcd.messages.base import Message
from zetcd.messages.cluster import Member
from zetcd.messages.codec import DECODE_ERRORS, UnionDecoder, encode
from zetcd.messages.digest import DigestQuery, DigestResult
from zetcd.messages.health import OtherCluster
from zetcd.messages.node import (
    MembersQuery,
    MembersResponse,
    MemberTable,
    NameResolved,
    PeerControl,
    PeerIntroduction,
    PeerJoin,
    PeerRejected,
    ResolveNames,
)
from zetcd.messages.raft import Greeting, InstallSnapshot
from zetcd.runtime.peers.links import (
    KIND_CONTROL,
    KIND_JOIN,
    KIND_OTHER_CLUSTER,
    KIND_RAFT,
    PeerFrame,
    PeerLinks,
)
from zetcd.runtime.peers.times import PeerTimeouts

_JOIN_DECODER: Final = UnionDecoder(PeerJoin)
_CONTROL_DECODER: Final = UnionDecoder(PeerControl | DigestQuery | DigestResult)

#: The minimum interval between peer warnings. Without this limit, every heartbeat would trigger a warning.
_WARNING_INTERVAL_SECONDS: Final = 5.0
#: How often this member resends its address to an unresponsive peer.
_INTRODUCTION_INTERVAL_SECONDS: Final = 1.0
#: The maximum delay before this member sends its address to a peer that has just become reachable.
_NEW_LINK_SECONDS: Final = 0.05
#: The minimum interval between messages notifying a member that it has been removed.
_REJECTION_INTERVAL_SECONDS: Final = 0.5
#: How long to keep resending the final commit update to a removed member, so that it learns of its removal.
_REMOVAL_NOTICE_SECONDS: Final = 0.8
#: How often the final commit update is resent to a removed member.
_REMOVAL_NOTICE_INTERVAL_SECONDS: Final = 0.1
#: The minimum interval between responses to join queries, across all joining nodes.
_RESPONSE_INTERVAL_SECONDS: Final = 0.1
#: The interval between runs of `Peers._maintain_links`.
_MAINTENANCE_INTERVAL_SECONDS: Final = 1.0
#: The maximum number of non-member senders to keep track of.
_SENDERS_MAX: Final = 64


def _has_usable_urls(config: Config) -> bool:
    """Return whether the advertised URLs are usable by other members. The default URLs point to localhost."""
    for url in config.initial_advertise_peer_urls:
        address = parse_url(url, PEER_SCHEMES)
        if address.is_any_host or (address.is_loopback and url not in config.listen_peer_urls):
            return False
    return True


class Peers:
    """Manages the raft actor's connections to the other members."""

    def __init__(
        self,
        config: Config,
        links: PeerLinks,
        now: float,
        send_to_supervisor: Callable[[ResolveNames], object],
    ) -> None:
        """Connect to peers through ``links``. The supervisor resolves their host names; see `record_lookup`."""
        self._config = config
        self._links = links
        self._node_id: NodeID = config.member_id()
        self._log = structlog.get_logger()
        self.table = PeerTable(config.initial_advertise_peer_urls)
        self._configured = parse_initial_cluster(config.initial_cluster)
        self._send_to_supervisor = send_to_supervisor
        self._addresses = AddressBook()
        self._stalls = Stalls(PeerTimeouts.of(config))
        self._others = OtherClusters(config.cluster_id(), config.election_timeout / 1000, now)
        self._next_maintenance = now
        #: The URL currently in use for each member that has more than one.
        self._in_use: dict[NodeID, str] = {}
        for member_id, urls in config.identity.peers if config.identity is not None else ():
            if member_id != self._node_id:
                # Add the known URLs up front, so that a joining node can respond to the leader before receiving the
                # leader's introduction.
                self.table.introduce(PeerIntroduction(member_id, urls))
        #: The arrival time of the latest frame from each sender.
        self.last_contact: dict[NodeID, float] = {}
        self.too_old = OldPeers()
        #: The ids of the removed members.
        self.removed: frozenset[NodeID] = frozenset()
        #: The latest commit update sent to each peer, in encoded form.
        self.last_commit_update: dict[NodeID, bytes] = {}
        #: Recently removed members, each with the time at which it will be disconnected.
        self._recently_removed: dict[NodeID, tuple[Member, float]] = {}
        self._next_removal_notice = now
        self._next_introduction = now + _INTRODUCTION_INTERVAL_SECONDS
        self._next_link_check = self._next_introduction
        #: The raft core. Introductions and rejections wait for it, because they name this member's cluster history.
        self._core: RawNode | None = None
        #: The peers to which this member has sent its address since they last became reachable.
        self._greeted: set[NodeID] = set()
        #: The message with which this member announces its address to its peers.
        self._introduction = self._own_introduction()
        self._next_rejection = now
        self._next_response = now
        #: The number of undecodable frames since the last warning.
        self._malformed_count = 0
        #: A description of the most recent undecodable frame.
        self._malformed_last = ""
        self._next_warning = 0.0

    def core_started(self, core: RawNode) -> None:
        """Start sending greetings, which tell the other members which cluster history ``core`` belongs to."""
        self._core = core
        self._next_link_check = 0.0

    def is_same_history(self, core: RawNode, sender: NodeID, message: Message, now: float) -> bool:
        """Return whether a control message comes from the cluster history that this member belongs to.

        If the sender belongs to a different history, reply with a greeting that identifies this member's history.
        """
        if isinstance(message, PeerRejected):
            return message.greeting is not None and core.may_remove(message.greeting)
        if isinstance(message, PeerIntroduction) and message.greeting is not None:
            core.step(message.greeting)
            if core.is_foreign(sender):
                self._greet_foreign(core.greeting_for(sender), message.peer_urls, now)
        return not core.is_foreign(sender)

    def handle_other_cluster(self, frame: PeerFrame) -> None:
        """Handle a control frame from a different cluster."""
        try:
            message = _CONTROL_DECODER.decode(frame.body)
        except DECODE_ERRORS:
            return
        if self._core is not None and isinstance(message, PeerIntroduction) and message.peer_urls:
            self._others.introduced(frame.sender, message.peer_urls)
            if frame.kind == KIND_OTHER_CLUSTER and message.greeting is not None:
                self._core.record_other_cluster(message.greeting)

    def _query_other_clusters(self, core: RawNode, now: float) -> None:
        """Request the member lists of callers from other clusters, and of members that may never have joined."""
        query = encode(MembersQuery(self._introduction.peer_urls))
        for urls in self._others.take_callers(now):
            self._links.send_once(self._non_member_addresses(urls, now), 0, query, kind=KIND_JOIN)
        is_new = not core.leader and core.recovery_status() is not None
        heard = self.connected(now) | {self._node_id}
        for each in self.table.table.members:
            # A member has no name until it has started in this cluster.
            if (is_new or not each.name) and each.id not in heard:
                self._links.send(each.id, query, kind=KIND_JOIN)

    def other_clusters(self, now: float) -> tuple[OtherCluster, ...]:
        """Return the member lists of the nodes that have recently answered with a different cluster id."""
        return self._others.current([self.table.urls_of(each) for each in self.connected(now)], now)

    def _greet_foreign(self, greeting: Greeting, urls: tuple[str, ...], now: float) -> None:
        if now >= self._next_rejection:
            self._next_rejection = now + _REJECTION_INTERVAL_SECONDS
            addresses = self._non_member_addresses(urls, now)
            self._links.send_once(addresses, greeting.to, encode(greeting), kind=KIND_RAFT)

    # --- members and addresses -------------------------------------------------------------------

    def update(self, table: MemberTable, now: float) -> MemberTable:
        """Update the peers from the member table, and return their addresses for the wal actor."""
        peers = {each.id for each in self.table.members()}
        self.table.update(table)
        own = self._own_introduction()
        if own != self._introduction:
            self._introduction = own
            self._greeted.clear()
        self.removed = frozenset(each.id for each in table.removed)
        for gone in table.removed:
            if gone.id in peers and gone.id in self.last_commit_update:
                self._recently_removed[gone.id] = (gone, now + _REMOVAL_NOTICE_SECONDS)
        members = {each.id for each in table.members}
        self.last_contact = {each: at for each, at in self.last_contact.items() if each in members}
        for each in self.last_commit_update.keys() - members - self._recently_removed.keys():
            del self.last_commit_update[each]
        return self.connect()

    def record_introduction(self, introduction: PeerIntroduction) -> MemberTable | None:
        """Record a member's introduction. Return the updated peers, or None if they are unchanged."""
        is_connected = self._links.is_connected(introduction.sender)
        if not self.table.introduce(
            replace(introduction, greeting=None), is_connected=is_connected
        ):
            return None
        self._log.info(
            "received a peer's address",
            member=f"{introduction.sender:016x}",
            peer_urls=self.table.urls_of(introduction.sender),
        )
        return self.connect()

    def connect(self) -> MemberTable:
        """Connect to all peers whose address is known, and return them with their host names resolved."""
        members = self.table.members()
        leaving = [member for member, _ in self._recently_removed.values()]
        others = [each for each in (*members, *leaving) if each.id != self._node_id]
        self._addresses.track_members(url for each in others for url in each.peer_urls)
        # Request lookups for new host names right away.
        self._next_maintenance = 0.0
        numeric = self._addresses.resolved_urls
        self._links.set_peers({each.id: numeric(each.peer_urls) for each in others})
        return MemberTable(
            tuple(
                replace(each, peer_urls=self._ranked_urls(each.id, each.peer_urls))
                for each in members
            )
        )

    def _ranked_urls(self, member: NodeID, urls: tuple[str, ...]) -> tuple[str, ...]:
        """Return the resolved URLs with the working one first, since snapshot transfers only use the first URL."""
        in_use = self._in_use.get(member)
        return tuple(sorted(self._addresses.resolved_urls(urls), key=lambda url: url != in_use))

    def supervisor_started(self) -> None:
        """Request all host name lookups again, because requests made before the supervisor's `Hello` were not sent."""
        self._addresses.refresh_all()
        self._next_maintenance = 0.0

    def record_lookup(self, response: NameResolved) -> MemberTable | None:
        """Record the result of a host name lookup. Return the updated peers, or None if they are unchanged."""
        if not self._addresses.record_lookup(response.name, response.addresses):
            return None
        self._log.info(
            "found the address of a peer", host=response.name, addresses=response.addresses
        )
        return self.connect()

    def with_addresses(self, offer: InstallSnapshot) -> InstallSnapshot:
        """Resolve the host names in the URLs of a snapshot offer."""
        urls = offer.source_urls
        if any(map(is_secure, urls)):
            # The offer contains the peer port from the sender's configuration, which may be out of date.
            urls = tuple(filter(is_secure, self.table.urls_of(offer.sender))) or urls
        return replace(offer, source_urls=self._ranked_urls(offer.sender, urls))

    def advance(self, now: float) -> MemberTable | None:
        """Send periodic messages and maintain connections. Return the updated peers, or None if unchanged."""
        self.log_warnings(now)
        self.introduce(now)
        self.notify_removed(now)
        if self._core is not None and self._others.is_due(now):
            self._query_other_clusters(self._core, now)
        return self._maintain_links(now)

    def _maintain_links(self, now: float) -> MemberTable | None:
        """Request host name lookups, and try alternative addresses."""
        if now < self._next_maintenance:
            return None
        self._next_maintenance = now + _MAINTENANCE_INTERVAL_SECONDS
        several = [each.id for each in self.table.members() if len(each.peer_urls) > 1]
        in_use = {member: self._links.url_in_use(member) for member in several}
        is_changed = in_use != self._in_use
        self._in_use = in_use
        for each in self.table.members():
            if each.id != self._node_id:
                is_connected = self._links.is_connected(each.id)
                is_changed |= self._addresses.observe(
                    each.peer_urls, now, is_connected=is_connected
                )
        names = self._addresses.due(now)
        if names:
            self._send_to_supervisor(ResolveNames(names))
        if self._core is not None:
            self._replace_stalled(self._core, now)
        return self.connect() if is_changed else None

    def _replace_stalled(self, core: RawNode, now: float) -> None:
        heard = self.connected(now)
        awaited = [each for each in core.unacked_appends() if each.peer in heard]
        for peer in self._stalls.overdue(awaited, now):
            self._log.info(
                "reconnecting to a peer that is not acknowledging entries", peer=f"{peer:016x}"
            )
            self._links.reconnect_entries(peer)

    def notify_removed(self, now: float) -> None:
        """Resend the final commit update to removed members, so that they learn of their removal.

        Raft sends the commit update only once, and the update can be lost or arrive before the entry that it commits.
        In that case, a client that asked the member to remove itself would never learn the outcome.
        """
        if not self._recently_removed or now < self._next_removal_notice:
            return
        self._next_removal_notice = now + _REMOVAL_NOTICE_INTERVAL_SECONDS
        for node_id, (_, until) in list(self._recently_removed.items()):
            if now < until:
                self._links.send(node_id, self.last_commit_update[node_id])
            else:
                del self._recently_removed[node_id], self.last_commit_update[node_id]
                self.connect()

    def moved(self) -> dict[NodeID, tuple[str, ...]]:
        """Return the URLs of the members, including this one, that have left their URLs in the member table."""
        own = self._introduction
        is_moved = own.logged_urls and set(own.peer_urls).isdisjoint(own.logged_urls)
        return self.table.moved() | ({self._node_id: own.peer_urls} if is_moved else {})

    def connected(self, now: float) -> frozenset[NodeID]:
        """Return the members that have sent a frame within the last election timeout."""
        since = now - self._config.election_timeout / 1000
        heard = frozenset(each for each, at in self.last_contact.items() if at >= since)
        return (
            heard
            if self._core is None
            else heard - {each.sender for each in self._core.foreign_greetings()}
        )

    def record_contact(self, sender: NodeID, now: float) -> bool:
        """Record that a frame arrived from ``sender``, and return whether it should be processed."""
        if sender in self.removed:
            self._reject(sender, now)
            return False
        if sender in self.last_contact or len(self.last_contact) < _SENDERS_MAX:
            self.last_contact[sender] = now
        return True

    def refuse_old_release(self, sender: NodeID, now: float) -> None:
        """Report a sender whose release is too old. If it was removed, it needs no upgrade, and is told to stop."""
        if sender in self.removed:
            self._reject(sender, now)
        else:
            self.too_old.refuse(sender, self.table.table.members, now)

    def introduce(self, now: float) -> None:
        """Send this member's address to every peer that is unresponsive or has just become reachable.

        Receiving frames from a peer does not prove that the peer knows this member's current address. The peer may be
        using an old address that this member still listens on.
        """
        core = self._core
        if now < self._next_link_check or core is None:
            return
        self._next_link_check = now + _NEW_LINK_SECONDS
        is_due = now >= self._next_introduction
        if is_due:
            self._next_introduction = now + _INTRODUCTION_INTERVAL_SECONDS
        for member in self.table.members():
            if member.id != self._node_id and self._needs_introduction(
                core, member.id, now, is_due=is_due
            ):
                introduction = replace(self._introduction, greeting=core.greeting_for(member.id))
                self._links.send(member.id, encode(introduction), kind=KIND_CONTROL)
                if introduction.logged_urls:
                    self._try_configured_urls(member, encode(introduction), now)

    def _try_configured_urls(self, member: Member, introduction: bytes, now: float) -> None:
        """Introduce this member at a peer's configured URLs, because the peer may have moved as well.

        Wrong URLs are harmless. Frames name their recipient, so any other member rejects them.
        """
        urls = self._configured.get(member.name, ())
        is_silent = now - self.last_contact.get(member.id, 0.0) >= _INTRODUCTION_INTERVAL_SECONDS
        if is_silent and not set(urls) <= set(member.peer_urls):
            addresses = self._non_member_addresses(urls, now)
            self._links.send_once(addresses, member.id, introduction, kind=KIND_CONTROL)

    def _own_introduction(self) -> PeerIntroduction:
        """Build an introduction from this member's configured URLs, plus the URLs in its log if they differ."""
        configured = self._config.initial_advertise_peer_urls
        logged = self.table.logged_urls_of(self._node_id)
        if not logged or sorted(logged) == sorted(configured):
            return PeerIntroduction(self._node_id, configured, release=__version__)
        if not _has_usable_urls(self._config):
            return PeerIntroduction(self._node_id, logged, release=__version__)
        return PeerIntroduction(self._node_id, configured, logged, release=__version__)

    def _needs_introduction(
        self, core: RawNode, node_id: NodeID, now: float, *, is_due: bool
    ) -> bool:
        """Return whether a peer might not know this member's address.

        If ``is_due`` is set, an unresponsive peer is assumed not to know the address. Otherwise, its silence is
        ignored.
        """
        is_silent = (
            is_due and now - self.last_contact.get(node_id, 0.0) >= _INTRODUCTION_INTERVAL_SECONDS
        )
        if is_due and (core.is_foreign(node_id) or core.recovery_status() is not None):
            # Tell the peer which history this member belongs to, so that the peer can report why it is being rejected.
            return True
        if not self._links.is_connected(node_id):
            self._greeted.discard(node_id)
            return is_silent
        is_new = node_id not in self._greeted
        self._greeted.add(node_id)
        return is_new or is_silent

    def _reject(self, sender: NodeID, now: float) -> None:
        member = self.table.removed(sender)
        if member is None or now < self._next_rejection or self._core is None:
            return
        self._next_rejection = now + _REJECTION_INTERVAL_SECONDS
        reason = f"member {sender:016x} was removed from cluster {self._config.cluster_id():016x}"
        rejected = PeerRejected(
            reason, MemberRemoved.number, greeting=self._core.greeting_for(sender)
        )
        urls = self._non_member_addresses(member.peer_urls, now)
        self._links.send_once(urls, sender, encode(rejected), kind=KIND_CONTROL)

    def respond_to_join(self, body: memoryview, applied: Index, now: float) -> None:
        """Send the member list to a node that asks, and retries if the response is lost, or record its answer."""
        try:
            query = _JOIN_DECODER.decode(body)
        except DECODE_ERRORS as error:
            self.record_malformed(0, error)
            return
        if isinstance(query, MembersResponse):
            self._others.answered(query, now)
        members = self.table.table.members
        if not isinstance(query, MembersQuery) or not members or now < self._next_response:
            return
        self._next_response = now + _RESPONSE_INTERVAL_SECONDS
        response = MembersResponse(
            self._config.cluster_id(), self._node_id, applied, members, API_VERSION
        )
        urls = self._non_member_addresses(query.peer_urls, now)
        self._links.send_once(urls, 0, encode(response), kind=KIND_JOIN)

    def _non_member_addresses(self, urls: tuple[str, ...], now: float) -> tuple[str, ...]:
        """Return the resolved addresses of a node that is not a member.

        Unknown host names are queued for lookup, so that the node's next query can be answered.
        """
        self._addresses.track_non_member(urls, now)
        self._next_maintenance = 0.0
        return self._addresses.resolved_urls(urls)

    # --- warnings -------------------------------------------------------------------------------

    def record_malformed(self, sender: NodeID, error: Exception) -> None:
        """Record that a frame could not be decoded."""
        self._malformed_count += 1
        self._malformed_last = f"member {sender:016x}: {error}"

    def log_warnings(self, now: float) -> None:
        """Log rate-limited warnings about invalid frames from peers."""
        if now < self._next_warning:
            return
        reasons = self._links.rejections()
        for reason in reasons:
            self._log.warning("rejected a peer", reason=reason)
        if self._malformed_count:
            self._log.warning(
                "dropped malformed frames", count=self._malformed_count, last=self._malformed_last
            )
            self._malformed_count = 0
        elif not reasons:
            return
        self._next_warning = now + _WARNING_INTERVAL_SECONDS
