"""Responsible for asking running nodes how they are and for showing the answer.

A node is found by its runtime directory, which follows from its configuration.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

from zetcd.archive.times import time_text
from zetcd.config import Config, load_config
from zetcd.supervision.node_status import ActorStatus, NodeStatus
from zetcd.supervision.status_query import NodeReply

if TYPE_CHECKING:
    from rich.console import RenderableType
    from rich.table import Table

#: From here on a table has room for what the actors report.
_WIDE_COLUMNS: Final = 120
_MIB: Final = 1024 * 1024


def local_configs(directory: Path) -> tuple[Config, ...]:
    """Return the configurations of a local cluster, by node name.

    Raises:
        FileNotFoundError: there is none in ``directory``.
        ConfigError: one of them is wrong.
    """
    files = sorted(directory.glob("*/config.toml"), key=_node_order)
    if not files:
        raise FileNotFoundError(f"no node below {directory}: expected {directory}/*/config.toml")
    return tuple(load_config(file) for file in files)


def _node_order(file: Path) -> tuple[int, str]:
    """Sort node10 after node9."""
    name = file.parent.name
    digits = name[len(name.rstrip("0123456789")) :]
    return int(digits or 0), name


def to_json(replies: Sequence[NodeReply]) -> str:
    """Return one JSON array: a `NodeStatus` per node, or its name with ``error``."""
    nodes: list[object] = [
        reply.status or {"name": reply.name, "state": "down", "error": reply.reason}
        for reply in replies
    ]
    return msgspec.json.format(msgspec.json.encode(nodes), indent=2).decode()


def node_view(status: NodeStatus, width: int) -> RenderableType:
    """Return what shows one node on a terminal of ``width`` columns."""
    if width >= _WIDE_COLUMNS:
        return node_table(status)
    from rich.console import Group  # noqa: PLC0415 - rich costs start-up time elsewhere

    return Group(node_table(status, is_narrow=True), _facts(status), "")


def node_table(status: NodeStatus, *, is_narrow: bool = False) -> Table:
    """Return a table of all processes of one node; a narrow one has no lines and no facts."""
    from rich.markup import escape  # noqa: PLC0415 - as above
    from rich.table import Table  # noqa: PLC0415

    title = (
        f"{status.name}  {status.state}  {status.role or 'no role'}  term {status.term}  "
        f"member {status.member_id}  leader {status.leader or 'none'}  "
        f"up {duration(status.uptime_seconds)}"
        f"{_archive_line(status)}"
    )
    if is_narrow:
        table = Table(title=escape(title), title_justify="left", box=None, padding=(0, 1, 0, 0))
    else:
        table = Table(title=escape(title), title_justify="left")
    table.add_column("actor", no_wrap=is_narrow)
    table.add_column("state", no_wrap=is_narrow)
    for heading in ("pid", "up", "CPU %", "CPU s", "RSS MiB", "fds", "threads", "restarts"):
        table.add_column(heading, justify="right", no_wrap=is_narrow)
    if not is_narrow:
        table.add_column("facts", overflow="fold")
    for actor in status.actors:
        cells = _cells(actor)
        table.add_row(*map(escape, cells[:-1] if is_narrow else cells))
    return table


def _archive_line(status: NodeStatus) -> str:
    """Return a second line for the title, if the node has an archive."""
    found = status.archive
    if found is None:
        return ""
    start = time_text(found.window_start * 1000) if found.window_start else "unknown"
    lag = status.fact("wal", "archive_lag_seconds") or "?"
    return f"\narchive  lag {lag}s  restorable from {start}  gaps {found.gaps}  {found.proof_text}"


def _facts(status: NodeStatus) -> Table:
    """Return what each actor reports, broken between two facts and never within one."""
    from rich.markup import escape  # noqa: PLC0415 - as above
    from rich.table import Table  # noqa: PLC0415

    table = Table.grid(padding=(0, 1, 0, 0))
    table.add_column(no_wrap=True)
    table.add_column(overflow="fold")
    for actor in status.actors:
        if actor.facts:
            facts = " ".join(f"{key}={value}" for key, value in sorted(actor.facts.items()))
            table.add_row(escape(actor.actor), escape(facts))
    return table


def _cells(actor: ActorStatus) -> tuple[str, ...]:
    facts = "  ".join(f"{key}={value}" for key, value in sorted(actor.facts.items()))
    if not actor.pid:
        return (actor.actor, actor.state, *("-",) * 7, str(actor.restarts), facts)
    return (
        actor.actor,
        actor.state,
        str(actor.pid),
        duration(actor.uptime_seconds),
        f"{actor.cpu_percent:.1f}",
        f"{actor.cpu_seconds:.1f}",
        f"{actor.rss_bytes / _MIB:.1f}",
        str(actor.fds),
        str(actor.threads),
        str(actor.restarts),
        facts,
    )


def duration(seconds: float) -> str:
    """Return a time span in its two largest units, for example ``2m 5s``."""
    whole = int(seconds)
    for name, unit, small_name, small in (
        ("d", 86_400, "h", 3_600),
        ("h", 3_600, "m", 60),
        ("m", 60, "s", 1),
    ):
        if whole >= unit:
            return f"{whole // unit}{name} {whole % unit // small}{small_name}"
    return f"{seconds:.1f}s"
