"""Stops the only voter before it writes to a log that ends before its store."""

from __future__ import annotations

from zetcd.config import Config
from zetcd.core.raft.lone_member import has_lost_applied_entries
from zetcd.core.raft.options import RaftStart
from zetcd.errors import NothingToRestore
from zetcd.runtime.files.lost_log import lost_log_advice


def refuse_short_log(config: Config, start: RaftStart) -> None:
    """Raise `NothingToRestore` if the log lacks applied entries that no other member can supply."""
    if start.log_identity.is_recovering or start.history.is_outdated:
        return
    applied, last = start.applied_index, start.last_index
    if has_lost_applied_entries(
        start.conf_state, config.member_id(), applied_index=applied, last_index=last
    ):
        raise NothingToRestore(
            f"there is no other member from which to restore the log: it ends at entry {last}, but the checkpoint "
            f"or store is at entry {applied}. {lost_log_advice(config)}"
        )
