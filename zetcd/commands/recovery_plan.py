"""Implements ``zetcd recover`` without options: reads the members and the archive, and prints the plan."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

import click

from zetcd.backup.catalog import archives_in
from zetcd.backup.comparison import archive_ends
from zetcd.backup.stores.object_store import ObjectStore
from zetcd.backup.stores.opening import open_store
from zetcd.commands.progress_bars import ProgressBars
from zetcd.commands.recovery_steps import Situation, plan_lines
from zetcd.commands.survivor import config_of, default_source, format_table, member_row, read_source
from zetcd.config.installation import setup_directory
from zetcd.errors import DataDirMismatch, ExitCode, NotArchived, WalCorruption, ZetcdError, cause_of
from zetcd.messages.request_text import printable
from zetcd.offline.candidates import Candidate, Candidates, merge_candidates, unheard_members
from zetcd.offline.plan import Remedy, end_of, plan_for, propose
from zetcd.setup.report import SetupError

_COLUMNS: Final = ("COPY", "STATE", "LAST ENTRY", "TERM", "READ FROM", "REVISION", "TIME")


def show_plan(
    sources: Sequence[Path], wal_dir: str | None, url: str | None, keep: str | None
) -> ExitCode:
    """Print the copies and the plan, and return the exit code. Nothing is modified."""
    flags = [*(("--wal-dir", wal_dir) if wal_dir else ()), *(("--archive", url) if url else ())]
    command = shlex.join(["zetcd", "recover", *map(str, sources), *flags])
    sources = sorted(sources, key=lambda each: each.suffix == ".json") or [_own_source()]
    if wal_dir is not None and sum(each.is_dir() for each in sources) != 1:
        raise click.UsageError("--wal-dir requires exactly one data directory")
    seen = Situation(command, sources[0], url=url or "")
    if seen.source.suffix != ".json":
        seen.config = config_of(seen.source, wal_dir)
        seen.setup = setup_directory(seen.config)
    _read_members(seen, sources, wal_dir)
    _read_archive(seen)
    if seen.found.has_quorum and propose(seen.found, seen.folders).rivals:
        # The archive may be ahead only because it was read later.
        _read_members(seen, sources, wal_dir)
    plan = (
        propose(seen.found, seen.folders)
        if keep is None
        else plan_for(keep, seen.found, seen.folders)
    )
    if plan.remedy is Remedy.FORCE and unheard_members(seen.found):
        plan = plan._replace(remedy=Remedy.FIND)
    click.echo("\n".join(map(printable, (*_overview(seen), "", *plan_lines(plan, seen)))))
    is_open = plan.remedy in (Remedy.WAIT, Remedy.FIND, Remedy.CHOOSE)
    return ExitCode.FAILED if is_open else ExitCode.OK


def _own_source() -> Path:
    try:
        return default_source()
    except click.UsageError as error:
        raise click.UsageError(
            f"{error.message}. If all machines of zetcd init are lost, run: zetcd init --restore RECOVERY-FILE"
        ) from None


def _read_members(seen: Situation, sources: Sequence[Path], wal_dir: str | None) -> None:
    reports: list[Candidates] = []
    with ProgressBars() as bars:
        for source in sources:
            try:
                reports.append(read_source(source, wal_dir, bars))
            except (DataDirMismatch, WalCorruption, OSError) as error:
                seen.unread.append(f"{source}: {cause_of(error)}")
            else:
                if source.suffix != ".json":
                    seen.local = seen.local or reports[-1].members[0]
    _refuse_twins(reports)
    if reports and seen.local and seen.config and not seen.source.is_dir() and len(sources) == 1:
        # A power failure leaves no store, which has the names.
        reports.insert(
            0, Candidates(reports[0].cluster_id, (Candidate(seen.local.id, seen.config.name),))
        )
    if reports:
        seen.found = merge_candidates(reports)


def _refuse_twins(reports: Sequence[Candidates]) -> None:
    """Refuse two copies of one member, because a plan has one row for each member."""
    directories: dict[str, str] = {}
    for each in (member for report in reports for member in report.members if member.data_dir):
        if (first := directories.setdefault(each.id, each.data_dir)) != each.data_dir:
            raise click.UsageError(
                f"{first} and {each.data_dir} are copies of one member; name one at a time"
            )


def _read_archive(seen: Situation) -> None:
    try:
        folders = archives_in(_open_archive(seen))
    except (ZetcdError, SetupError, OSError, ImportError) as error:
        seen.unread.append(f"the archive: {cause_of(error)}")
        return
    # The archive of `init` holds one cluster and its restores, but any other may be shared.
    if seen.setup is None and seen.found.cluster_id:
        folders = [e for e in folders if f"{e.archive.cluster_id:x}" == seen.found.cluster_id]
    seen.folders = list(archive_ends(folders, seen.found, seen.local, seen.unread.append))
    if not seen.folders:
        seen.unread.append(f"the archive: {seen.url} has nothing to restore for this cluster")


def _open_archive(seen: Situation) -> ObjectStore:
    if seen.url:
        return open_store(seen.url, "--archive")
    if seen.setup is None:
        raise NotArchived("none is recorded for this member; if there is one, add --archive URL")
    from zetcd.setup import recovery, secret  # noqa: PLC0415 - other machines may lack the backup extra

    access = secret.read_secret(seen.setup / "join.secret").archive
    seen.url = access.url
    return recovery.open_archive(access)


def _overview(seen: Situation) -> Iterator[str]:
    rows = [(*member_row(e), str(end_of(e).revision or ""), "") for e in seen.found.members]
    rows += [
        (e.label, e.kinship.value, str(e.last_entry), "", "archive", str(e.revision or ""), e.time)
        for e in seen.folders
    ]
    if seen.found.history:
        yield f"Cluster {seen.found.cluster_id}, history {seen.found.history}"
    if rows:
        yield from format_table([_COLUMNS, *rows])
    for each in dict.fromkeys(seen.unread):
        yield f"Could not read {each.removesuffix('.')}."
