"""Displays the status of a local cluster, as a live table in a terminal or as plain text otherwise."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import Final, Protocol, Self, TextIO

import click
lazy from rich.live import Live
lazy from rich.markup import escape
lazy from rich.table import Table

from zetcd.supervision.node_status import NodeStatus
from zetcd.supervision.status_query import NodeReply

_MIB = 1024 * 1024
#: The maximum number of lines above the table to redraw when the terminal is resized.
_LINES_KEPT_MAX: Final = 200
_COLUMNS: Final = (
    "node",
    "state",
    "role",
    "term",
    "commit",
    "applied",
    "clients",
    "writes/s",
    "CPU %",
    "mem MiB",
    "pid",
)
_LEFT_OUT_FIRST: Final = ("mem MiB", "CPU %", "applied", "term", "clients", "commit", "writes/s")


class LocalView(Protocol):
    """Displays a cluster's status. A view is a context manager that restores the terminal on exit."""

    #: Whether the view requires exclusive use of the terminal. If so, the nodes must not write to it.
    owns_terminal: bool

    def __enter__(self) -> Self: ...

    def __exit__(self, *_: object) -> None: ...

    def print_line(self, line: str) -> None:
        """Print a line that later updates will not overwrite."""
        ...

    def show(self, replies: Sequence[NodeReply], now: float) -> None:
        """Display the status of the nodes. ``now`` is the monotonic time in seconds."""
        ...


def view_for(stream: TextIO) -> LocalView:
    """Return the appropriate view for ``stream``."""
    return LiveView() if stream.isatty() else PlainView()


class WriteRates:
    """Measures each node's write rate between consecutive polls."""

    def __init__(self) -> None:
        self._last_samples: dict[str, tuple[float, int]] = {}

    def rate(self, status: NodeStatus, now: float) -> float:
        """Return the number of writes per second that the node has applied since the last poll."""
        count = status.fact_sum("apply", "requests")
        before = self._last_samples.get(status.name)
        self._last_samples[status.name] = (now, count)
        if before is None or now <= before[0] or count < before[1]:
            return 0.0
        return (count - before[1]) / (now - before[0])


class PlainView:
    """A view for logs and pipes that prints a line whenever a node's state, role or term changes."""

    owns_terminal = False

    def __init__(self) -> None:
        self._shown: dict[str, str] = {}
        self._has_been_ready: set[str] = set()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        """Do nothing."""

    def print_line(self, line: str) -> None:
        """Write one line to standard output."""
        click.echo(line)

    def show(self, replies: Sequence[NodeReply], now: float) -> None:
        """Print a line for each node whose status has changed."""
        for reply in replies:
            line = _summary(reply)
            if reply.status is not None and reply.status.state == "ready":
                self._has_been_ready.add(reply.name)
            # A node that does not respond during startup is assumed to be busy rather than down. Exits are reported
            # separately.
            is_starting = reply.status is None and reply.name not in self._has_been_ready
            if not is_starting and self._shown.get(reply.name) != line:
                self._shown[reply.name] = line
                self.print_line(line)


def _absence(reply: NodeReply) -> str:
    return "no reply" if reply.is_silent else "down"


def _summary(reply: NodeReply) -> str:
    status = reply.status
    if status is None:
        return f"{reply.name}: {_absence(reply)}"
    return f"{reply.name}: {status.state}, {status.role or 'no role'}, term {status.term}"


class LiveView:
    """A table that is redrawn in place. Ordinary output scrolls above it."""

    owns_terminal = True

    def __init__(self) -> None:
        """Initialize the view. The rich library is not imported until the nodes have been forked."""
        self._rates = WriteRates()
        self._live: Live | None = None
        #: The size of the terminal when the table was last drawn.
        self._size = (0, 0)
        #: The most recent lines that were printed above the table.
        self._printed: deque[str] = deque(maxlen=_LINES_KEPT_MAX)

    def __enter__(self) -> Self:
        # Disable rich's refresh thread, because this process must stay single-threaded.
        self._live = Live(auto_refresh=False)
        self._live.start()
        self._size = self._live.console.size
        return self

    def __exit__(self, *_: object) -> None:
        """Stop updating the table, but leave it on the screen."""
        if self._live is not None:
            self._live.stop()
            self._live = None

    def print_line(self, line: str) -> None:
        """Print a line above the table."""
        self._printed.append(line)
        if self._live is None:
            click.echo(line)
        else:
            self._live.console.print(line, markup=False, highlight=False, soft_wrap=True)

    def show(self, replies: Sequence[NodeReply], now: float) -> None:
        """Redraw the table."""
        if self._live is None:
            return
        if self._live.console.size != self._size:
            self._redraw()
        width = self._live.console.width
        self._live.update(cluster_table(replies, self._rates, now, width), refresh=True)

    def _redraw(self) -> None:
        """Redraw the entire screen, because resizing the terminal rewraps the existing lines."""
        assert self._live is not None
        self._live.transient = True
        self._live.stop()
        self._live.console.clear()
        for line in self._printed:
            click.echo(line)
        self.__enter__()


def cluster_table(
    replies: Sequence[NodeReply], rates: WriteRates, now: float, width: int = 80
) -> Table:
    """Return a table with one row per node, omitting some columns if the terminal is narrow."""
    rows = [
        _row(reply.status, rates.rate(reply.status, now))
        if reply.status is not None
        else (reply.name, _absence(reply), *("-",) * (len(_COLUMNS) - 2))
        for reply in replies
    ]
    shown = _fitting_columns(rows, width)
    # Omit borders and reduce padding so that the table fits in 80 columns without truncating pids.
    table = Table(box=None, padding=(0, 1, 0, 0), pad_edge=False)
    for place in shown:
        table.add_column(_COLUMNS[place], justify="left" if place < 3 else "right", no_wrap=True)
    for row in rows:
        table.add_row(*(escape(row[place]) for place in shown))
    return table


def _fitting_columns(rows: Sequence[Sequence[str]], width: int) -> list[int]:
    """Return the indexes of the columns that fit within ``width``."""
    widths = [max(map(len, column)) + 1 for column in zip(_COLUMNS, *rows, strict=True)]
    shown = list(range(len(_COLUMNS)))
    for heading in _LEFT_OUT_FIRST:
        if sum(widths[place] for place in shown) <= width + 1:
            break
        shown.remove(_COLUMNS.index(heading))
    return shown


def _row(status: NodeStatus, writes_per_second: float) -> tuple[str, ...]:
    return (
        status.name,
        status.state,
        status.role,
        str(status.term),
        status.fact("raft", "committed"),
        status.fact("apply", "applied"),
        str(status.fact_sum("gateway", "sessions")),
        f"{writes_per_second:.0f}",
        f"{sum(actor.cpu_percent for actor in status.actors):.0f}",
        f"{sum(actor.memory_bytes for actor in status.actors) / _MIB:.0f}",
        str(status.pid),
    )
