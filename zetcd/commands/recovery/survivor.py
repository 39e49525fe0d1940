"""The ``zetcd survivor`` command.

Shows how much data each member can recover, and recommends which member to use when forcing a new cluster.
"""

from __future__ import annotations

import os
import shlex
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

import click
import msgspec

from zetcd.commands.full_disk import full_disks
from zetcd.commands.json_option import json_option
from zetcd.commands.progress_bars import ProgressBars
from zetcd.common.presence import exists, is_dir
from zetcd.config import Config, config_from_table, load_config
from zetcd.config.installation import setup_directory
from zetcd.config.loading import read_text
from zetcd.errors import ExitCode, InvalidArgument, ZetcdError, cause_of
from zetcd.messages.request_text import printable
lazy from zetcd.common.keys.encryption import KEY_FILE_VARIABLE
lazy from zetcd.health.survivor import has_diverged
lazy from zetcd.offline.candidates import (
    Candidate,
    Candidates,
    candidates_at,
    merge_candidates,
    unheard_members,
)
lazy from zetcd.offline.plan import (
    ArchiveEnd,
    Obstacles,
    Remedy,
    advise,
    expired_members,
    missed_revision,
)
lazy from zetcd.runtime.tls.certificate_files import certificate_files
lazy from zetcd.supervision.status_query import query_running

SERVICE_CONFIG: Final = Path("/etc/zetcd/config.toml")
IF_REPLACED: Final = "If this cluster has been restored elsewhere, do not start its members."
_DEFAULT_SOURCES: Final = (Path("default.zetcd"), SERVICE_CONFIG)
_COLUMNS: Final = ("MEMBER", "STATE", "LAST ENTRY", "TERM", "RECOVERED FROM")


@click.command("survivor")
@click.argument("sources", nargs=-1, type=click.Path(path_type=Path, exists=True))
@click.option(
    "--wal-dir",
    type=click.Path(exists=True, file_okay=False),
    help="Path to the write-ahead log directory, if it is outside the data directory.",
)
@json_option("Print the report as JSON.")
def survivor_command(sources: tuple[Path, ...], wal_dir: str | None, *, is_json: bool) -> None:
    """Find the best member to use for recovery after quorum is lost.

    Run this command before you stop any members. It does not modify anything. SOURCES can include configuration files,
    data directories, and NAME.json files containing this command's JSON output from other machines. SOURCES defaults to
    ./default.zetcd, /etc/zetcd/config.toml or the only running member. A running member also reports on any other
    members that it can reach. The exit code is 1 if no survivor is selected.
    """
    try:
        sources = sources or (default_source(),)
        if wal_dir is not None and sum(is_dir(each) for each in sources) != 1:
            raise click.UsageError(
                "--wal-dir requires SOURCES to include exactly one data directory"
            )
        with ProgressBars() as bars:
            found = merge_candidates([read_source(each, wal_dir, bars) for each in sources])
    except (ZetcdError, OSError) as error:
        click.echo(f"Error: {cause_of(error)}", err=True)
        sys.exit((isinstance(error, ZetcdError) and error.exit_code) or ExitCode.FAILED)
    if is_json:
        click.echo(msgspec.json.format(msgspec.json.encode(found), indent=2))
    else:
        lines = (
            *format_table([_COLUMNS, *map(member_row, found.members)]),
            "",
            *_conclusion(found, sources[0], configs_of(sources, wal_dir)),
        )
        click.echo("\n".join(map(printable, lines)))
    sys.exit(ExitCode.OK if found.survivor else ExitCode.FAILED)


def default_source() -> Path:
    """Return the data directory or configuration file to use if none is given."""
    for each in _DEFAULT_SOURCES:
        if exists(each):
            return each
    running = [each.status for each in query_running()]
    if len(running) == 1 and running[0] is not None:
        return Path(running[0].data_dir)
    raise click.UsageError(
        f"{SERVICE_CONFIG} does not exist; specify a member's configuration file or data directory"
    )


def read_source(source: Path, wal_dir: str | None, bars: ProgressBars) -> Candidates:
    """Return the report in a JSON file, or make one for a configuration file or a data directory."""
    if is_dir(source) or source.suffix != ".json":
        return candidates_at(config_of(source, wal_dir), bars.record)
    try:
        return msgspec.json.decode(read_text(source), type=Candidates)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise InvalidArgument(
            f"{source} does not contain valid output from zetcd survivor -w json: {error}"
        ) from None


