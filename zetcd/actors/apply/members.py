"""Sends the member table to the other actors, and publishes this member's name, URLs and version."""

from __future__ import annotations

import structlog

from zetcd.actors.actor import RAFT, SNAPSHOT, gateway_addresses
from zetcd.actors.apply.proposer import Proposer
from zetcd.actors.apply.store_encryption import StoreEncryption
from zetcd.apply import Applier
from zetcd.config import Config
from zetcd.config.native_urls import all_urls
from zetcd.keys.encryption import EncryptionKeys
from zetcd.membership import Publication
from zetcd.membership.versions import corrections, older_than, versions_of
from zetcd.messages.cluster import Member
from zetcd.messages.node import MemberTable, MemberVersion, RunningVersions
from zetcd.runtime.mailbox import Mailbox
from zetcd.version import LOG_VERSION_LIMITS, LOG_VERSION_USERS


def own_member(config: Config) -> Member:
    """Return what this member publishes of itself."""
    return Member(
        config.member_id(),
        config.name,
        config.initial_advertise_peer_urls,
        config.advertise_client_urls,
        native_urls=all_urls(config.advertise_native_client_urls, config.gateway.native_processes),
    )


class Members:
    """The members as this node's store has them."""

    def __init__(
        self,
        config: Config,
        mailbox: Mailbox,
        applier: Applier,
        proposer: Proposer,
        *,
        encryption: StoreEncryption | None,
        keys: EncryptionKeys | None,
    ) -> None:
        """Start from the store's member table."""
        self._config = config
        self._mailbox = mailbox
        self._applier = applier
        self._proposer = proposer
        self._encryption = encryption
        self._running: tuple[MemberVersion, ...] = ()
        self.publication = Publication(own_member(config), () if keys is None else keys.ids)
        self.changed(is_caught_up=False)

    def table(self) -> MemberTable:
        """Return the members, and what follows from their versions and keys."""
        applier = self._applier
        versions = versions_of(applier.members, applier.published_version, self._running)
        agreed = None if self._encryption is None else self._encryption.agreement
        return MemberTable(
            applier.members,
            applier.removed,
            older_than(LOG_VERSION_USERS, versions),
            (agreed.log_key,) if agreed is not None and agreed.log_key else (),
            older_than(LOG_VERSION_LIMITS, versions),
            write_refusal="" if agreed is None else agreed.refusal,
            log_version=min((each.log_version for each in versions), default=0),
            versions=versions,
        )

    def send_table(self) -> None:
        """Send the table to the actors that need it."""
        table = self.table()
        for each in (RAFT, SNAPSHOT, *gateway_addresses(self._config)):
            self._mailbox.send(each, table)

    def note_running(self, running: RunningVersions) -> None:
        """Note which versions raft has heard, and correct what members have published."""
        applier, before, self._running = self._applier, self.table(), running.versions
        if self.table() != before:
            self.send_table()
        for request in corrections(applier.members, applier.published_version, running.oldest):
            self._proposer.propose(request)

    def changed(self, *, is_caught_up: bool) -> None:
        """Follow the member table: what is published of this member, and which key all have."""
        applier = self._applier
        own = applier.abilities_of(self.publication.wanted.id)
        self.publication.members_changed(applier.members, applier.outdated, own.encryption_keys)
        if self._encryption is not None:
            self._encryption.follow(applier.keys_of_others, is_caught_up=is_caught_up)

    def publish(self, now: float) -> None:
        """Propose this member's publication."""
        self.publication.proposed(now)
        self._proposer.propose(self.publication.request())

    def log_published(self) -> None:
        """Log it in etcd's words: tools wait for them."""
        member = self.publication.wanted
        structlog.get_logger().info(
            "published local member to cluster through raft",
            local_member_id=f"{member.id:x}",
            local_member_attributes=f"{member.name} {list(member.client_urls)}",
            cluster_id=f"{self._config.cluster_id():x}",
        )
