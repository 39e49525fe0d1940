"""Tests the member that an administrator has chosen as leader, before the transfer blocks any proposal.

A member reports a stalled disk only after several seconds, and never while it has nothing to write. The leader
therefore keeps serving until the target has synced something new, and appends an empty entry if nothing is under way::

    request             target has synced            transfer starts (`transfer`)
      ├── up to 3 timeouts ──┼── as long again, if it lacks entries ──┤
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from zetcd.core.raft import election, proposal
from zetcd.core.raft.transfer import TIMEOUTS_MAX, Vetting
from zetcd.messages.node import TransferObstacle, TransferRefused
from zetcd.messages.raft import EntryType

if TYPE_CHECKING:
    from zetcd.common.scalars import NodeID
    from zetcd.core.raft.progress import Progress
    from zetcd.core.raft.raft import Raft
    from zetcd.core.raft.transfer import Transfer


def begin(r: Raft, target: NodeID) -> None:
    """Start to test ``target``, and drop any other test. Only a leader tests, and only one of its peers."""
    progress = r.progress.get(target)
    if progress is None:
        election.request_transfer(r, target)
    elif target != r.transferee and (
        r.vetting is None or r.vetting.target != target or r.vetting.transfer is not None
    ):
        r.vetting = Vetting(target, max(progress.match_index + 1, r.log.committed), r.fitness.now)


def advance(r: Raft, own: Vetting) -> TransferRefused | None:
    """Start the transfer once its target has passed the test. Return the refusal if it has failed."""
    if own.transfer is not None:
        return _outcome(r, own.target, own.transfer)
    progress = r.progress.get(own.target)
    if progress is None or progress.is_learner:
        r.vetting = None
        return TransferRefused(own.target, TransferObstacle.NOT_VOTER)
    obstacle = _obstacle(r, own, progress)
    if obstacle is not None:
        r.trace_event(f"refuses to hand over to {own.target:x}")
        r.vetting = None
        return TransferRefused(own.target, obstacle)
    if r.transferee:
        # Nothing may be appended until the other transfer has ended, and the target is not to blame for that time.
        if r.log.last_index < own.index:
            own.began_at = r.fitness.now
        return None
    if r.log.last_index < own.index:
        proposal.append_entries(r, ((EntryType.NORMAL, b""),))
    elif progress.is_fit and progress.match_index >= own.index:
        now = r.fitness.now
        if own.starts_at is None:
            # A busy target has just begun its next sync, so a transfer that started now would wait for two whole ones.
            own.starts_at = now + min(now - own.began_at, 3 * r.options.election_ticks // 4)
        if now >= own.starts_at or progress.match_index == r.log.last_index:
            election.request_transfer(r, own.target)
            own.transfer = r.transfer
    return None


def _outcome(r: Raft, target: NodeID, transfer: Transfer) -> TransferRefused | None:
    """Return a refusal if the leader has given up before `TimeoutNow`. After that, the target may still win."""
    if r.transferee == target:
        return None
    r.vetting = None
    if r.transfer is transfer and transfer.told_at is None:
        return TransferRefused(target, TransferObstacle.TOO_SLOW)
    return None


def _obstacle(r: Raft, own: Vetting, progress: Progress) -> TransferObstacle | None:
    now, timeout = r.fitness.now, r.options.election_ticks
    is_silent = now - progress.heard_at >= timeout
    # The report of a member that has just started or recovered can be out of date.
    if not progress.is_fit and now - own.began_at >= timeout:
        return TransferObstacle.SILENT if is_silent else TransferObstacle.UNFIT
    if progress.match_index >= own.index or now - own.began_at < TIMEOUTS_MAX * timeout:
        return None
    return TransferObstacle.SILENT if is_silent else TransferObstacle.NOT_SYNCED
