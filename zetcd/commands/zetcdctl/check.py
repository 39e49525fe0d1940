"""The ``check perf`` command, which runs a one-minute load test like the one in etcdctl."""

from __future__ import annotations

import asyncio
import math
import sys
import time
from typing import Final

import click

from zetcd.commands.zetcdctl.cli import Cli, command, emit
from zetcd.commands.zetcdctl.exits import CtlError, Exit, bad_arguments
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.commands.zetcdctl.put_load import Load, Tally, run_load
from zetcd.common.shell_text import shell_word

_LOADS: Final = {
    "s": Load(150, 50),
    "m": Load(1_000, 200),
    "l": Load(8_000, 500),
    "xl": Load(15_000, 1_000),
}
_ALIASES: Final = {"small": "s", "medium": "m", "large": "l", "xlarge": "xl", "xLarge": "xl"}
_SECONDS: Final = 60
#: The fraction of the target throughput required to pass the check.
_RATE_SHARE: Final = 0.9
#: The check fails if the slowest request takes longer than this.
_SLOWEST_SECONDS: Final = 0.5
#: The check fails if the standard deviation of request latency exceeds this value.
_DEVIATION_SECONDS: Final = 0.1


@click.group("check", cls=CtlGroup, short_help="Commands for checking properties of the cluster")
def check() -> None:
    """Check whether the cluster can handle a given workload."""


@command("perf", short_help="Checks the performance of the cluster")
@click.option("--load", default="s", help="workload size: s(mall), m(edium), l(arge) or xl(arge)")
@click.option("--prefix", default="/etcdctl-check-perf/", help="prefix for the test keys")
@click.option(
    "--auto-compact", is_flag=True, help="compact the store to the latest revision after the test"
)
@click.option("--auto-defrag", is_flag=True, help="not implemented")
@click.pass_obj
def perf(cli: Cli, *, load: str, prefix: str, auto_compact: bool, auto_defrag: bool) -> None:
    """Check the cluster's write performance.

    This command writes keys at a fixed rate for one minute and reports whether the cluster passed. The test keys are
    deleted afterward.
    """
    cli.check()
    if auto_defrag:
        raise CtlError("--auto-defrag: not implemented yet")
    chosen = _LOADS.get(_ALIASES.get(load, load))
    if chosen is None:
        raise bad_arguments(f"unknown load option {load}")
    base = prefix.encode("utf-8", "surrogateescape")
    if cli.client.get_prefix(base, limit=1).kvs:
        message = f"prefix {prefix!r} has keys. Delete them first: zetcdctl del --prefix -- {shell_word(prefix)}"
        raise CtlError(message, Exit.INVALID_INPUT)
    started = time.monotonic()
    tally = asyncio.run(_put_all(cli, chosen, base))
    elapsed = time.monotonic() - started
    deleted = cli.client.delete_prefix(base, timeout=max(cli.flags.command_timeout, 60.0))
    if auto_compact:
        cli.client.compact(deleted.header.revision, physical=True, timeout=60.0)
        emit(b"Compacting with revision %d\n" % deleted.header.revision)
    lines, is_ok = verdict(tally, chosen, elapsed)
    emit("".join(f"{line}\n" for line in lines).encode())
    if not is_ok:
        raise click.exceptions.Exit(Exit.ERROR)


def verdict(tally: Tally, load: Load, elapsed: float) -> tuple[list[str], bool]:
    """Return the report lines for a run, and whether the run passed."""
    seconds = tally.seconds
    count = len(seconds)
    rate = count / elapsed
    mean = sum(seconds) / count if count else 0.0
    deviation = math.sqrt(sum((each - mean) ** 2 for each in seconds) / count) if count else 0.0
    slowest = max(seconds, default=0.0)
    criteria = [
        (
            not tally.errors,
            "No errors",
            f"{sum(tally.errors.values())} errors: {dict(tally.errors)}",
        ),
        (
            rate >= load.rate * _RATE_SHARE,
            f"Throughput is {int(rate + 0.5)} writes/s",
            f"Throughput too low: {int(rate + 0.5)} writes/s",
        ),
        (
            0 < slowest <= _SLOWEST_SECONDS,
            f"Slowest request took {slowest:f}s",
            f"Slowest request took too long: {slowest:f}s",
        ),
        (
            deviation <= _DEVIATION_SECONDS,
            f"Stddev is {deviation:f}s",
            f"Stddev too high: {deviation:f}s",
        ),
    ]
    lines = [
        f"{'PASS' if is_ok else 'FAIL'}: {good if is_ok else bad}" for is_ok, good, bad in criteria
    ]
    if not tally.errors:
        del lines[0]
    is_ok = all(each[0] for each in criteria)
    return [*lines, "PASS" if is_ok else "FAIL"], is_ok


async def _put_all(cli: Cli, load: Load, prefix: bytes) -> Tally:
    """Run the load for one minute, and show its progress."""
    progress = asyncio.create_task(_show_progress(time.monotonic() + _SECONDS))
    try:
        return await run_load(cli.options(), load, prefix, _SECONDS)
    finally:
        progress.cancel()


async def _show_progress(until: float) -> None:
    """Show a countdown if stderr is a terminal."""
    if not sys.stderr.isatty():
        return
    while True:
        left = max(until - time.monotonic(), 0.0)
        sys.stderr.write(f"\r{100 * (1 - left / _SECONDS):5.1f} % {left:3.0f} s left ")
        sys.stderr.flush()
        await asyncio.sleep(0.5)


check.add_command(perf)


def unimplemented_command(name: str) -> click.Command:
    """Return a stub command that accepts any arguments and fails with a "not implemented" error."""

    @click.command(
        name,
        short_help="Not implemented yet",
        context_settings={"ignore_unknown_options": True, "allow_extra_args": True},
    )
    def refuse() -> None:
        """Not implemented yet."""
        raise CtlError("not implemented yet")

    return refuse


check.add_command(unimplemented_command("datascale"))
