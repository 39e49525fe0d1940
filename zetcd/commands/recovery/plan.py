"""Implements ``zetcd recover`` without options: reads the members and the archive, and prints the plan."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

import click

from zetcd.backup.activity import WATCH_SECONDS, find_rivalry, growing, read_ends
from zetcd.backup.catalog import NamedFolder, archives_in, exact_name
from zetcd.backup.comparison import archive_ends
from zetcd.backup.stores.object_store import ObjectStore
from zetcd.backup.stores.opening import open_store
from zetcd.commands.progress_bars import ProgressBars, show_progress
from zetcd.commands.recovery.sources import (
    config_of,
    configs_of,
    default_source,
    format_table,
    member_row,
    obstacles_of,
    plan_command,
    read_source,
)
from zetcd.commands.recovery.stalls import unless_stalled
from zetcd.commands.recovery.steps import Situation, plan_lines
from zetcd.common.presence import is_dir
from zetcd.config.installation import setup_directory
from zetcd.errors import DataDirMismatch, ExitCode, NotArchived, WalCorruption, ZetcdError, cause_of
from zetcd.messages.request_text import printable
from zetcd.offline.candidates import Candidate, Candidates, merge_candidates
from zetcd.offline.check.member_lock import DirectoryLocked
from zetcd.offline.plan import Remedy, advise, end_of, propose, unexplained_folders
from zetcd.offline.survey import LogAbsent
from zetcd.setup.report import SetupError
lazy from zetcd.setup import recovery, secret

_COLUMNS: Final = ("COPY", "STATE", "LAST ENTRY", "TERM", "READ FROM", "REVISION")
_FOLDER_COLUMNS: Final = ("COPY", "STATE", "LAST ENTRY", "READ FROM", "REVISION", "TIME")
_OPEN: Final = (Remedy.WAIT, Remedy.FIND, Remedy.CHOOSE, Remedy.ALIVE, Remedy.UNBLOCK)


def show_plan(
    sources: Sequence[Path], wal_dir: str | None, url: str | None, keep: str | None
) -> ExitCode:
    """Print the copies and the plan, and return the exit code. Nothing is modified."""
    command = plan_command(sources, wal_dir, url)
    sources = sorted(sources, key=lambda each: each.suffix == ".json") or [_own_source()]
    if wal_dir is not None and sum(is_dir(each) for each in sources) != 1:
        raise click.UsageError("--wal-dir requires exactly one data directory")
    seen = Situation(command, sources[0], url=url or "")
    if seen.source.suffix != ".json":
        seen.config = config_of(seen.source, wal_dir)
        seen.setup = setup_directory(seen.config)
    _read_members(seen, sources, wal_dir)
    _echo(*_member_lines(seen))
    seen = _with_archive(seen, keep)
    if seen.found.has_quorum and propose(seen.found, seen.folders).rivals:
        # The archive may be ahead only because it was read later.
        _read_members(seen, sources, wal_dir)
    _echo(*_archive_lines(seen))
    plan = advise(seen.found, seen.folders, seen.obstacles, keep)
    _echo("", *plan_lines(plan, seen))
    return ExitCode.FAILED if plan.remedy in _OPEN else ExitCode.OK


def _echo(*lines: str) -> None:
    for each in lines:
        click.echo(printable(each))


def _own_source() -> Path:
    try:
        return default_source()
    except click.UsageError as error:
        raise click.UsageError(
            f"{error.message}. If all machines of zetcd init are lost, run: zetcd init --restore RECOVERY-FILE"
        ) from None


def _read_members(seen: Situation, sources: Sequence[Path], wal_dir: str | None) -> None:
    reports: list[Candidates] = []
    unreadable: list[str] = []
    with ProgressBars() as bars:
        for source in sources:
            try:
                reports.append(read_source(source, wal_dir, bars))
            except DirectoryLocked:
                # The error advises stopping the member, but its latest data may exist only in memory.
                seen.unread.append(f"{source}: it is locked by a member that does not respond")
                unreadable.append(str(source))
            except (DataDirMismatch, WalCorruption, OSError) as error:
                seen.unread.append(f"{source}: {cause_of(error)}")
                if not _proves_absence(error):
                    unreadable.append(str(source))
            else:
                if source.suffix != ".json":
                    seen.local = seen.local or reports[-1].members[0]
    _refuse_twins(reports)
    if reports and seen.local and seen.config and not is_dir(seen.source) and len(sources) == 1:
        # A power failure leaves no store, which has the names.
        reports.insert(
            0, Candidates(reports[0].cluster_id, (Candidate(seen.local.id, seen.config.name),))
        )
    if reports:
        seen.found = merge_candidates(reports)
    obstacles = obstacles_of(seen.found, configs_of(sources, wal_dir))
    seen.obstacles = obstacles._replace(unreadable=tuple(unreadable))


def _proves_absence(error: Exception) -> bool:
    """Return whether a directory was read, and has nothing usable."""
    return isinstance(error, LogAbsent | WalCorruption) and not isinstance(error.__cause__, OSError)


def _refuse_twins(reports: Sequence[Candidates]) -> None:
    """Refuse two copies of one member, because a plan has one row for each member."""
    directories: dict[str, str] = {}
    for each in (member for report in reports for member in report.members if member.data_dir):
        if (first := directories.setdefault(each.id, each.data_dir)) != each.data_dir:
            raise click.UsageError(
                f"{first} and {each.data_dir} are copies of one member; name one at a time"
            )


def _with_archive(seen: Situation, keep: str | None) -> Situation:
    # A reader that was abandoned may wake up later, so it gets a copy.
    copy = replace(seen, unread=[*seen.unread])
    try:
        unless_stalled(lambda: _read_archive(copy, keep), "Reading the archive")
    except (ZetcdError, SetupError, OSError, ImportError) as error:
        seen.unread.append(f"the archive: {cause_of(error)}")
        seen.is_archive_unknown = bool(seen.url or seen.setup)
        return seen
    return copy


def _read_archive(seen: Situation, keep: str | None) -> None:
    store, unread_count = _open_archive(seen), len(seen.unread)
    folders = archives_in(store)
    # The archive of `init` holds one cluster and its restores, but any other may be shared.
    if seen.setup is None and seen.found.cluster_id:
        folders = [e for e in folders if f"{e.archive.cluster_id:x}" == seen.found.cluster_id]
    seen.folders = list(archive_ends(folders, seen.found, seen.local, seen.unread.append))
    if not seen.folders:
        seen.unread.append(f"the archive: {seen.url} has nothing to restore for this cluster")
    # An empty archive may be a directory that is not mounted.
    seen.is_archive_unknown = len(seen.unread) > unread_count
    seen.rivalry = find_rivalry(store, time.time())
    if seen.setup is None and not seen.found.cluster_id:
        folders = [each for each in folders if exact_name(each.archive) == keep]
    remedy = advise(seen.found, seen.folders, seen.obstacles).remedy
    if keep or remedy not in (Remedy.NONE, Remedy.WAIT, Remedy.UNBLOCK):
        _watch(seen, store, folders)


def _watch(seen: Situation, store: ObjectStore, folders: Sequence[NamedFolder]) -> None:
    """Read the folders that are ahead and recent again, and mark those that grow."""
    names, now = {e.label for e in unexplained_folders(seen.found, seen.folders)}, time.time()
    ends = read_ends(store, (e.archive for e in folders if exact_name(e.archive) in names), now)
    if recent := [each for each in ends if each.growth.is_recent(now)]:
        show_progress("")
        click.echo(
            f"The archive has recent writes. Watching it for up to {WATCH_SECONDS:g} s.", err=True
        )
        grown = {each.name for each in growing(store, recent)}
        seen.folders = [each._replace(is_growing=each.label in grown) for each in seen.folders]


def _open_archive(seen: Situation) -> ObjectStore:
    if seen.url:
        return open_store(seen.url, "--archive")
    if seen.setup is None:
        raise NotArchived("none is recorded for this member; if there is one, add --archive URL")
    access = secret.read_secret(seen.setup / "join.secret").archive
    seen.url = access.url
    return recovery.open_archive(access)


def _member_lines(seen: Situation) -> Iterator[str]:
    if seen.found.history:
        yield f"Cluster {seen.found.cluster_id}, history {seen.found.history}"
    if rows := [(*member_row(e), str(end_of(e).revision or "")) for e in seen.found.members]:
        yield from format_table([_COLUMNS, *rows])


def _archive_lines(seen: Situation) -> Iterator[str]:
    rows = [
        (e.label, e.kinship.value, str(e.last_entry), "archive", str(e.revision or ""), e.time)
        for e in seen.folders
    ]
    if rows:
        yield ""
        yield from format_table([_FOLDER_COLUMNS, *rows])
    for each in dict.fromkeys(seen.unread):
        yield f"Could not read {each.removesuffix('.')}."
