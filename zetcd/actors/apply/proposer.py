"""Proposes the apply actor's own requests: lease expirations, lease checkpoints, member details and replays."""

from __future__ import annotations

from zetcd.actors.actor import RAFT
from zetcd.actors.apply.store_encryption import StoreEncryption
from zetcd.config import Config
from zetcd.core.apply.encrypted_entries import has_secret
from zetcd.messages.codec import encode
from zetcd.messages.node import ActorRole, Origin, Proposal, ProposalBatch, Propose, Requirement
from zetcd.runtime.mailbox import Mailbox


class Proposer:
    """Sends the apply actor's own proposals to the raft actor."""

    def __init__(
        self, config: Config, mailbox: Mailbox, encryption: StoreEncryption | None
    ) -> None:
        self._mailbox = mailbox
        self._encryption = encryption
        self.origin = Origin(
            config.member_id(), ActorRole.APPLY, 0, mailbox.incarnation, config.start_id
        )
        self._last_batch_id = 0

    def propose_nothing(self) -> None:
        """Propose an empty batch, which only advances the log."""
        self._last_batch_id += 1
        batch = ProposalBatch(self.origin, self._last_batch_id, (), is_internal=True)
        self._mailbox.send(RAFT, Propose(self._last_batch_id, encode(batch)))

    def propose(self, request: Proposal, needs: Requirement | None = None) -> int:
        """Propose a single request, and return its batch id, or 0 if it was not sent.

        The proposal may still be lost after it has been sent.
        """
        return self.send(self.batch_of(request, needs))

    def batch_of(self, request: Proposal, needs: Requirement | None) -> ProposalBatch:
        """Return a new batch with a single request, for `send`."""
        self._last_batch_id += 1
        return ProposalBatch(
            self.origin, self._last_batch_id, (request,), is_internal=True, needs=needs
        )

    def send(self, batch: ProposalBatch) -> int:
        """Like `propose`, but for a batch from `batch_of`."""
        data: bytes | None = encode(batch)
        # Encrypt only requests that contain secrets. The details that members publish must be readable even by a member
        # that does not have the key.
        if self._encryption is not None and any(map(has_secret, batch.requests)):
            data = self._encryption.encode_for_log(encode(batch))
        is_sent = data is not None and self._mailbox.send(RAFT, Propose(batch.batch_id, data))
        return batch.batch_id if is_sent else 0
