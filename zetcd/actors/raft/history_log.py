"""Logs the cluster histories that this member sees, and stops the member after an accidental bootstrap."""

from __future__ import annotations

import shlex
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import structlog

from zetcd.config import Config
from zetcd.core.raft.raw_node import RawNode
from zetcd.errors import ForeignHistory
from zetcd.messages.raft import Greeting, History, HistoryOrigin

#: How long to wait before logging a warning. While a history has no id, a lagging member may briefly conclude that a
#: new member belongs to a different one.
_WARNING_DELAY_SECONDS: Final = 2.0
_INTERVAL_SECONDS: Final = 30.0
_OUTDATED: Final = (
    "this member's log is outdated: its disk was not mounted at an earlier start, or was restored from "
    "a copy. It keeps its entries, but cannot vote until it has caught up with a leader"
)
_ORIGIN_TEXTS: Final = {
    HistoryOrigin.FOUNDED: "founded empty",
    HistoryOrigin.RESTORED: "restored",
    HistoryOrigin.IMPORTED: "imported",
    HistoryOrigin.FORCED: "forced",
}


def describe(history: History) -> str:
    """Describe a cluster history by its id and by how and when it was created.

    >>> describe(History(0xAB, HistoryOrigin.FORCED, began_ms=86_400_000, parent=1))
    '00000000000000ab (forced from 0000000000000001 at 1970-01-02T00:00:00Z)'
    """
    beginning = _ORIGIN_TEXTS.get(history.origin, "created before version 0.3.0")
    if history.parent:
        beginning += f" from {history.parent:016x}"
    if history.began_ms:
        began = datetime.fromtimestamp(history.began_ms // 1000, UTC)
        beginning += f" at {began:%Y-%m-%dT%H:%M:%SZ}"
    return f"{history.id:016x} ({beginning})" if history.id else f"without an id ({beginning})"


def other_histories(core: RawNode) -> list[Greeting]:
    """Return the greetings of the members that are ignored for their data. An empty log has no history yet."""
    return [each for each in core.foreign_greetings() if not each.is_empty]


def dismiss_command(config: Config, history: History) -> str:
    """Return the command that makes this member permanently ignore ``history``."""
    words = ["zetcdutl", "dismiss-history", f"{history.id:016x}", "--data-dir", config.data_dir]
    if Path(config.wal_dir) != Path(config.data_dir) / "wal":
        words += ["--wal-dir", config.wal_dir]
    return shlex.join(words)


def stop_message(config: Config, own: History, commit: int, older: Greeting) -> str:
    """Return the shutdown message for a member that bootstrapped a new cluster when one already existed."""
    return (
        f"this member belongs to cluster history {describe(own)}, at commit index {commit}. Member "
        f"{older.sender:x} belongs to the older history {describe(older.history)}{_at(older)}, and lists this "
        "member as part of its cluster. This member's data directory was probably lost or not mounted. Nothing "
        "was deleted. To rejoin the older history, move this data directory aside and restart with "
        "initial-cluster-state=existing and an initial-cluster that includes a running member. To keep the new "
        f"history instead, stop member {older.sender:x} and run {dismiss_command(config, older.history)}"
    )


def _at(member: Greeting) -> str:
    return f", at commit index {member.commit}" if member.commit else ""


class HistoryLog:
    """Logs the cluster histories that the Raft core has encountered."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._log = structlog.get_logger()
        self._logged_id = 0
        self._is_outdated = False
        #: The time at which the next warning is due, or None if there is nothing to warn about.
        self._next_warning: float | None = None

    def check(self, core: RawNode, now: float) -> None:
        """Log any change in the cluster history, and any warnings that are due.

        Raises:
            ForeignHistory: this member accidentally bootstrapped a new cluster.
        """
        state = core.history
        if core.must_stop and state.older is not None:
            raise ForeignHistory(
                stop_message(self._config, state.history, core.committed, state.older)
            )
        if state.history.id != self._logged_id:
            self._logged_id = state.history.id
            self._log.info("identified cluster history", history=describe(state.history))
        if state.is_outdated and not self._is_outdated:
            self._log.warning(_OUTDATED, commit_index=core.committed)
        self._is_outdated = state.is_outdated
        if not other_histories(core) and state.divergence is None:
            self._next_warning = None
        elif self._next_warning is None:
            self._next_warning = now + _WARNING_DELAY_SECONDS
        elif now >= self._next_warning:
            self._next_warning = now + _INTERVAL_SECONDS
            self._warn(core)

    def removed(self, core: RawNode, sender: Greeting | None) -> None:
        """Warn if a forcibly recreated cluster excludes this member and lacks entries that this member committed."""
        if sender is None or sender.history.origin is not HistoryOrigin.FORCED:
            return
        is_left_behind = sender.history.id != core.history.history.id
        if is_left_behind and core.committed > sender.history.fork_index:
            self._log.warning(
                "this member kept running after a new cluster was forced without it, and may hold acknowledged "
                "writes that the new cluster lacks",
                commit_index=core.committed,
                fork_index=sender.history.fork_index,
                its_history=describe(sender.history),
                mend="keep this member's data directory; use zetcdutl export to save its keys",
            )

    def _warn(self, core: RawNode) -> None:
        if (found := core.history.divergence) is not None:
            self._log.error(
                "refusing requests because the leader's log conflicts with this member's committed entries. Another "
                "member was probably started from an old copy of its data directory",
                commit_index=found.commit,
                differs_at=found.index,
                leader=f"{found.leader:016x}",
                mend="keep this member's data directory, which may contain the only copy of some "
                "acknowledged writes. Run zetcd recover, which prints a plan, or see 'An old disk' "
                "in `zetcd manual troubleshooting`",
            )
        for each in other_histories(core):
            self._log.warning(
                "ignoring a member with a different cluster history and different data",
                member=f"{each.sender:016x}",
                its_history=describe(each.history),
                its_commit_index=each.commit,
                history=describe(core.history.history),
                commit_index=core.committed,
                mend="stop the member that has the unwanted history, but keep its data directory",
            )
