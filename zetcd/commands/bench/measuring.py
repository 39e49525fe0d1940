"""Runs the benchmark's loads on a member, and watches for signals and for the member's exit meanwhile."""

from __future__ import annotations

import asyncio
import contextlib
import math
import selectors
import sys
import time
from collections.abc import Coroutine, Iterator
from typing import Final

import click

from zetcd.client import AsyncClient, ClientOptions
from zetcd.commands.bench.members import Member
from zetcd.commands.bench.report import KEY_BYTES, MANY_CLIENTS, VALUE_BYTES, Row, row_of
from zetcd.commands.progress_bars import show_progress
from zetcd.commands.temporary_nodes import with_log
from zetcd.commands.zetcdctl.put_load import Load, run_load
from zetcd.errors import ZetcdError
from zetcd.runtime.processes.stop_signals import received_signals

CLIENTS: Final = (1, MANY_CLIENTS)
#: How long a member may take to accept its first put. A start needs dozens of syncs.
_START_SECONDS: Final = 120.0
#: The timeout of a put. It is long, so that a slow disk shows as latency rather than as failures.
_PUT_SECONDS: Final = 30.0
#: The length of the warm-up before each load, as a share of the load's own.
_WARM_UP_SHARE: Final = 0.125
_POLL_SECONDS: Final = 0.1


class MemberFailed(Exception):
    """Raised when a temporary member exits or does not start."""

    def __init__(self, member: Member, what: str) -> None:
        text = f"the temporary {member.system} member {what}"
        super().__init__(with_log(text, member.system, member.log_file).rstrip())


class _TimedSelector(selectors.EpollSelector):
    """Adds up the time that an event loop waits for input. CPU time would miss the time that it waits for a core."""

    idle_seconds = 0.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        began = time.monotonic()
        events = super().select(timeout)
        if timeout != 0:
            self.idle_seconds += time.monotonic() - began
        return events


class Meter:
    """Measures members, one step at a time."""

    def __init__(self, signals: int, seconds: float, members: int) -> None:
        """Prepare for ``members`` members and loads of ``seconds``. A signal in ``signals`` raises `SystemExit`."""
        self._signals = signals
        self._seconds = seconds
        self._steps = 1 + members * (1 + len(CLIENTS))
        self._step = 0

    def announce(self, what: str) -> None:
        """Show the next step on stderr, where a terminal shows only the latest one."""
        self.exit_if_stopped()
        self._step += 1
        line = f"[{self._step}/{self._steps}] {what}"
        if sys.stderr.isatty():
            show_progress(line)
        else:
            click.echo(line, err=True)

    def exit_if_stopped(self) -> None:
        if received := received_signals(self._signals):
            sys.exit(128 + received[0])

    def wait_until_serving(self, member: Member) -> None:
        self.announce(f"starting {member.system}")
        try:
            self._run(member, _first_put(member))
        except TimeoutError:
            raise MemberFailed(member, f"accepted no put within {_START_SECONDS:g} s") from None

    def rows(self, member: Member, delay_ms: int = 0) -> Iterator[Row]:
        """Run each load on a member whose syncs are delayed by ``delay_ms``."""
        options = ClientOptions(endpoints=(member.endpoint,), timeout=_PUT_SECONDS)
        delay = f", syncs {delay_ms} ms slower" if delay_ms else ""
        for clients in CLIENTS:
            who = f"{clients} client{'s' * (clients > 1)}"
            self.announce(f"{member.system}, {who}{delay}: {self._seconds:g} s")
            load = Load(math.inf, clients, KEY_BYTES, VALUE_BYTES)
            self._run(member, run_load(options, load, b"w/", self._seconds * _WARM_UP_SHARE))
            began = time.monotonic()
            work = run_load(options, load, b"%d/" % clients, self._seconds)
            tally, idle = self._run(member, work)
            elapsed = time.monotonic() - began
            yield row_of(
                member.system, delay_ms, clients, tally, seconds=elapsed, idle_seconds=idle
            )

    def _run[T](self, member: Member, work: Coroutine[None, None, T]) -> tuple[T, float]:
        """Return the result of ``work``, and the seconds for which it had nothing to do but wait."""

        async def watch() -> T:
            task = asyncio.create_task(work)
            while not task.done():
                await asyncio.wait([task], timeout=_POLL_SECONDS)
                self.exit_if_stopped()
                if (code := member.exit_code()) is not None:
                    raise MemberFailed(member, f"exited with code {code}")
            return task.result()

        selector = _TimedSelector()
        with asyncio.Runner(loop_factory=lambda: asyncio.SelectorEventLoop(selector)) as runner:
            return runner.run(watch()), selector.idle_seconds


async def _first_put(member: Member) -> None:
    async with asyncio.timeout(_START_SECONDS), AsyncClient(member.endpoint) as client:
        while True:
            with contextlib.suppress(ZetcdError):
                await client.put(b"ready", b"", timeout=_PUT_SECONDS)
                return
            await asyncio.sleep(_POLL_SECONDS)
