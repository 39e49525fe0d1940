"""Makes the two changes by which a recovery tells clients that writes may have been lost.

The revision jumps and the history is compacted, so watchers list their keys again and fencing tokens keep increasing.
The leases can no longer be renewed, so a client learns at its next renewal that it has lost its lock.
"""

from __future__ import annotations

import hashlib

from msgspec.structs import replace

from zetcd.common.revisions import MOVE, Recovery, Start
from zetcd.common.scalars import Term
from zetcd.common.version import LOG_VERSION_CLUSTER, first_release_with
from zetcd.core.apply.tables import load_leases, save_lease
from zetcd.core.mvcc.backend import Table, WriteTransaction
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.state import StoreState
from zetcd.core.standby import FORCED_REVISIONS
from zetcd.messages.codec import encode
from zetcd.messages.fence import WRITE_ID, Fence
from zetcd.messages.kv import RevisionBumpRequest
from zetcd.messages.node import ActorRole, Origin, ProposalBatch, Requirement
from zetcd.messages.raft import LogIdentity
from zetcd.messages.standby import StandbyRecord, SwitchAction, SwitchRequest


def bump_entry(amount: int) -> bytes:
    """Return the data of the log entry that adds ``amount`` to the revision. No member waits for its result."""
    nobody = Origin(0, ActorRole.APPLY, 0, 0)
    needs = Requirement(LOG_VERSION_CLUSTER, first_release_with(LOG_VERSION_CLUSTER))
    return encode(
        ProposalBatch(nobody, 0, (RevisionBumpRequest(amount),), is_internal=True, needs=needs)
    )


def _restored_start(log: LogIdentity, now: float) -> Start:
    """Return how this member would begin a restored cluster at the Unix time ``now``.

    Members are restored at different times, but must start with the same store. The clock therefore counts only in the
    first election. An explicit bump is already in the store.
    """
    recovery = Recovery() if log.recovers_above else MOVE
    return recovery.start(log.recovers_above, log.restored_term, now)


def first_term(log: LogIdentity, now: float) -> Term:
    """Return the lowest term in which this member may become its cluster's first leader."""
    return _restored_start(log, now).term if log.restored_term else 0


def first_entry(log: LogIdentity, now: float) -> bytes:
    """Return the data of the first leader's first entry, which no write or linearizable read can precede."""
    amount = _restored_start(log, now).revision - log.restored_revision
    return bump_entry(amount) if amount > 0 else b""


def with_promotion_bump(
    batch: ProposalBatch, record: StandbyRecord, state: StoreState
) -> ProposalBatch:
    """If ``batch`` forces a standby's promotion, add the bump that takes it to the request's ``revision``.

    Every release applies FORCE with the same fixed jump, so the rest must be an ordinary bump. A standby would reject
    it in an earlier entry, and a write could precede it in a later one. If two members propose the same promotion,
    the second FORCE is refused, but a second bump would lift the cluster far above the floor. The batch therefore
    fences its own bump, under a session that all members derive alike.
    """
    (request,) = batch.requests
    if not (type(request) is SwitchRequest and request.action is SwitchAction.FORCE):
        return batch
    amount = request.revision - state.current_revision - FORCED_REVISIONS
    if amount <= 0 or not record.is_standby:
        return batch
    promotion = hashlib.sha256(encode((request.peer, request.attempt, record.revision)))
    session = int.from_bytes(promotion.digest()[:7]) + 1
    return replace(
        batch,
        requests=(request, RevisionBumpRequest(amount)),
        write_ids=WRITE_ID.pack(0, 0, 0) + WRITE_ID.pack(session, state.consistent_index, 1),
        fences=(Fence(session, 1),),
    )


def end_leases(transaction: WriteTransaction) -> int:
    """Make every lease unrenewable, and return how many keys will expire with them.

    The TTL starts anew, because the holder may have renewed it after the copy was made. No log entry has this effect,
    so the store must reach the other members as a checkpoint.
    """
    attached, keys = transaction.table(Table.LEASE_KEYS), 0
    for lease in load_leases(transaction):
        lease.remaining_ttl, lease.is_inherited = 0, True
        save_lease(transaction, lease)
        keys += len(attached.values(pack_lease(lease.id)))
    return keys
