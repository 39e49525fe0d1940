"""Responsible for the options and texts of ``zetcd backup``; imports the work only when it is to be done."""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from zetcd.commands.backup.options import (
    CLUSTER,
    DIRECTORY,
    FILE,
    IDENTITY,
    PREFIX,
    RECIPIENTS,
    TO_MARK,
    TO_REVISION,
    TO_TIME,
    Place,
    WithConnection,
    keys_for,
    keys_named,
    needing_age,
    progress_shown,
    reading,
    refusing,
    running_cluster,
    target_of,
)
from zetcd.errors import CorruptArchive, InvalidArgument
from zetcd.utl.new_member import bump_of, how_to_start, member_of, member_options

if TYPE_CHECKING:
    from zetcd.backup.prove import Proof
    from zetcd.backup.repository import StoredArchive
    from zetcd.messages.kv import KeyValue


@click.group(name="backup")
def backup_group() -> None:
    """Archive a member's log, and restore from it.

    Any revision and any second can be restored.

    An archive is a directory or in an object store: /backups/prod, file:///backups/prod, s3://bucket/prod, gs://… or
    az://….
    """


@backup_group.command("run")
@click.argument("config_file", type=FILE)
@click.option("--to", "url", required=True, metavar="URL", help="Where the archive is.")
@click.option(
    "--every",
    "seconds",
    default=10.0,
    show_default=True,
    type=click.FloatRange(1, 3600),
    help="A change is in the archive after this many seconds, or after 4 if that is more.",
)
@click.option("--once", is_flag=True, help="Archive what is committed now, then exit.")
@RECIPIENTS
def run_command(
    config_file: Path, url: str, seconds: float, *, once: bool, recipients: tuple[str, ...]
) -> None:
    """Archive the log of the member with CONFIG_FILE until SIGTERM or SIGINT.

    Run it on the member's machine, as the member's user or as root. The member need not run.
    """
    from zetcd.backup.run import archive_once, follow  # noqa: PLC0415
    from zetcd.backup.stores.opening import open_store  # noqa: PLC0415
    from zetcd.config import load_config  # noqa: PLC0415
    from zetcd.telemetry import log as telemetry  # noqa: PLC0415

    with refusing():
        config, store = load_config(config_file), open_store(url, "--to")
        keys = keys_for(recipients, None)
        telemetry.configure_process(
            level="warn" if once else config.log_level,
            log_format=config.log_format,
            node=config.name,
            actor="backup",
        )
        if not once:
            follow(config, store, seconds, keys)
            return
        done = archive_once(config, store, keys)
        revision = f", revision {done.revision}" if done.revision else ""
        click.echo(f"Archived up to entry {done.index}{revision}")


@backup_group.command("key")
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False))
def key_command(file: Path) -> None:
    """Make a key for encrypted archives: the secret one goes into FILE, the public one is printed."""
    with refusing(), needing_age():
        from zetcd.backup.stores.age_keys import write_identity  # noqa: PLC0415

        click.echo(write_identity(file))


@backup_group.command("list")
@click.argument("url")
@click.option("--json", "is_json", is_flag=True, help="Print one JSON array.")
def list_command(url: str, *, is_json: bool) -> None:
    """Show what the archive at URL can restore."""
    import msgspec  # noqa: PLC0415

    from zetcd.backup.listing import listed, text_of  # noqa: PLC0415
    from zetcd.backup.repository import StoredArchive, clusters_in  # noqa: PLC0415
    from zetcd.backup.stores.opening import open_store  # noqa: PLC0415

    with refusing():
        store = open_store(url, "URL")
        found = [listed(StoredArchive(store, each)) for each in clusters_in(store)]
        if is_json:
            click.echo(msgspec.json.format(msgspec.json.encode(found), indent=2).decode())
        else:
            click.echo(text_of(found) or f"{url} has no archive\n", nl=False)


@backup_group.command("verify")
@click.argument("url")
@click.option("--scratch", type=DIRECTORY, help="Directory for the temporary store.")
@reading
def verify_command(place: Place, scratch: Path | None) -> None:
    """Read all of the archive at URL, and restore it into a temporary directory.

    Exit code 4: the archive is damaged. The error names the file.
    """
    from zetcd.backup.verify import verify  # noqa: PLC0415

    with refusing():
        with progress_shown() as progress:
            proved = verify(place.archive(), scratch, progress)
        for each in proved:
            click.echo(
                f"Restored entries {each.first} to {each.last}, revision {each.revision}; "
                f"compared with the member at {each.compared} places"
            )


