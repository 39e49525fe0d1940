"""Detects whether the other members could readmit this member if it replaced its unusable log with a new one."""

from __future__ import annotations

from typing import Final

from zetcd.actors.actor import SUPERVISOR
from zetcd.common.scalars import NodeID, Term
from zetcd.config import Config
from zetcd.messages.base import Message
from zetcd.messages.damage import PeerActive
from zetcd.messages.raft import Heartbeat, PreVote, Vote
from zetcd.runtime.mailbox import Mailbox

#: A leader without a quorum steps down within two election timeouts. If a leader remains active for this many timeouts,
#: it must therefore have a quorum without this member.
_PROOF_TIMEOUTS: Final = 3
_INTERVAL_SECONDS: Final = 0.25


class PeerActivity:
    """Notifies the supervisor when a leader or candidate stays active even though this member is silent."""

    def __init__(self, mailbox: Mailbox, config: Config) -> None:
        self._mailbox = mailbox
        self._proof_seconds = _PROOF_TIMEOUTS * config.election_timeout / 1000
        #: The most recently seen leader (key True) and candidate (key False). Each value contains the member id, the
        #: term (for the leader only), and the time at which the member was first seen.
        self._last_seen: dict[bool, tuple[NodeID, Term, float]] = {}
        self._next_message = 0.0

    def record_message(self, message: Message, now: float) -> None:
        """Record a peer message received while this member has no raft core."""
        if not isinstance(message, Heartbeat | PreVote | Vote):
            return
        is_leader = isinstance(message, Heartbeat)
        term = message.term if is_leader else 0
        known = self._last_seen.get(is_leader)
        if known is None or known[0] != message.sender or known[1] != term:
            self._last_seen[is_leader] = (message.sender, term, now)
        elif now >= max(known[2] + self._proof_seconds, self._next_message):
            self._next_message = now + _INTERVAL_SECONDS
            self._mailbox.send(SUPERVISOR, PeerActive(is_leader))
