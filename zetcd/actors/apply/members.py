"""Distributes the member table, publishes this member's details, and upgrades the cluster's version."""

from __future__ import annotations

from typing import Final

import structlog

from zetcd.actors.actor import RAFT, SNAPSHOT, gateway_addresses
from zetcd.actors.apply.proposer import Proposer
from zetcd.actors.apply.store_encryption import StoreEncryption
from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.common.version import first_release_with
from zetcd.config import Config
from zetcd.config.native_urls import all_urls
from zetcd.core.apply import Applier
from zetcd.core.membership import Publication
from zetcd.core.membership.cluster_version import due_upgrade
from zetcd.core.membership.versions import versions_of
from zetcd.messages.cluster import ClusterVersionRequest, Member
from zetcd.messages.node import MemberTable, MemberVersion, Requirement, RunningVersions
from zetcd.runtime.mailbox import Mailbox

#: How long to wait before proposing a cluster version upgrade again, in case the proposal was lost.
_UPGRADE_RETRY_SECONDS: Final = 1.0


def own_member(config: Config) -> Member:
    """Return the details that this member publishes about itself."""
    return Member(
        config.member_id(),
        config.name,
        config.initial_advertise_peer_urls,
        config.advertise_client_urls,
        native_urls=all_urls(config.advertise_native_client_urls, config.gateway.native_processes),
    )


class Members:
    """The cluster's members, as recorded in this node's store."""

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
        """Initialize from the member table in the store."""
        self._config = config
        self._mailbox = mailbox
        self._applier = applier
        self._proposer = proposer
        self._encryption = encryption
        self._running: tuple[MemberVersion, ...] = ()
        self._is_leader = False
        self._version = applier.version.current
        self._upgrade: ClusterVersionRequest | None = None
        #: The time at which `upgrade` should next be called.
        self.upgrade_at = float("inf")
        self.publication = Publication(own_member(config), () if keys is None else keys.ids)
        self.changed(is_caught_up=False)

    def table(self) -> MemberTable:
        """Return the member table, including the values derived from the members' versions and keys."""
        applier = self._applier
        versions = versions_of(applier.members, applier.published_version, self._running)
        agreed = None if self._encryption is None else self._encryption.agreement
        return MemberTable(
            applier.members,
            applier.removed,
            encryption_keys=(agreed.log_key,) if agreed is not None and agreed.log_key else (),
            write_refusal="" if agreed is None else agreed.refusal,
            log_version=min((each.log_version for each in versions), default=0),
            versions=versions,
            cluster_version=applier.version.current,
        )

    def send_table(self) -> None:
        """Send the member table to the actors that use it."""
        table = self.table()
        for each in (RAFT, SNAPSHOT, *gateway_addresses(self._config)):
            self._mailbox.send(each, table)
        self._plan_upgrade(table)
        before, version = self._version, table.cluster_version
        self._version = version
        if version.log_version != before.log_version:
            structlog.get_logger().info(
                "cluster agreed on its data formats",
                oldest_compatible_release=first_release_with(version.log_version),
            )

    def leader_changed(self, *, has_leader: bool, is_leader: bool) -> None:
        """Handle a leader change, which may have caused pending proposals to be lost."""
        self.publication.leader_changed(has_leader=has_leader)
        self._is_leader = is_leader
        self._plan_upgrade(self.table())

    def _plan_upgrade(self, table: MemberTable) -> None:
        """Schedule the version upgrade if this member is the leader."""
        due = due_upgrade(table) if self._is_leader else None
        if due != self._upgrade:
            self._upgrade = due
            self.upgrade_at = float("inf") if due is None else float("-inf")

    def upgrade(self, now: float) -> None:
        """Propose upgrading the cluster's version to match this release."""
        self.upgrade_at = now + _UPGRADE_RETRY_SECONDS
        if self._upgrade is not None:
            log_version = self._upgrade.log_version
            needs = Requirement(log_version, first_release_with(log_version))
            self._proposer.propose(self._upgrade, needs)

    def record_versions(self, running: RunningVersions) -> None:
        """Record which version each member is running, and send the member table if that changes it."""
        before = self.table()
        self._running = running.versions
        if self.table() != before:
            self.send_table()

    def changed(self, *, is_caught_up: bool) -> None:
        """Recheck this member's published details and the shared encryption key after the member table changes."""
        applier = self._applier
        own = applier.capabilities_of(self.publication.desired.id)
        self.publication.members_changed(applier.members, applier.outdated, own.encryption_keys)
        if self._encryption is not None:
            self._encryption.select_keys(applier.peer_key_ids, is_caught_up=is_caught_up)

    def publish(self, now: float) -> None:
        """Propose an entry that publishes this member's details."""
        self.publication.proposed(now)
        self._proposer.propose(self.publication.request())

    def log_published(self) -> None:
        """Log the same "published local member" message as etcd, because some tools wait for it."""
        member = self.publication.desired
        structlog.get_logger().info(
            "published local member to cluster through raft",
            local_member_id=f"{member.id:x}",
            local_member_attributes=f"{member.name} {list(member.client_urls)}",
            cluster_id=f"{self._config.cluster_id():x}",
        )
