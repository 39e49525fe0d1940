"""Lets a peer that is far behind start from a snapshot instead of a long log, if the snapshot actor advises it.

    snapshot actor                              leader                          new member
    CatchUpAdvice index=700 wait_ticks=200 ───►        ◄─────────────────────── has no entries
                   ◄─── CheckpointNeeded        sends only heartbeats
    makes a checkpoint at 900 ────────────────► InstallSnapshot at 900 ───────►

The advice affects only what is sent first, and never safety. The peer gets the older snapshot or the log as soon as the
advice is withdrawn, the wait runs out, or the quorum needs the peer. A leader lets each peer wait only once.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from zetcd.core.raft import quorum
from zetcd.core.raft.progress import ProgressState

if TYPE_CHECKING:
    from zetcd.common.scalars import Index
    from zetcd.core.raft.progress import Progress
    from zetcd.core.raft.raft import Raft


def waits_for_checkpoint(r: Raft, progress: Progress) -> bool:
    """Begin, continue or end a peer's wait for a fresh checkpoint, and return whether the peer is waiting."""
    advice, now = r.catch_up_advice, r.fitness.now
    if advice.wait_ticks and advice.index == _snapshot_index(r) and _may_deviate(r, progress):
        if progress.waits_until is None:
            progress.waits_until = now + advice.wait_ticks
    elif progress.waits_until is not None:
        progress.waits_until = 0
    return is_waiting(r, progress)


def is_waiting(r: Raft, progress: Progress) -> bool:
    """Return whether entries are being withheld from a peer until there is a fresh checkpoint."""
    return progress.waits_until is not None and r.fitness.now < progress.waits_until


def skips_log(r: Raft, progress: Progress) -> bool:
    """Return whether a peer without entries should get a snapshot, although the leader has the whole log."""
    if waits_for_checkpoint(r, progress):
        return True
    advice, index = r.catch_up_advice, _snapshot_index(r)
    is_fresh = advice.wait_ticks > 0 and index > advice.index
    return index > 0 and (is_fresh or advice.replaces_log) and _may_deviate(r, progress)


def _snapshot_index(r: Raft) -> Index:
    return 0 if r.snapshot is None else r.snapshot.index


def _may_deviate(r: Raft, progress: Progress) -> bool:
    """Return whether the peer has had no offer yet, and the other voters can commit without it.

    A voter acknowledges entries before it has applied them, so the log may restore a quorum sooner.
    A voter whose disk has stalled still answers heartbeats, but reports a backlog and does not count.
    """
    since = max(1, r.fitness.now - r.options.election_ticks)
    others = [
        peer
        for peer, each in r.progress.items()
        if each is not progress
        and each.state is ProgressState.REPLICATE
        and each.no_backlog_at >= since
        and not each.recovering_log_id
    ]
    has_quorum = quorum.has_majority(r.conf.voters, {r.node_id, *others})
    return progress.offered_snapshot is None and has_quorum
