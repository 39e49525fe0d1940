"""The ``zetcd status`` command, which shows the processes of local nodes and the health of their cluster.

Each node is located through its runtime directory, whose path is derived from the node's configuration.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import click
import msgspec
lazy from rich.console import Console, Group, RenderableType
lazy from rich.markup import escape
lazy from rich.table import Table

from zetcd.commands.full_disk import full_disks
from zetcd.commands.json_option import json_option
from zetcd.config import Config, config_from_table, load_config
from zetcd.core.archive.times import time_text
from zetcd.errors import ConfigError, ExitCode
from zetcd.health import Verdict, most_informed, unknown_verdict
from zetcd.health.verdict import EXIT_CODES
from zetcd.health.verdict.text import verdict_text
from zetcd.supervision.node_status import ActorStatus, NodeStatus
from zetcd.supervision.status_query import NodeReply, query_running, query_status

#: The minimum terminal width for including the actor details column in the table.
_WIDE_COLUMNS: Final = 120
_MIB: Final = 1024 * 1024
#: The standard configuration file path, as documented in docs/operations.md.
_DEFAULT_CONFIG: Final = Path("/etc/zetcd/config.toml")
_FILE: Final = click.Path(path_type=Path, dir_okay=False)


@click.command("status")
@click.argument("file", required=False, metavar="[CONFIG_FILE]", type=_FILE)
@click.option(
    "--config",
    "config_file",
    type=_FILE,
    help="Path to the node's configuration file. Equivalent to CONFIG_FILE.",
)
@click.option(
    "--data-dir", help="Data directory of a node that was started without a configuration file."
)
@click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path, file_okay=False),
    help="Directory containing a local cluster.",
)
@json_option("Print the report as JSON.")
@click.option(
    "--check",
    is_flag=True,
    help="Report cluster health in the exit code: 0 (healthy), 20 (warning), 21 (at risk), 22 (writes "
    "unavailable) or 23 (unknown).",
)
def status_command(
    *,
    file: Path | None,
    config_file: Path | None,
    data_dir: str | None,
    directory: Path | None,
    is_json: bool,
    check: bool,
) -> None:
    """Show node processes and cluster health.

    Use CONFIG_FILE or --data-dir to select one node, or --dir to select a local cluster. By default, the command looks
    for ./default.zetcd and then for /etc/zetcd/config.toml. If neither exists, it shows all nodes running on this
    machine. The exit code is 1 if any selected node is not running.
    """
    if sum(each is not None for each in (file, config_file, data_dir, directory)) > 1:
        raise click.UsageError("CONFIG_FILE, --config, --data-dir and --dir are mutually exclusive")
    try:
        replies = _replies(file or config_file, data_dir, directory)
    except ConfigError as error:
        click.echo(str(error), err=True)
        sys.exit(ExitCode.CONFIG)
    verdicts = _verdicts(replies)
    if is_json:
        click.echo(to_json(replies))
    else:
        _show(replies, verdicts)
    for reply in replies:
        if reply.status is None:
            click.echo(f"{reply.name}: {reply.reason}", err=True)
    code = ExitCode.FAILED if any(reply.status is None for reply in replies) else ExitCode.OK
    checked = (
        max(EXIT_CODES[each.status] for each in verdicts or [unknown_verdict("")]) if check else 0
    )
    sys.exit(checked or code)


def _query(config: Config, file: Path | None = None) -> NodeReply:
    reply = query_status(config)
    if reply.status is not None:
        return reply
    try:
        load_config(file, checks_place=True)
    except ConfigError as error:
        return reply._replace(reason=". ".join(map(str, error.problems)))
    return reply._replace(reason=". ".join((reply.reason, *full_disks(config))))


def _replies(file: Path | None, data_dir: str | None, directory: Path | None) -> list[NodeReply]:
    if directory is not None:
        try:
            return [_query(each) for each in local_configs(directory)]
        except FileNotFoundError as error:
            raise click.UsageError(str(error)) from error
    if file is not None:
        return [_query(load_config(file), file)]
    if data_dir is not None:
        return [_query(config_from_table({"data-dir": data_dir}))]
    return query_default_nodes(_DEFAULT_CONFIG)


def query_default_nodes(usual_config: Path) -> list[NodeReply]:
    """Query the default nodes when no node is specified on the command line."""
    default = config_from_table({})
    if Path(default.data_dir).exists():
        return [_query(default)]
    try:
        usual_config.open("rb").close()
        return [_query(load_config(usual_config), usual_config)]
    except FileNotFoundError:
        reason = f"no node is running on this machine, and {usual_config} does not exist"
        unfound = NodeReply(default.name, None, f"{query_status(default).reason}; {reason}")
    except OSError as error:
        reason = (
            f"cannot read the file ({error.strerror}); run this command as root or as the user that runs the "
            "member"
        )
        unfound = NodeReply(str(usual_config), None, reason)
    except ConfigError as error:
        # The node may be running anyway, since the file could have been edited after startup.
        unfound = NodeReply(str(usual_config), None, str(error))
    return query_running() or [unfound]


def _verdicts(replies: Sequence[NodeReply]) -> list[Verdict]:
    """Return one health verdict per cluster."""
    clusters: dict[str, list[Verdict]] = {}
    for status in (each.status for each in replies):
        if status is not None and status.verdict is not None:
            clusters.setdefault(status.cluster_id, []).append(status.verdict)
    return [most_informed(each) for each in clusters.values()]


def _show(replies: Sequence[NodeReply], verdicts: Sequence[Verdict]) -> None:
    # Use a fixed width when output is piped, so that the actor details are not truncated.
    console = Console(width=None if sys.stdout.isatty() else 160)
    for reply in replies:
        if reply.status is not None:
            console.print(node_view(reply.status, console.width))
    # Print the health verdicts last, so that they do not scroll off the screen.
    for verdict in verdicts:
        click.echo(f"\n{verdict_text(verdict)}", nl=False)


def local_configs(directory: Path) -> tuple[Config, ...]:
    """Return the configuration of each node in a local cluster, sorted by node name.

    Raises:
        FileNotFoundError: ``directory`` contains no node configurations.
        ConfigError: a configuration file is invalid.
    """
    files = sorted(directory.glob("*/config.toml"), key=_node_order)
    if not files:
        raise FileNotFoundError(
            f"no nodes found in {directory}: expected {directory}/*/config.toml"
        )
    return tuple(load_config(file) for file in files)


def _node_order(file: Path) -> tuple[int, str]:
    """Return a sort key that orders nodes numerically, so that node10 comes after node9."""
    name = file.parent.name
    digits = name[len(name.rstrip("0123456789")) :]
    return int(digits or 0), name


def to_json(replies: Sequence[NodeReply]) -> str:
    """Return a JSON array with the `NodeStatus` of each node.

    A node that is down is represented by its name and an ``error`` field instead.
    """
    nodes: list[object] = [
        reply.status or {"name": reply.name, "state": "down", "error": reply.reason}
        for reply in replies
    ]
    return msgspec.json.format(msgspec.json.encode(nodes), indent=2).decode()


def node_view(status: NodeStatus, width: int) -> RenderableType:
    """Render a node's status for a terminal that is ``width`` columns wide."""
    if width >= _WIDE_COLUMNS:
        return node_table(status)
    return Group(node_table(status, is_narrow=True), _facts(status), "")


