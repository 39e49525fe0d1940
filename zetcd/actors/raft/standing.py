"""What raft contributes to the rule of `zetcd.health.serving`."""

from __future__ import annotations

from msgspec.structs import replace

from zetcd.messages.node import LeaderInfo
from zetcd.raft.raw_node import RawNode


def contradiction_of(core: RawNode) -> str:
    """Return why the member's log must not be served, as a sentence that says what it has; empty = it may."""
    found = core.history.divergence
    if found is None:
        return ""
    return (
        f"it has committed entries up to index {found.commit}, and the leader {found.leader:x} "
        f"has committed other ones, from index {found.index} or earlier"
    )


def with_standing(info: LeaderInfo, core: RawNode) -> LeaderInfo:
    """Return ``info`` with what ``core`` knows of its own log.

    A log serves from what it knew to be committed at its start. A new log serves from what it knows
    when it first counts, unless it began with a backup: that is data which an administrator has chosen.
    """
    new_log, serves_from = core.new_log(), info.serves_from
    if serves_from is None and (new_log is None or new_log.restored_revision):
        serves_from = core.status().committed
    return replace(
        info,
        is_recovering=new_log is not None,
        serves_from=serves_from,
        contradiction=contradiction_of(core),
    )


def with_store_kept(info: LeaderInfo, core: RawNode) -> LeaderInfo:
    """Return ``info`` for a new apply: a store that it rebuilds must first get as far as the old one."""
    if info.serves_from is None:
        return info
    return replace(info, serves_from=max(info.serves_from, core.status().applied))
