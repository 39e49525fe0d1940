"""Decides which log entries a leader retains for peers that are catching up from a snapshot.

A peer that receives a snapshot also needs the entries that follow it. If a newer checkpoint caused those entries to be
deleted during the transfer, the peer would need that checkpoint too, and under load it would never catch up::

    index      102            694          900
    ───────────┬──────────────┬────────────┤
               │              └ latest checkpoint: entries up to here would normally be deleted
               └ checkpoint being sent: entries after it are retained until the peer has caught up

Entries are retained from the time the snapshot is offered until the peer has caught up or has been unresponsive for ten
election timeouts. The wal actor limits their total size (``[snapshot] log-held-bytes-max``), so that a peer that is
slow or cannot accept the snapshot does not fill up the leader's disk.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from zetcd.common.scalars import Index
    from zetcd.core.raft.raft import Raft


def release_index(r: Raft) -> Index:
    """Return the index up to which entries can be deleted. A snapshot covers these entries, and no peer needs them."""
    if r.snapshot is None:
        return 0
    held = [each.held_index for each in r.progress.values() if each.held_index]
    return min([r.snapshot.index, *held])


def release_unneeded_holds(r: Raft) -> None:
    """Stop retaining log entries for peers that no longer need them.

    Call this once per election timeout, before the quorum check.
    """
    for progress in r.progress.values():
        progress.maybe_release_hold(r.log.committed)