def config_of(source: Path, wal_dir: str | None) -> Config:
    """Load a configuration file and use its encryption key, or make a configuration for a data directory."""
    if is_dir(source):
        return config_from_table(
            {"data-dir": str(source), "wal-dir": wal_dir or str(source / "wal")}
        )
    config = load_config(source, checks_place=True)
    if config.encryption_key_file:
        os.environ[KEY_FILE_VARIABLE] = config.encryption_key_file
    return config


def configs_of(sources: Sequence[Path], wal_dir: str | None) -> list[Config]:
    """Return the configuration of each source that is not a report."""
    return [config_of(e, wal_dir) for e in sources if is_dir(e) or e.suffix != ".json"]


def obstacles_of(found: Candidates, configs: Sequence[Config]) -> Obstacles:
    """Look for full disks and expired certificates on this machine, and for members that run unheard."""
    return Obstacles(
        full_disks=tuple(text for each in configs for text in full_disks(each)),
        unheard=() if found.has_quorum else tuple(unheard_members(found)),
        expired=tuple(each.name for each in configs if _has_expired_certificate(each)),
    )


def _has_expired_certificate(config: Config) -> bool:
    files = (
        *certificate_files(config.client_transport_security, "client"),
        *certificate_files(config.peer_transport_security, "peer"),
    )
    return any(each.expires <= time.time() for each in files)


def format_table(rows: list[tuple[str, ...]]) -> Iterator[str]:
    """Yield the rows with their columns aligned."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        yield "  ".join(map(str.ljust, row, widths, strict=False)).rstrip()


def member_row(member: Candidate) -> tuple[str, ...]:
    """Return a member's name, state, last entry, term and sources."""
    end = member.recoverable
    state = "running" if member.is_running else "stopped" if end else "not reached"
    if end is None:
        return member.label, state, "unknown", "", ""
    sources = " + ".join(end.sources) if end.index else "nothing"
    lost = f" (lost entries: {end.lost_entries})" if end.lost_entries else ""
    return member.label, state, str(end.index), str(end.term), sources + lost


def _conclusion(found: Candidates, source: Path, configs: Sequence[Config]) -> Iterator[str]:
    """Yield the planner's advice in a short form, which ends with its command."""
    obstacles = obstacles_of(found, configs)
    remedy = advise(found, (), obstacles, found.survivor or None).remedy
    yield from cause_lines(found, obstacles, next(map(setup_directory, configs), None))
    if found.has_quorum:
        yield (
            "The cluster still has a quorum, so there is no need to select a survivor. For details, run: "
            f"{'zetcdctl status' if remedy is Remedy.NONE else 'zetcd recover'}"
        )
        return
    yield from _missing_reports(found)
    if found.survivor:
        yield from _divergence(*found.members)
    if remedy.loses_data:
        yield (
            "No archive was read. It may have later writes, or show that the cluster still serves. To compare it "
            "too, run zetcd recover."
        )
    if remedy is Remedy.START:
        yield f"{IF_REPLACED} To check that in the archive, run zetcd recover."
        yield (
            f"The data is intact, so nothing needs to be forced. Beginning with {found.members[0].label}, start "
            "each member unless it runs."
        )
    elif remedy is Remedy.REJOIN:
        yield from _advice_for_all(found, source)
    elif remedy is Remedy.FORCE:
        yield from _advice(found.members[0])
    elif remedy is Remedy.FIND and obstacles.unheard:
        yield unheard_text(list(obstacles.unheard))
    elif remedy is Remedy.WAIT:
        yield "A member has not reported its state, and may still be reading its files. Try again."
    elif remedy is Remedy.UNBLOCK:
        yield "To lose nothing, remove the cause above, and try again."
    else:
        yield "No survivor can be selected from these members. To see the other choices, run: zetcd recover"


def _missing_reports(found: Candidates) -> Iterator[str]:
    unknown = [each for each in found.members if each.recoverable is None]
    if unknown or (len(found.members) == 1 and not found.members[0].voters):
        names = ", ".join(each.label for each in unknown) or "If there are other members, they"
        yield (
            f"{names} may have newer data. To lose nothing, start them. For each one that cannot start but whose "
            "disk still exists, run the following on that member's host:"
        )
        yield "    zetcd survivor -w json > NAME.json"
        yield "Then rerun your original command, adding the JSON files as arguments."
        yield ""


