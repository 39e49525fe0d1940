"""The apply actor's leader-only tasks: expiring leases, serving lease queries and creating the token key."""

from __future__ import annotations

import os
from typing import Final

from zetcd.actors.actor import RAFT
from zetcd.actors.apply.proposer import Proposer
from zetcd.config import Config
from zetcd.core.apply import Applier, LeaseProposalLimits, LeaseQueries, lease_proposals
from zetcd.core.apply.backlog import Backlog
from zetcd.core.mvcc.backend import Backend
from zetcd.messages.auth import AuthEnableRequest
from zetcd.messages.lease import LeaseCheckpointRequest
from zetcd.messages.node import LeaderInfo, Role
from zetcd.runtime.mailbox import Mailbox

#: The size of the token signing key, chosen to match the hash size.
_TOKEN_KEY_BYTES: Final = 32


class LeaderTasks:
    """Connects this node's lessor to the raft actor and the gateways."""

    def __init__(
        self,
        config: Config,
        mailbox: Mailbox,
        applier: Applier,
        backend: Backend,
        proposer: Proposer,
    ) -> None:
        self._config = config
        self._mailbox = mailbox
        self._applier = applier
        self._proposer = proposer
        self.queries = LeaseQueries(applier, backend)
        self.info = LeaderInfo(0, 0, Role.FOLLOWER)
        #: The time at which `propose` should next be called.
        self.propose_at = 0.0
        settings = config.apply
        expire_max = int(settings.lease_revokes_per_second_max * settings.lease_expiry_interval)
        self._limits = LeaseProposalLimits(
            expire_max=max(1, expire_max), checkpoint_max=settings.lease_checkpoint_leases_max
        )

    def raft_started(self) -> None:
        self.info = LeaderInfo(0, 0, Role.FOLLOWER)
        self._applier.lessor.demote()

    def leader_changed(self, info: LeaderInfo, now: float) -> None:
        """Start or stop tracking lease expiry, depending on whether this member is the leader."""
        was_primary, lessor = self._applier.lessor.is_primary, self._applier.lessor
        is_new_term = info.term != self.info.term
        self.info = info
        if info.role is not Role.LEADER or self._applier.role.is_restricted:
            lessor.demote()
        elif is_new_term or not was_primary:
            self._promote(now)

    def advance(self, now: float) -> None:
        """Start the lease timers again if this leader has just caught up, and do the work that is due."""
        if self._applier.lessor.is_provisional and self._has_caught_up():
            self._promote(now)
        if len(self.queries):
            self.respond(now)
        if now >= self.propose_at:
            self.propose(now)

    def _promote(self, now: float) -> None:
        # Extend the leases, because no client could renew them while there was no leader.
        grace = self._config.election_timeout / 1000
        self._applier.lessor.promote(now, grace, is_provisional=not self._has_caught_up())

    def _has_caught_up(self) -> bool:
        """Return whether the store has the term's first entry and, after a restart, all that the log had then.

        Until then, renewals wait, and an unapplied entry could still extend a lease.
        """
        state, info = self._applier.state, self.info
        index = max(info.serves_from or 0, info.renews_from)
        return state.applied_term >= info.term and state.consistent_index >= index

    def respond(self, now: float, backlog: Backlog | None = None) -> None:
        """Respond to the lease queries that are ready.

        ``backlog`` describes the work that is queued behind a long-running entry.
        """
        ready = self.queries.ready(self.info, now, backlog)
        for response in ready.responses:
            self._mailbox.send(RAFT, response)
        if ready.checkpoints:
            self._proposer.propose(LeaseCheckpointRequest(ready.checkpoints, self.info.term))

    def propose(self, now: float) -> None:
        """Propose any lease expirations and lease checkpoints that are due, and a token key if none exists yet."""
        applier = self._applier
        if applier.lessor.start_more():
            self.propose_at = now
            return
        self.propose_at = now + self._config.apply.lease_expiry_interval
        if not self._has_caught_up():
            return
        proposals = lease_proposals(
            applier.lessor, term=self.info.term, now=now, limits=self._limits
        )
        for request in proposals:
            self._proposer.propose(request)
        if self.info.role is Role.LEADER and applier.needs_token_key:
            self._proposer.propose(AuthEnableRequest(os.urandom(_TOKEN_KEY_BYTES)))
