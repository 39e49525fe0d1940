"""Puts into words which histories have met, and what an operator can do about it."""

from __future__ import annotations

import shlex
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from zetcd.config import Config
from zetcd.messages.raft import Greeting, History, HistoryOrigin

_BEGINNINGS: Final = {
    HistoryOrigin.FOUNDED: "founded empty",
    HistoryOrigin.RESTORED: "restored",
    HistoryOrigin.IMPORTED: "imported",
    HistoryOrigin.FORCED: "forced",
}


def describe(history: History) -> str:
    """Return the id of a history, and how and when it began.

    >>> describe(History(0xAB, HistoryOrigin.FORCED, began_ms=86_400_000, parent=1))
    '00000000000000ab (forced from 0000000000000001 at 1970-01-02T00:00:00Z)'
    """
    beginning = _BEGINNINGS.get(history.origin, "begun before version 0.3.0")
    if history.parent:
        beginning += f" from {history.parent:016x}"
    if history.began_ms:
        began = datetime.fromtimestamp(history.began_ms // 1000, UTC)
        beginning += f" at {began:%Y-%m-%dT%H:%M:%SZ}"
    return f"{history.id:016x} ({beginning})" if history.id else f"without an id ({beginning})"


def dismiss_command(config: Config, history: History) -> str:
    """Return the command that makes this member ignore ``history`` for good."""
    words = ["zetcdutl", "dismiss-history", f"{history.id:016x}", "--data-dir", config.data_dir]
    if Path(config.wal_dir) != Path(config.data_dir) / "wal":
        words += ["--wal-dir", config.wal_dir]
    return shlex.join(words)


def why_stopped(config: Config, own: History, commit: int, older: Greeting) -> str:
    """Return why a member stops whose history was founded beside an older one."""
    return (
        f"this member has the history {describe(own)}, at commit index {commit}. Member {older.sender:x} "
        f"has the older history {describe(older.history)}{_at(older)}, and lists this member. "
        "This member's data directory was probably lost or not mounted. Nothing was deleted. "
        "To return to the older history: move this data directory aside, and start with "
        "initial-cluster-state=existing and an initial-cluster that names a running member. "
        f"To keep the new history instead: stop member {older.sender:x}, and run "
        f"{dismiss_command(config, older.history)}"
    )


def _at(member: Greeting) -> str:
    return f", at commit index {member.commit}" if member.commit else ""