def cause_lines(found: Candidates, obstacles: Obstacles, setup: Path | None) -> Iterator[str]:
    """Name the causes that can be removed without any loss. ``setup`` is the directory that ``init`` wrote."""
    yield from obstacles.full_disks
    expired = {*obstacles.expired, *(each.label for each in expired_members(found))}
    if names := " and ".join(sorted(expired)):
        yield f"A certificate on {names} has expired, so the connections that use it fail."
        if setup is None:
            yield "Renew the certificates on every machine. For the procedure, see: zetcd manual troubleshooting"
        else:
            place = [] if setup == SERVICE_CONFIG.parent else ["--dir", str(setup)]
            yield "On every machine, renew the certificates:"
            yield f"    {shlex.join(['zetcd', 'renew', *place])}"


def elsewhere_lines(kept: Candidate, *flags: str) -> Iterator[str]:
    """Send the administrator to the machine of ``kept``, whose paths are not known here."""
    yield f"On {kept.label}, while its member still runs, get the commands with that member's paths:"
    yield f"    {shlex.join(['zetcd', 'recover', *flags, '--keep', kept.label])}"


def _divergence(best: Candidate, *others: Candidate) -> Iterator[str]:
    end = best.recoverable
    assert end is not None
    if names := [e.label for e in others if e.recoverable and has_diverged(e.recoverable, end)]:
        yield f"The logs have diverged: {' and '.join(names)} may have acknowledged writes that {best.label} lacks."
        yield 'To export those writes first, see "An old disk" in: zetcd manual troubleshooting'
        yield ""


def _advice_for_all(found: Candidates, source: Path) -> Iterator[str]:
    best = found.members[0]
    command = recover_line(found, best, source)
    is_service = source == SERVICE_CONFIG
    has_archiver = is_service and exists(source.with_name("archive.env"))
    units = "zetcd zetcd-archive" if has_archiver else "zetcd"
    yield f"The best survivor is {best.label}. Any write that it lacks will be lost."
    yield "If the members cannot elect a leader, stop all of them" + (":" if is_service else ".")
    if is_service:
        yield f"    systemctl stop {units}"
        yield "Then run the same command on every machine:"
        yield f"    {command}"
        yield f"Then start the members, beginning with {best.label}:"
        yield f"    systemctl start {units}"
        return
    yield f"Then run this for every member, with that member's paths, and start {best.label} first:"
    yield f"    {command}"


def _advice(best: Candidate) -> Iterator[str]:
    if not best.data_dir:
        yield f"The best survivor is {best.label}. Continue only if quorum is permanently lost."
        yield from elsewhere_lines(best)
        return
    yield f"The best survivor is {best.label}. If quorum is permanently lost, stop all members."
    yield "Then run this on the survivor's host only. Each member that runs it becomes a separate cluster:"
    yield f"    {force_line(best)}"


def unheard_text(members: list[Candidate]) -> str:
    """Explain why no cluster should be forced beside members that run but were not compared."""
    return (
        f"These members are running, but were not compared: {', '.join(each.label for each in members)}. They may "
        "be serving without this member, so a recovery here could start a second cluster. Run zetcd recover on one "
        "of their machines. If they have no data, stop them and try again."
    )


def _limits(kept: Candidate, others: Sequence[Candidate | ArchiveEnd]) -> list[str]:
    assert kept.recoverable is not None
    above = missed_revision(kept, others)
    flags = ["--above-revision", str(above)] if above else []
    return [*flags, "--min-index", str(kept.recoverable.index)]


def force_line(kept: Candidate, folders: Sequence[ArchiveEnd] = ()) -> str:
    """Return the command that makes ``kept`` the only member."""
    command = ["zetcdutl", "force-new-cluster", "--data-dir", kept.data_dir]
    return shlex.join([*command, *_wal_flags(kept), *_limits(kept, folders)])


def recover_line(
    found: Candidates,
    kept: Candidate,
    source: Path,
    *flags: str,
    folders: Sequence[ArchiveEnd] = (),
) -> str:
    """Return the command with which every member continues from the data of ``kept``."""
    command = ["zetcd", "recover", "--history", found.history or "0", "--survivor", kept.id, *flags]
    for each in sorted(found.members, key=lambda each: each.id):
        if each.configured_urls:
            command += ["--moved", f"{each.id}={','.join(each.configured_urls)}"]
    command += _limits(kept, [*found.members, *folders])
    for each in found.members:
        if each.data_dir == str(source.absolute()):
            command += _wal_flags(each)
    if source != SERVICE_CONFIG and source.suffix != ".json":
        command.append(str(source))
    return shlex.join(command)


def _wal_flags(member: Candidate) -> list[str]:
    return [] if member.wal_dir in ("", f"{member.data_dir}/wal") else ["--wal-dir", member.wal_dir]
