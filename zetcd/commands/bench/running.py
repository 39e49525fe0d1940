"""Checks that a benchmark is safe to run, runs its steps in order, and prints the report."""

from __future__ import annotations

import os
import shutil
import statistics
import sys
from pathlib import Path
from typing import Final, NamedTuple

import click
import msgspec

from zetcd import __version__
from zetcd.commands.bench.measuring import MemberFailed, Meter
from zetcd.commands.bench.members import (
    Etcd,
    NotEtcd,
    Syncs,
    etcd_member,
    find_etcd,
    longest_etcd_sync,
    zetcd_member,
)
from zetcd.commands.bench.neighbours import members_on_disk
from zetcd.commands.bench.report import Report, conclude, text_of
from zetcd.commands.progress_bars import show_progress
from zetcd.common.compiled import kind_of_modules
from zetcd.config.sections import MIB
from zetcd.errors import ExitCode
from zetcd.runtime.files.sync_latency import sample_syncs
from zetcd.runtime.lmdb.trust import is_tmpfs
from zetcd.runtime.processes.stop_signals import stop_signals

#: The space that a member needs for its preallocated log files, and for each second of the fastest load.
_SPACE_MIB, _SPACE_MIB_PER_SECOND = 256, 32
_HOW_TO_COMPARE: Final = "To compare with etcd, name etcd's own executable with --etcd."


class Plan(NamedTuple):
    """What the user asked for."""

    directory: Path
    etcd: str | None
    delays_ms: list[int]
    seconds: float
    allows_members: bool


def run_bench(plan: Plan, *, is_json: bool) -> None:
    """Run the benchmark and print its report. If etcd fails, report zetcd's results and exit with an error."""
    notes: list[str] = []
    etcd = _choose_etcd(plan.etcd, notes)
    try:
        _check_disk(plan)
        with stop_signals() as signals:
            meter = Meter(signals, plan.seconds, 1 + bool(etcd) + len(plan.delays_ms))
            report = _measure(plan, etcd, meter, notes)
    except MemberFailed as error:
        raise click.ClickException(str(error)) from error
    except OSError as error:
        raise click.ClickException(f"cannot measure {plan.directory}: {error}") from error
    finally:
        show_progress("")
    conclude(report)
    click.echo(msgspec.json.format(msgspec.json.encode(report)) if is_json else text_of(report))
    if etcd and "etcd" not in report.versions:
        sys.exit(ExitCode.FAILED)


def _choose_etcd(name: str | None, notes: list[str]) -> Etcd | None:
    """Return the named etcd or the one on the path. Only a named one is required to work."""
    try:
        return find_etcd("etcd" if name is None else name)
    except NotEtcd as error:
        if name is not None:
            raise click.BadParameter(
                f"{error}. {_HOW_TO_COMPARE}", param_hint="'--etcd'"
            ) from error
        notes.append(f"Only zetcd was measured, because {error}. {_HOW_TO_COMPARE}")
        return None


def _check_disk(plan: Plan) -> None:
    if (shown := click.format_filename(plan.directory)) != str(plan.directory):
        raise click.ClickException(
            f"the path {shown} is not valid UTF-8, which a member requires; choose another directory on that disk"
        )
    free = shutil.disk_usage(plan.directory).free // MIB
    needed = round(_SPACE_MIB + _SPACE_MIB_PER_SECOND * plan.seconds)
    if free < needed:
        kind = "a tmpfs with" if is_tmpfs(plan.directory) else "a file system with"
        raise click.ClickException(
            f"{plan.directory} is on {kind} {free} MiB free, but loads of {plan.seconds:g} s need {needed} MiB; "
            "free some space, or choose another directory"
        )
    if not plan.allows_members and (members := members_on_disk(plan.directory)):
        raise click.ClickException(
            f"the disk of {plan.directory} is in use by {', '.join(members)}. The load would slow down such a "
            "member, and the member would distort the results. To run anyway, add --beside-members"
        )


def _measure(plan: Plan, etcd: Etcd | None, meter: Meter, notes: list[str]) -> Report:
    meter.announce("measuring fsync")
    samples = sample_syncs(plan.directory)
    report = Report(
        str(plan.directory),
        tmpfs=is_tmpfs(plan.directory),
        fsync_ms=round(1000 * statistics.median(samples), 3),
        load_per_core=round(os.getloadavg()[0] / (os.cpu_count() or 1), 2),
        seconds=plan.seconds,
        versions={"zetcd": f"{__version__} ({kind_of_modules()})"},
        notes=notes,
    )
    report.record_sync(max(samples))
    _measure_zetcd(plan, meter, report, delay_ms=0)
    if etcd:
        try:
            with etcd_member(plan.directory, etcd.program) as member:
                meter.wait_until_serving(member)
                report.rows += list(meter.rows(member))
                report.record_sync(longest_etcd_sync(member))
            report.versions["etcd"] = etcd.version
        except MemberFailed as error:
            show_progress("")
            click.echo(f"Error: {error}", err=True)
            notes.append("Only zetcd was measured, because etcd failed.")
    for delay_ms in plan.delays_ms:
        _measure_zetcd(plan, meter, report, delay_ms)
    meter.exit_if_stopped()
    return report


def _measure_zetcd(plan: Plan, meter: Meter, report: Report, delay_ms: int) -> None:
    syncs = Syncs()
    with zetcd_member(plan.directory, syncs) as member:
        meter.wait_until_serving(member)
        syncs.delay(delay_ms)
        report.rows += meter.rows(member, delay_ms)
    report.record_sync(syncs.longest_seconds)
