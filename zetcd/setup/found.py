"""Implements ``zetcd init``, which creates the first member of a cluster.

The member either starts empty or is restored from an archive.

The member's data directory is created offline, before the member starts. This ensures that the member never serves
requests with authentication disabled.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import replace

from zetcd.backup import activity, catalog
from zetcd.backup.choice import read_folder, request_take_over
from zetcd.backup.points import RestoreTarget, find
from zetcd.backup.replay import ArchiveReplay, Progress
from zetcd.backup.repository import ArchiveKeys, StoredArchive
from zetcd.backup.restore import restore
from zetcd.backup.stores.age_keys import Identities
from zetcd.backup.stores.object_store import ObjectStore
from zetcd.common.presence import exists, is_file
from zetcd.common.revisions import Recovery
from zetcd.config import Config
from zetcd.config.loading import contains_log
from zetcd.core.apply import Identity
from zetcd.core.apply.auth_tables import WritableAuthTables
from zetcd.core.archive.times import time_text
from zetcd.errors import ExitCode, ZetcdError
from zetcd.messages.auth import AuthState, Role, User
from zetcd.offline.restore import initial_members_of, make_member
from zetcd.runtime.files.runtime_directory import UNFINISHED_NAME
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.setup import admin, archiving, install, recovery
from zetcd.setup.checks import check_machine
from zetcd.setup.host import FileMode, Host
from zetcd.setup.member_config import MemberAddress
from zetcd.setup.report import SetupError, print_line
from zetcd.setup.secret import ArchiveAccess, ClusterSecret, new_secret
from zetcd.setup.standby.region import Primary

#: A restore watches the archive until its last revision is this old. A busy cluster uploads another one sooner.
_QUIET_SECONDS: Final = 20.0
#: The file that contains the `RestoreOptions.selection` with which this machine was restored.
_SELECTION_NAME: Final = "restored-with"


class RestoreOptions(NamedTuple):
    """The options that select the data to restore with ``--restore``."""

    recovery_file: Path
    #: The archive's URL. If empty, the URL in the recovery file is used.
    url: str
    #: The folder or the cluster id to restore. If empty, the archive's default is used.
    cluster: str
    target: Callable[[StoredArchive], RestoreTarget]
    #: The options that select the cluster and the point, as they were typed.
    selection: str
    #: Whether to go on although another cluster writes to the archive.
    is_beside_original: bool = False
    #: The command without ``--cluster``, which an error repeats for each folder.
    command: str = ""


def init(host: Host, place: MemberAddress, url: str, primary: Primary | None = None) -> None:
    """Set up the first member of an empty cluster, or of a standby for ``primary``."""
    secret = install.saved_secret(host)
    planned = install.plan(host, place, shared=primary.settings if primary else None)
    access = recovery.access_from_environment(url)
    if secret is None:
        install.require_no_data(planned.config)
        check_machine(planned.config)
        _require_unused(access)
        _prepare(host, access)
        recipient = recovery.make_recovery_file(host, host.recovery_file, access.url)
        access = replace(access, recipient=recipient)
        secret = primary.secret_for(access) if primary else new_secret(access, time.time())
    elif (
        secret.archive.url != access.url
        or secret.restores
        or (primary and not primary.is_source_for(secret))
    ):
        raise _already_set_up(host, secret)
    else:
        secret = _with_credentials(host, secret, access)
    make_data = partial(primary.copy_to, host, secret) if primary else _make_empty
    _bootstrap(host, secret, planned, partial(make_data, planned.config))
    _print_summary(host, planned.config, host.recovery_file)


def init_restored(
    host: Host, place: MemberAddress, order: RestoreOptions, progress: Progress
) -> None:
    """Set up the first member of a new cluster, using data, users and keys restored from an archive."""
    secret, planned = install.saved_secret(host), install.plan(host, place)
    config, url = planned.config, recovery.archive_named_in(order.recovery_file)
    recipient = Identities(order.recovery_file).recipients[0]
    access = recovery.access_from_environment(order.url or url, recipient)
    if secret is not None and (not secret.restores or secret.archive.recipient != recipient):
        raise _already_set_up(host, secret)
    has_data = contains_log(config.wal_dir) and not exists(Path(config.data_dir, UNFINISHED_NAME))
    if secret is not None and (secret.cluster_id or has_data):
        _skip_repeated_restore(host, order)
    if secret is not None and secret.cluster_id:
        _bootstrap(host, _with_credentials(host, secret, access), planned, lambda: None)
    else:
        if secret is None:
            install.require_no_data(config)
        store = recovery.open_archive(access)
        recovery.require_not_moved(store, order.recovery_file)
        check_machine(config)
        _restore(host, planned, access, order, progress)
    _print_summary(host, config, order.recovery_file)


def _restore(
    host: Host,
    planned: install.InstallPlan,
    access: ArchiveAccess,
    order: RestoreOptions,
    progress: Progress,
) -> None:
    """Restore the member, unless another cluster is alive. Unless one is, the new cluster takes over the archive."""
    store, began = recovery.open_archive(access), time.time()
    ends = activity.read_ends(store, (each.archive for each in catalog.archives_in(store)), began)
    secret, restore_data = _plan_restore(host, planned.config, access, order, progress)
    if not order.is_beside_original:
        _require_quiet(store, ends, began)

    def make_data() -> None:
        restore_data()
        # A cluster that writes rarely may show itself only now.
        grown = activity.growing(store, ends, 0)
        for each in grown:
            print_line(
                f'Warning: {_alive_text(each)} Keep only one of them running. See "If the lost machines return" in: '
                "zetcd manual setup"
            )
        if not (grown or order.is_beside_original):
            request_take_over(Path(planned.config.wal_dir))

    _prepare(host, access)
    with _removing_keys_on_refusal(host, planned.config):
        _bootstrap(host, secret, planned, make_data)


def _require_quiet(store: ObjectStore, ends: list[activity.FolderEnd], began: float) -> None:
    """Raise `SetupError` if a folder grows. This waits only if the archive was written to a moment ago."""
    last = max((each.growth.gained_ms for each in ends), default=0) / 1000
    seconds = min(last + _QUIET_SECONDS, began + activity.WATCH_SECONDS) - time.time()
    if seconds >= 1:
        print_line(f"Checking for {seconds:.0f} s that no other cluster writes to the archive")
    if grown := activity.growing(store, ends, min(seconds, activity.WATCH_SECONDS)):
        raise SetupError(
            f"{_alive_text(grown[0])} Nothing was changed. Stop its members, and run this command again. To start a "
            "second cluster beside it, add --beside-original"
        )


def _alive_text(end: activity.FolderEnd) -> str:
    return (
        f"the cluster in the folder {end.name} is alive, although this machine cannot reach it. The folder has just "
        f"grown to revision {end.growth.revision}, and a restored cluster does not receive those writes."
    )


@contextmanager
def _removing_keys_on_refusal(host: Host, config: Config) -> Iterator[None]:
    """Remove the new keys and settings if no data could be restored. The replay needs them, so they come first."""
    before = set(host.directory.iterdir()) if exists(host.directory) else set()
    try:
        yield
    except ZetcdError, SetupError, OSError:
        if not host.is_dry_run and not contains_log(config.wal_dir):
            new = (
                each for each in host.directory.iterdir() if each not in before and is_file(each)
            )
            # Without the secret, any other file would pass for a manual installation.
            for each in sorted(new, key=lambda path: path == host.secret_file):
                each.unlink()
        raise


def _skip_repeated_restore(host: Host, order: RestoreOptions) -> None:
    """Report that the data is kept, or raise `SetupError` if it was restored with other options."""
    path = host.directory / _SELECTION_NAME
    # 0.5.0 did not record the options, and scripts may repeat its command.
    earlier = path.read_text() if exists(path) else order.selection
    advice = (
        f"To restore to a different point, stop all members, then move {host.directory} and the data "
        "directory aside on each machine."
    )
    if order.selection != earlier:
        how = f" with {earlier}" if earlier else ""
        text = f"this machine has already been restored{how}, so no changes were made. {advice}"
        raise SetupError(text, ExitCode.DATA_DIR)
    print_line(
        "This machine has already been restored, so the restore will be skipped and the existing data kept."
    )
    print_line(advice)


def _with_credentials(host: Host, secret: ClusterSecret, given: ArchiveAccess) -> ClusterSecret:
    """Return the secret for a repeated run. Exported credentials replace those that an earlier run stored."""
    if not given.variables or given.url != secret.archive.url:
        return secret
    _prepare(host, given)
    return replace(secret, archive=replace(secret.archive, variables=given.variables))


def _already_set_up(host: Host, secret: ClusterSecret) -> SetupError:
    return SetupError(
        f"this machine already belongs to a cluster whose archive is at {secret.archive.url}. To reuse the "
        f"machine for a new or restored cluster, stop the machine's zetcd services, then move {host.directory} "
        'and the data directory aside. See "Remove an installation" in: zetcd manual setup',
        ExitCode.DATA_DIR,
    )


def _require_unused(access: ArchiveAccess) -> None:
    store = recovery.open_archive(access)
    if recovery.list_archived_secrets(store) or catalog.archives_in(store):
        raise SetupError(
            f"{access.url} already contains another cluster's archive. Specify an empty folder, or restore that "
            "cluster with: zetcd init --restore RECOVERY-FILE",
            ExitCode.DATA_DIR,
        )


def _prepare(host: Host, access: ArchiveAccess) -> None:
    print_line("Setting up:")
    install.prepare_user(host, access)
    if not host.is_dry_run:
        recovery.open_archive(access).check(f"{recovery.FOLDER}write-check")


def _bootstrap(
    host: Host, secret: ClusterSecret, planned: install.InstallPlan, make_data: Callable[[], None]
) -> None:
    """Write the configuration and keys, create the data directory, and start the member.

    If a previous run finished creating the data directory, it is reused.
    """
    config = planned.config
    if secret.cluster_id and not contains_log(config.wal_dir):
        raise SetupError(
            "this member has lost its data. If the other members are running, start this member and it will "
            f"recover its data from them. If all members have been lost, move {host.directory} aside and run: "
            "zetcd init --restore RECOVERY-FILE",
            ExitCode.DATA_DIR,
        )
    if archiving.archived_index(config):
        recovery.require_mounted(secret.archive)
    install.write_files(host, secret, planned)
    if not secret.cluster_id and host.announce_change(
        f"initialize the data directory {config.data_dir}"
    ):
        with host.creating_data_dir(Path(config.data_dir)):
            install.discard_unfinished(config)
            if not contains_log(config.wal_dir):
                make_data()
        endpoints = config.advertise_client_urls
        secret = replace(secret, cluster_id=config.cluster_id(), endpoints=endpoints)
        secret.save(host)
    recovery.archive_secret(host, secret)
    install.start(host, secret)
    archiving.confirm(host, secret, config)


def _make_empty(config: Config) -> None:
    """Create an empty store with authentication enabled and a root user that logs in with a certificate."""

    def fill(tables: Path) -> LmdbBackend:
        store = ArchiveReplay(tables, config.cluster_id(), key_file=config.encryption_key_file)
        with store.backend.write() as transaction:
            users = WritableAuthTables(transaction)
            users.save_role(Role("root"))
            # No password matches the empty hash, but an administrator can set one later.
            users.save_user(User("root", roles=("root",)))
            users.save_state(AuthState(is_enabled=True))
        store.bootstrap(
            Identity(config.cluster_id(), config.member_id()), initial_members_of(config)
        )
        return store.backend

    make_member(config, fill)


def _plan_restore(
    host: Host, config: Config, access: ArchiveAccess, order: RestoreOptions, progress: Progress
) -> tuple[ClusterSecret, Callable[[], None]]:
    """Return the secret for the restored cluster and a function that restores its data."""
    store, unseal = recovery.open_archive(access), Identities(order.recovery_file).unseal
    there = catalog.archives_in(
        store, ArchiveKeys(unseal=unseal, disk_key_file=config.encryption_key_file)
    )
    deposits = recovery.list_archived_secrets(store)
    found = catalog.select_archives(there, access.url, order.cluster)
    archive = catalog.open_default(found, access.url, print_line, order.command)
    own = [each for each in deposits if each.cluster_id == archive.cluster_id]
    if not own:
        text = (
            f"{access.url} does not contain the secret keys for cluster {archive.name}; use zetcd backup restore "
            "instead"
        )
        raise SetupError(text, ExitCode.DATA_DIR)
    secret = recovery.read_archived_secret(store, own[-1], order.recovery_file)
    _require_stopped(access, order)
    with catalog.naming_other_folders(archive):
        point = find(archive, order.target(archive))
    above = catalog.highest_revision(there)
    if point.shortfall is not None:
        point.shortfall.refuse()

    def make_data() -> None:
        host.write(host.directory / _SELECTION_NAME, order.selection, FileMode.ADMINISTRATOR)
        outcome = restore(archive, point, config, Recovery(above=above), progress)
        last = read_folder(archive).changed_ms
        end = f"The archive ends at {time_text(last)}." if last else ""
        print_line(
            f"  restored revision {outcome.revision} of cluster {archive.name}. {point.note or end}"
        )
        for note in outcome.notes(can_repeat=False):
            print_line(f"  {note}")

    restores = deposits[-1].restores + 1
    return replace(secret, archive=access, cluster_id=0, restores=restores), make_data


def _require_stopped(access: ArchiveAccess, order: RestoreOptions) -> None:
    """Raise `SetupError` if a member of any cluster in this archive is still running.

    This includes a cluster that has just been restored from the archive.
    """
    store, file = recovery.open_archive(access), order.recovery_file
    clusters: list[ClusterSecret] = []
    for newest in {
        each.cluster_id: each for each in recovery.list_archived_secrets(store)
    }.values():
        # If one cluster's archived keys are damaged, it must still be possible to restore the other clusters.
        with suppress(SetupError):
            clusters.append(recovery.read_archived_secret(store, newest, file))
    clusters = [each for each in clusters if not order.url or each.archive.url == access.url]
    trusted = [generation for each in clusters for generation in each.generations]
    signers = {
        url: each.active_generation
        for each in clusters
        for url in recovery.known_endpoints(store, each, file)
    }
    for endpoint, signer in signers.items():
        print_line(f"Checking that no member is running at {endpoint}")
        if not admin.why_unreachable(endpoint, admin.root_context(signer, trusted)):
            raise SetupError(
                f"the archived cluster is still running at {endpoint}. Use zetcd join to join it, or stop all of "
                'its members before restoring. For a drill, see "Rehearse with the archive" in: zetcd manual backups'
            )


def _print_summary(host: Host, config: Config, recovery_file: Path) -> None:
    if host.is_dry_run:
        return
    print_line(
        f"\n{config.name} {'serves' if host.is_system else 'is set up'} at {config.advertise_client_urls[0]}."
    )
    install.print_memory_budget(config)
    if is_file(recovery_file):
        print_line(
            f"Move {recovery_file} to a safe location outside the cluster. You cannot restore from the archive "
            "without this file."
        )
    join = "zetcd join join.secret" + ("" if host.is_system else " --dir DIRECTORY")
    print_line(
        f"To add a machine to the cluster, copy {host.secret_file} to the new machine, then run this command "
        f"there: {join}"
    )