def node_table(status: NodeStatus, *, is_narrow: bool = False) -> Table:
    """Return a table of a node's processes. The narrow layout omits borders and actor details."""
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
    for heading in ("pid", "up", "CPU %", "CPU s", "mem MiB", "fds", "threads", "restarts"):
        table.add_column(heading, justify="right", no_wrap=is_narrow)
    if not is_narrow:
        table.add_column("facts", overflow="fold")
    for actor in status.actors:
        cells = _cells(actor)
        table.add_row(*map(escape, cells[:-1] if is_narrow else cells))
    return table


def _archive_line(status: NodeStatus) -> str:
    """Return the archive status line for the table title, or an empty string if the node has no archive."""
    found = status.archive
    if found is None:
        return ""
    start = time_text(found.window_start * 1000) if found.window_start else "unknown"
    lag = status.fact("wal", "archive_lag_seconds") or "?"
    state = found.proof_text + "".join(f"  {task} FAILS" for task in found.failing)
    return f"\narchive  lag {lag}s  restorable from {start}  gaps {found.gaps}  {state}"


def _facts(status: NodeStatus) -> Table:
    """Format the key=value pairs that each actor reports, wrapping lines only between pairs."""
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
        f"{(actor.memory_bytes or actor.rss_bytes) / _MIB:.1f}",
        str(actor.fds),
        str(actor.threads),
        str(actor.restarts),
        facts,
    )


def duration(seconds: float) -> str:
    """Format a duration using its two largest units, for example ``2m 5s``."""
    whole = int(seconds)
    for name, unit, small_name, small in (
        ("d", 86_400, "h", 3_600),
        ("h", 3_600, "m", 60),
        ("m", 60, "s", 1),
    ):
        if whole >= unit:
            return f"{whole // unit}{name} {whole % unit // small}{small_name}"
    return f"{seconds:.1f}s"
