"""Runs ``zetcd backup revert --exact``: its refusals, its preview, the way back, and then the writes."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import click

from zetcd.backup.catalog import exact_name
from zetcd.backup.exact_plan import WRITES, ExactPlan, plan_revert
from zetcd.backup.inspect import KeyRange, PastStore
from zetcd.backup.points import find, newest_known
from zetcd.backup.repository import StoredArchive
from zetcd.backup.revert import write_steps
from zetcd.backup.way_back import ARCHIVE_SECONDS, await_entry, await_way_back, save_way_back
from zetcd.client import Client
from zetcd.commands.backup.options import (
    ArchiveSource,
    connection_flags,
    print_note,
    show_status,
)
from zetcd.commands.backup.sources import (
    Points,
    archived_store,
    point_in,
    snapshot_reader,
    snapshot_store,
)
from zetcd.commands.zetcdutl.new_member import running_command
from zetcd.common.differences import Difference
from zetcd.common.go_text import quote
from zetcd.common.shell_text import shell_word
from zetcd.core.archive.times import exact_time_text
from zetcd.core.etcd_snapshot.members import member_ids_of
from zetcd.errors import ArchiveMismatch, ExitCode, NotArchived, ZetcdError
from zetcd.offline.scratch import scratch_directory

_WARNINGS: Final = {
    "Kubernetes": "the range has keys of Kubernetes. Stop every kube-apiserver before the revert, and start them "
    "afterwards",
    "Patroni": "the range has keys of Patroni, which must never be reverted, because they say which database may "
    "become the primary. Choose a prefix without them",
}
_POINT: Final = ("to_revision", "to_time", "to_mark")


@dataclass(frozen=True, slots=True)
class ExactRevert:
    """What the user has asked for."""

    client: Client
    keys: KeyRange
    points: Points
    scratch: Path | None
    #: The value of ``--target-cluster-id``.
    target_id: int | None
    writes: bool

    def from_snapshot(self, path: Path) -> None:
        """Revert to a snapshot file."""
        with snapshot_reader(path) as reader:
            members = {each.id for each in self.client.member_list().members}
            is_foreign = members.isdisjoint(member_ids_of(reader))
            self._check_target(f"{path} shares no member with the cluster" if is_foreign else "")
            with (
                snapshot_store(reader, self.points, self.scratch) as past,
                self._planned(past) as plan,
            ):
                if self._preview(plan, past):
                    with show_status("saving a snapshot") as progress:
                        saved = save_way_back(self.client, plan, path.absolute(), progress)
                    print_note(
                        f"{saved} is an unencrypted copy of the store: delete it once you trust the result"
                    )
                    self._write(plan, past, _undo_command(str(saved), plan.revision))
                else:
                    _finish(plan)

    def from_archive(self, source: ArchiveSource) -> None:
        """Revert to a point in an archive."""
        archive = source.archive_of(self.client)
        own = self._own_folder(source) if source.cluster else archive
        # Clusters with the same peer URLs and token have the same id, but not the same folder.
        is_own = own.name == archive.name
        self._check_target(
            "" if is_own else f"the folder {exact_name(archive)} is not the running cluster's"
        )
        target, point = point_in(archive, self.points)
        is_recent = (target.revision or 0) > newest_known(archive, point.route).revision
        if is_own and (point.note or is_recent):
            # The point may merely be within the last few seconds.
            await_entry(archive, self.client.status().raft_index, ARCHIVE_SECONDS, print_note)
            point = find(archive, target)
        with (
            archived_store(archive, target, point, self.scratch) as past,
            self._planned(past) as plan,
        ):
            is_unchanged = is_own and past.revision == plan.revision
            if target.wall_ms is not None and point.note and not is_unchanged:
                raise NotArchived(
                    f"the archive does not cover {exact_time_text(target.wall_ms)}, so changes from before that time "
                    f"might be undone too, and nothing was written. To accept that, replace --to-time with "
                    f"--to-revision {past.revision}"
                )
            if self._preview(plan, past):
                await_way_back(
                    own, plan.revision, self.client.status(), ARCHIVE_SECONDS, print_note
                )
                url = source.url if "://" in source.url else str(Path(source.url).absolute())
                undo = _undo_command(url, plan.revision, f"--cluster={exact_name(own)}")
                self._write(plan, past, undo)
            else:
                _finish(plan)

    def _own_folder(self, source: ArchiveSource) -> StoredArchive:
        """Return the folder that will have the way back, although ``--cluster`` may select another."""
        try:
            return source._replace(cluster="").archive_of(self.client)
        except NotArchived:
            raise NotArchived(
                f"no folder of {source.url} is known to be the running cluster's, so the revert could not be undone. "
                "Write the point to a file with zetcd backup export, and revert from that file"
            ) from None

    def _check_target(self, foreign: str) -> None:
        """Refuse a wrong ``--target-cluster-id``, and a missing one if ``foreign`` says why it is needed."""
        actual = self.client.cluster_id
        if self.target_id == actual or (self.target_id is None and not foreign):
            return
        cluster = f"the cluster at {self.client.endpoint}"
        if self.target_id is not None:
            raise ArchiveMismatch(
                f"--target-cluster-id is {self.target_id:x}, but {cluster} has the id {actual:x}: check --endpoints"
            )
        raise ArchiveMismatch(
            f"{foreign}, so nothing was written. If you do mean to replace the keys of {cluster} with another "
            f"cluster's, add --target-cluster-id {actual:x}"
        )

    @contextmanager
    def _planned(self, past: PastStore) -> Iterator[ExactPlan]:
        with (
            scratch_directory("plan", self.scratch) as directory,
            (directory / "steps").open("w+b") as file,
        ):
            with show_status("comparing the keys") as progress:
                plan = plan_revert(self.client, past, self.keys, file, progress)
            if plan.is_foreign:
                self._check_target(
                    f"the cluster's keys cannot have come from revision {past.revision} of the source"
                )
            yield plan

    def _preview(self, plan: ExactPlan, past: PastStore) -> bool:
        """Show the plan, refuse it if it does not fit, and return whether to go on and write."""
        for step in plan.steps(Difference.WANTS_LEASE):
            click.echo(f"{quote(step.key)} skipped: it was attached to a lease")
        if not plan.writes:
            click.echo(f"Nothing to write for revision {past.revision}")
            return False
        click.echo(f"From revision {plan.revision} to revision {past.revision} of the source:")
        click.echo(f"{'CREATE':>9} {'CHANGE':>9} {'DELETE':>9}  PREFIX")
        for prefix, counts in plan.prefixes.items():
            name = "(other prefixes)" if prefix is None else quote(prefix)
            click.echo(f"{' '.join(f'{counts[each]:9}' for each in WRITES)}  {name}")
        _warn("secrets in these keys that were revoked or replaced after the point come back")
        for program in sorted(plan.programs):
            _warn(_WARNINGS[program])
        plan.check_quota(self.client.status())
        if not self.writes:
            click.echo(f"Keys to revert: {plan.writes}; --yes is required to revert them")
        return self.writes

    def _write(self, plan: ExactPlan, past: PastStore, undo: str) -> None:
        click.echo(f"To undo this revert, and any later write to its range, run:\n  {undo}")
        done = left = 0
        try:
            with show_status("writing the keys") as progress:
                for key, obstacle in write_steps(self.client, plan.steps(*WRITES), past.value_of):
                    if obstacle:
                        left += 1
                        _name(key, obstacle)
                    elif not (done := done + 1) % 100:
                        progress(f"reverted {done:,} of {plan.writes:,} keys")
        except ZetcdError, KeyboardInterrupt:
            print_note(
                f"the revert stopped after at least {done} of {plan.writes} keys. To finish it, repeat the command "
                f"with --to-revision {past.revision} as its point. Keep the undo command above, because the next one "
                "will only lead back to this half-done state"
            )
            raise
        click.echo(f"Keys reverted: {done}")
        _finish(plan, left)


def _finish(plan: ExactPlan, left: int = 0) -> None:
    """Name the keys that a lease is in the way of, and fail if any key is not what it was at the point."""
    for step in plan.steps(Difference.HAS_LEASE):
        _name(step.key, "it was permanent, but has a lease now")
    if left := left + plan.counts[Difference.HAS_LEASE]:
        click.echo(
            f"Error: keys that are left as they are: {left}. To revert them too, stop the programs that write them, "
            "wait for their leases to end, and repeat the command",
            err=True,
        )
        raise SystemExit(ExitCode.FAILED)


def _name(key: bytes, obstacle: str) -> None:
    click.echo(f"{quote(key)} is not reverted: {obstacle}", err=True)


def _warn(text: str) -> None:
    click.echo(f"Warning: {text}", err=True)


def _undo_command(url: str, revision: int, *more: str) -> str:
    """Return the running command with another source and point, which another cluster would refuse as foreign."""
    context = click.get_current_context()
    start, key = context.command_path.split(), context.params["wanted"]
    without = ("url", "wanted", "cluster", "target_cluster_id", *_POINT)
    flags = shlex.split(running_command(without))[len(start) :]
    flags += [f"--to-revision={revision}", *more, *connection_flags()]
    arguments = [url, key] if key or context.params["prefix"] else [url]
    words = [*flags, "--", *arguments] if key.startswith("-") else [*arguments, *flags]
    return " ".join(map(shell_word, [*start, *words]))