#: A large store needs so much time for its hash.
_HASH_SECONDS: Final = 600.0


@backup_group.command("prove", cls=WithConnection)
@click.argument("url")
@IDENTITY
@click.option("--scratch", type=DIRECTORY, help="Directory for the temporary store.")
@click.option(
    "--metrics",
    "file",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Write the outcome here for node_exporter, such as …/zetcd.prom.",
)
def prove_command(url: str, identity: Path | None, scratch: Path | None, file: Path | None) -> None:
    """Restore the newest state in URL, and compare it with the running cluster.

    Exit code 4: they differ, or the archive is damaged.
    """
    from zetcd.backup.prove import prove  # noqa: PLC0415

    with refusing(), running_cluster() as client:
        client.status()
        cluster_id = client.cluster_id
        archive = Place(url, f"{cluster_id:x}", identity).archive()
        try:
            with progress_shown() as progress:
                proof = prove(
                    archive, lambda at: client.hash_kv(at, timeout=_HASH_SECONDS), scratch, progress
                )
        except CorruptArchive:
            _record(archive, None, file)
            raise
        _record(archive, proof, file)
        click.echo(f"Restored revision {proof.revision}: hash {proof.hash}, as in the cluster")


def _record(archive: StoredArchive, proof: Proof | None, file: Path | None) -> None:
    """Write the outcome of a proof into the archive and the metrics file; None = it failed."""
    import time  # noqa: PLC0415

    from zetcd.backup.prove import write_metrics  # noqa: PLC0415

    try:
        archive.put_proof(time.time_ns() // 1_000_000, 0 if proof is None else proof.revision)
    except OSError as error:
        click.echo(f"Note: the proof is not recorded in the archive: {error}", err=True)
    if file is not None:
        write_metrics(file, archive, proof, time.time())


@backup_group.command("mark", cls=WithConnection)
@click.argument("url")
@click.argument("name")
@CLUSTER
@click.option(
    "--to-revision",
    type=click.IntRange(1, 2**63 - 1),
    help="Name this revision instead of the current one.",
)
def mark_command(url: str, name: str, cluster: str, to_revision: int | None) -> None:
    """Give the cluster's current revision a name, for --to-mark.

    Everything that was written before is in it.
    """
    import time  # noqa: PLC0415

    from zetcd.archive.named_points import NamedPoint, object_of  # noqa: PLC0415
    from zetcd.archive.times import time_text  # noqa: PLC0415

    with refusing():
        object_of(name)
        if to_revision is None:
            with running_cluster() as client:
                to_revision = client.get(b"\0").header.revision
                cluster = cluster or f"{client.cluster_id:x}"
        point = NamedPoint(to_revision, time_text(time.time_ns() // 1_000_000))
        if not Place(url, cluster, None).archive().put_named_point(name, point):
            raise InvalidArgument(f"there is a mark {name} already: choose another name")
        click.echo(f"{name} is revision {to_revision}")


@backup_group.command("now")
@click.argument("url")
@RECIPIENTS
@TO_TIME
@click.option("--scratch", type=DIRECTORY, help="Directory for the temporary store.")
@reading
def now_command(
    place: Place,
    recipients: tuple[str, ...],
    to_time: str | None,
    scratch: Path | None,
) -> None:
    """Write a base: a full copy of what the archive has.

    Restores of later points begin there, and prune can remove what is older. Members do it by themselves when they have
    written much.
    """
    from zetcd.backup.base_backup import write_base  # noqa: PLC0415
    from zetcd.backup.restore import find  # noqa: PLC0415
    from zetcd.ctl.go_text import size_text  # noqa: PLC0415

    with refusing():
        archive = place._replace(recipients=recipients).archive()
        point = find(archive, target_of("to", {"to_time": to_time}, archive))
        with progress_shown() as progress:
            revision, size = write_base(archive, point, scratch, progress)
        click.echo(f"Base written: revision {revision}, {size_text(size)}")


@backup_group.command("log")
@click.argument("url")
@click.argument("key", default="")
@PREFIX
@click.option("--from-revision", type=click.IntRange(1, 2**63 - 1), help="First revision.")
@click.option("--from-time", metavar="TIME", help="Changes after this time.")
@TO_REVISION
@TO_TIME
@TO_MARK
@click.option("--json", "is_json", is_flag=True, help="Print each change as JSON, with its value.")
@reading
def log_command(
    place: Place,
    key: str,
    *,
    prefix: bool,
    is_json: bool,
    **points: int | str | None,
) -> None:
    """Show when KEY was changed, or every key without KEY.

    The time is that at which the archive noticed the change, at most some seconds later.
    """
    from zetcd.backup.inspect import changes  # noqa: PLC0415
    from zetcd.ctl.go_text import quote  # noqa: PLC0415

    with refusing(), progress_shown() as progress:
        archive = place.archive()
        since, until = (target_of(end, points, archive) for end in ("from", "to"))
        for each in changes(archive, since, until, keys_named(key, is_prefix=prefix), progress):
            if is_json:
                click.echo(_json(each.event.kv, time=each.time, is_delete=each.is_delete))
            else:
                kind = "delete" if each.is_delete else "put"
                click.echo(
                    f"{each.time:20}  {each.revision:10}  {kind:6}  {quote(each.event.kv.key)}"
                )


@backup_group.command("get")
@click.argument("url")
@click.argument("key", default="")
@PREFIX
@TO_REVISION
@TO_TIME
@TO_MARK
@click.option("--json", "is_json", is_flag=True, help="Print a JSON object for each key.")
@click.option(
    "--txn", "is_txn", is_flag=True, help="Print what zetcdctl txn takes to put them back."
)
@reading
def get_command(
    place: Place,
    key: str,
    *,
    prefix: bool,
    is_json: bool,
    is_txn: bool,
    **points: int | str | None,
) -> None:
    """Show KEY as it was at some revision or time, or every key without KEY."""
    from zetcd.backup.inspect import keys_at  # noqa: PLC0415
    from zetcd.backup.restore import find  # noqa: PLC0415
    from zetcd.backup.revert import TXN_OPS  # noqa: PLC0415
    from zetcd.ctl.go_text import quote  # noqa: PLC0415

    with refusing(), ExitStack() as opened:
        archive = place.archive()
        point = find(archive, target_of("to", points, archive))
        with progress_shown() as progress:
            wanted = keys_named(key, is_prefix=prefix)
            found = opened.enter_context(keys_at(archive, point, wanted, progress))
        if point.note:
            click.echo(f"Note: {point.note}", err=True)
        if not is_txn:
            for each in found:
                click.echo(_json(each) if is_json else each.key + b"\n" + each.value)
            return
        # No conditions; then what is done, and nothing otherwise.
        count = 0
        click.echo()
        for each in found:
            count += 1
            click.echo(f"put -- {quote(each.key)} {quote(each.value)}")
        click.echo("\n")
        if count > TXN_OPS:
            click.echo(
                f"Note: a transaction takes {TXN_OPS} keys; zetcd backup revert makes several",
                err=True,
            )


@backup_group.command("revert", cls=WithConnection)
@click.argument("url")
@click.argument("key")
@PREFIX
@TO_REVISION
@TO_TIME
@TO_MARK
@click.option("--overwrite", is_flag=True, help="Also put back keys that have another value now.")
@click.option("--yes", is_flag=True, help="Do it. Without this, it is only shown.")
@reading
def revert_command(
    place: Place, key: str, *, prefix: bool, overwrite: bool, yes: bool, **points: int | str | None
) -> None:
    """Put KEY back into the running cluster, as it was at some revision or time.

    Keys that exist stay as they are, and so does everything else.
    """
    from zetcd.backup.inspect import keys_at  # noqa: PLC0415
    from zetcd.backup.restore import find  # noqa: PLC0415
    from zetcd.backup.revert import revert  # noqa: PLC0415

    with refusing(), running_cluster() as client, ExitStack() as opened:
        client.status()
        if not place.cluster:
            place = place._replace(cluster=f"{client.cluster_id:x}")
        archive = place.archive()
        target = target_of("to", points, archive)
        if target.revision is None and target.wall_ms is None:
            raise InvalidArgument(
                "name the point to go back to: --to-revision, --to-time or --to-mark"
            )
        point = find(archive, target)
        with progress_shown() as progress:
            keys = keys_named(key, is_prefix=prefix)
            wanted = opened.enter_context(keys_at(archive, point, keys, progress))
        if point.note:
            click.echo(f"Note: {point.note}", err=True)
        found = revert(client, wanted, overwrites=overwrite, is_done=yes)
        back = found.missing + (found.changed if overwrite else 0)
        if yes:
            click.echo(f"Keys put back: {back}")
        else:
            click.echo(f"Keys to put back: {back}{'; --yes does it' if back else ''}")
        if found.changed and not overwrite:
            click.echo(
                f"Keys that stay, with another value: {found.changed}; --overwrite puts them back"
            )
        if found.leased:
            click.echo(f"Keys that had a lease, and do not get it again: {found.leased}")


@backup_group.command("export")
@click.argument("url")
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False))
@TO_REVISION
@TO_TIME
@TO_MARK
@reading
def export_command(place: Place, file: Path, **points: int | str | None) -> None:
    """Write FILE, a snapshot file that zetcdutl and etcdutl restore."""
    from zetcd.backup.export import export  # noqa: PLC0415
    from zetcd.backup.restore import find  # noqa: PLC0415
    from zetcd.ctl.go_text import size_text  # noqa: PLC0415
    from zetcd.keys.encryption import EXPORT_NOTE, keys_of_environment  # noqa: PLC0415

    with refusing():
        archive = place.archive()
        point = find(archive, target_of("to", points, archive))
        with progress_shown() as progress:
            size = export(archive, point, file, progress)
        if point.note:
            click.echo(f"Note: {point.note}", err=True)
        if keys_of_environment() is not None:
            click.echo(f"Note: {EXPORT_NOTE}", err=True)
        click.echo(f"Snapshot saved at {file}, {size_text(size)}")


@backup_group.command("prune")
@click.argument("url")
@click.option(
    "--keep", required=True, metavar="DURATION", help="What must stay restorable, such as 168h."
)
@click.option("--yes", is_flag=True, help="Remove it. Without this, it is only shown.")
@reading
def prune_command(place: Place, keep: str, *, yes: bool) -> None:
    """Remove the files that only older points need.

    Exit code 4: a base that would stay is damaged, so nothing was removed.
    """
    import time  # noqa: PLC0415

    from zetcd.archive.retention import BASES_KEPT  # noqa: PLC0415
    from zetcd.backup.prune import prunable  # noqa: PLC0415
    from zetcd.config import parse_duration  # noqa: PLC0415
    from zetcd.ctl.go_text import size_text  # noqa: PLC0415

    with refusing():
        try:
            seconds = parse_duration(keep)
        except ValueError:
            raise InvalidArgument(
                field="--keep", value=keep, limit="a duration, such as 168h"
            ) from None
        archive = place.archive()
        gone = prunable(archive, int((time.time() - seconds) * 1000))
        size = size_text(sum(map(archive.size, gone)))
        if yes:
            for each in gone:
                archive.remove(each)
        told = "Removed" if yes else "Would remove"
        click.echo(
            f"{told} {len(gone)} files, {size}{'' if yes or not gone else '; --yes does it'}"
        )
        if not gone and len(archive.contents().bases) < BASES_KEPT:
            click.echo("Older points go when two bases are old enough: zetcd backup now writes one")


def _json(kv: KeyValue, **more: object) -> str:
    """Return a key with all its fields; bytes in base64."""
    import msgspec  # noqa: PLC0415

    fields = {name: getattr(kv, name) for name in kv.__struct_fields__}
    return msgspec.json.encode(fields | more).decode()


@backup_group.command("restore")
@click.option("--from", "url", required=True, metavar="URL", help="Where the archive is.")
@TO_REVISION
@TO_TIME
@TO_MARK
@member_options
@click.option(
    "--initial-cluster-token",
    default="",
    help="Part of the new cluster's id. Default: made of the old id and the point restored.",
)
@reading
def restore_command(
    place: Place,
    to_revision: int | None,
    to_time: str | None,
    to_mark: str | None,
    **member: object,
) -> None:
    """Make a data directory as it was at some revision or time, by default the last one.

    It is for a new cluster. Do this for each of its members, with the same revision or time.
    """
    from zetcd.backup.restore import find, restore  # noqa: PLC0415

    with refusing():
        bump = bump_of(member)
        archive = place.archive("--from")
        points = {"to_revision": to_revision, "to_time": to_time, "to_mark": to_mark}
        point = find(archive, target_of("to", points, archive))
        if not member["initial_cluster_token"]:
            member["initial_cluster_token"] = f"{archive.cluster_id:016x}-{point.token}"
        config = member_of(member)
        with progress_shown() as progress:
            revision = restore(archive, point, config, bump, progress)
        if point.note:
            click.echo(f"Note: {point.note}", err=True)
        click.echo(
            f"Restored revision {revision} into {config.data_dir}: member {config.member_id():x} of the new cluster "
            f"{config.cluster_id():x}\n{how_to_start(config, with_token=True)}",
            nl=False,
        )
