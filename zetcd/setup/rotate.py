"""Implements certificate renewal (``zetcd renew``) and cluster key rotation (``zetcd rotate``).

A key rotation has three stages. A machine can advance to a stage only after every member has reached the previous one.
The administrator copies the new keys between machines manually. If they were distributed through the cluster, anyone
who had stolen the old keys could read them.
"""

from __future__ import annotations

import shlex
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from zetcd.backup import catalog
from zetcd.client import Client
from zetcd.config import Config, load_config
from zetcd.errors import ExitCode
from zetcd.messages.cluster import Member
from zetcd.setup import admin, archiving, install, recovery, units
from zetcd.setup.credentials import renew_certificates, write_credentials, write_profile
from zetcd.setup.host import Host
from zetcd.setup.report import SetupError, print_line
from zetcd.setup.secret import (
    ArchiveAccess,
    ClusterSecret,
    Stage,
    next_stage_secret,
    own_secret,
    read_secret,
)

#: How long to wait for the most recently restarted member to be reported as healthy again.
_SETTLE_SECONDS: Final = 15.0
_POLL_SECONDS: Final = 0.25
_NEXT: Final = {
    Stage.BEGIN: (
        "Copy this join.secret to each member that has not started the rotation, and on that member run: "
        "zetcd rotate begin join.secret\n"
        "Next, rerun zetcd grant for each application and deploy all of its files, including the keys.\n"
        "Restart each application, because a running client may keep using the old files.\n"
        "Then run this on each member, one at a time: zetcd rotate switch"
    ),
    Stage.SWITCH: "Once all members have switched, run this on each member, one at a time: zetcd rotate finish",
    Stage.FINISH: (
        "The old keys will stop working once all members have completed this step.\n"
        "Passwords and the recovery file remain valid."
    ),
}
_ROTATE_AGAIN: Final = (
    "Warning: the old private keys may still work. Release 0.8.0 or earlier took part in this rotation, and those "
    "releases issue the new certificates for the old keys.\n"
    "Complete this step on all members, upgrade them all, and then rotate again: zetcd rotate begin"
)


def renew(host: Host) -> None:
    """Renew any certificates that are due for renewal.

    This works even if the cluster is down or the current certificates are no longer valid.
    """
    secret, config = own_secret(host), load_config(host.config_file)
    renew_certificates(host, secret, config, time.time())
    # Leave the credentials alone. Release 0.5.0 kept edits to that file, and the archiver may depend on them.
    archiving.write_target(host, secret.archive)
    secret = admin.with_current_endpoints(secret)
    secret.save(host)
    write_profile(host, secret, config)
    print_line("The certificates are up to date.")


def change_archive(host: Host, url: str = "", *, only_credentials: bool = False) -> None:
    """Point the archiver at the archive at ``url`` (by default, the recorded one), and confirm that it works.

    Credentials in the environment replace the stored ones.
    """
    secret, config = archiving.with_edits(host, own_secret(host)), load_config(host.config_file)
    old = access = secret.archive
    if url or only_credentials or recovery.variables_for(old.url):
        access = recovery.access_from_environment(url or old.url, old.recipient)
    if url:
        _require_no_other_cluster(access, secret)
    else:
        recovery.require_mounted(access)
    install.prepare_user(host, access)
    recovery.open_archive(access).check(f"{recovery.FOLDER}write-check")
    secret = replace(secret, archive=access)
    if access.url != old.url:
        recovery.move(host, old, secret)
    recovery.archive_secret(host, secret)
    # After a crash in the opposite order, the old credentials would look like an edit.
    archiving.write_variables(host, access)
    secret.save(host)
    write_profile(host, secret, config)
    if host.is_system:
        if not only_credentials:
            archiving.install_unit(host, access.recipient)
        archiving.restart(host, config)
        if host.is_active("zetcd"):
            archiving.confirm(host, secret, config)
    else:
        archiving.write_retention(host, units.RETENTION)
        print_line(f"Restart the archiver now:\n  {units.archiver_script(host)}")
    if url:
        restore = f"zetcd init --restore recovery.secret --archive {shlex.quote(access.url)}"
        print_line(
            "Run the same zetcd rotate archive command on every other member.\n"
            f"Do not run the following line now, but keep it with the recovery file:\n  {restore}"
        )


def _require_no_other_cluster(access: ArchiveAccess, secret: ClusterSecret) -> None:
    store = recovery.open_archive(access)
    found = {each.cluster_id for each in recovery.list_archived_secrets(store)}
    found |= {each.archive.cluster_id for each in catalog.archives_in(store)}
    if found and secret.cluster_id not in found:
        text = f"{access.url} already contains another cluster's archive; specify an empty folder"
        raise SetupError(text, ExitCode.DATA_DIR)


def rotate(host: Host, stage: Stage, secret_file: Path | None) -> None:
    """Advance this machine to the given key rotation stage.

    Pass ``secret_file`` to join a rotation that was started on another machine.
    """
    secret, config = archiving.with_edits(host, own_secret(host)), load_config(host.config_file)
    wanted = (
        _adopt_secret(secret, secret_file) if secret_file else at_stage(secret, stage, time.time())
    )
    recovery.require_mounted(wanted.archive)
    _require_one_rotation(wanted)
    if host.is_system and secret.stage is stage:
        # An interrupted run may have left the member stopped.
        host.run("systemctl", "start", "zetcd")
    with admin.connect_as_root(secret) as client:
        members = client.member_list().members
        _require_others_healthy(client, config)
    if stage is Stage.SWITCH:
        require_new_ca_trusted(wanted, members)
    elif stage is Stage.FINISH:
        _require_switched(wanted, members)
    endpoints = dict.fromkeys([*config.advertise_client_urls, *admin.client_urls(members)])
    wanted = replace(wanted, endpoints=tuple(endpoints))
    wanted.save(host)
    recovery.archive_secret(host, wanted)
    if host.is_system:
        # Stop the member first. A running gateway restarts when the native key changes, and that would delay the
        # leadership transfer.
        host.run("systemctl", "stop", "zetcd")
    write_credentials(host, wanted, config, time.time())
    # Restart to load the new disk key and to close any connections that were opened with the old keys.
    if host.is_system:
        host.run("systemctl", "restart", "zetcd", "zetcd-archive")
    else:
        print_line("Restart the member and the archiver now.")
    is_in_vain = stage is Stage.FINISH and wanted.has_new_keys is not True
    print_line(_ROTATE_AGAIN if is_in_vain else _NEXT[stage])


def at_stage(secret: ClusterSecret, stage: Stage, now: float) -> ClusterSecret:
    """Return the secret for ``stage``. The stage must be this machine's current or next rotation stage."""
    result = secret if stage is secret.stage else next_stage_secret(secret, now)
    if result.stage is not stage or result.newest.number == 1:
        due = next_stage_secret(secret, now).stage.name.lower()
        raise SetupError(f"the next step on this machine is: zetcd rotate {due}", ExitCode.USAGE)
    return result


def _adopt_secret(secret: ClusterSecret, file: Path) -> ClusterSecret:
    given = read_secret(file)
    # A primary and its standby have different cluster ids, but share their label and keys.
    if given.label != secret.label:
        raise SetupError(f"{file} belongs to another cluster", ExitCode.CONFIG)
    if given.stage is not Stage.BEGIN or given.active_generation != secret.active_generation:
        text = f"{file} contains no new keys for this machine; copy the file from the member that started the rotation"
        raise SetupError(text, ExitCode.CONFIG)
    if given.newest != secret.newest:
        secret = replace(secret, has_new_keys=given.has_new_keys)
    return replace(
        secret, generations=given.generations, stage=given.stage, disk_keys=given.disk_keys
    )


def _require_one_rotation(wanted: ClusterSecret) -> None:
    own = recovery.ArchivedSecret.of(wanted)
    for each in recovery.list_archived_secrets(
        recovery.open_archive(wanted.archive), wanted.cluster_id
    ):
        if each.generation == own.generation and each.fingerprint != own.fingerprint:
            raise SetupError(
                "another member has already started this rotation. Copy its join.secret to this machine and "
                "run: zetcd rotate begin join.secret\nIf that member has been lost and no other member received "
                f"its join.secret, find {each} in the archive and append {recovery.ABANDONED} to the file name. "
                "Do not delete that file, because it contains a disk key that may be needed for a restore."
            )


def _require_others_healthy(client: Client, config: Config) -> None:
    deadline = time.monotonic() + _SETTLE_SECONDS
    while unwell := [e for e in client.health().members if e.name != config.name and not e.counts]:
        if time.monotonic() > deadline:
            names = ", ".join(each.name or each.id for each in unwell)
            raise SetupError(
                "this step restarts the local member, so all other members must be voters and fully caught up; "
                f"repair or replace {names} first"
            )
        time.sleep(_POLL_SECONDS)


def require_new_ca_trusted(secret: ClusterSecret, members: Sequence[Member]) -> None:
    """Raise `SetupError` unless every member accepts certificates issued by the newest CA."""
    trusted = admin.client_authorities(secret.generations)
    for each in members:
        if not any(admin.accepts(url, secret.newest, trusted) for url in admin.client_urls([each])):
            raise SetupError(
                f"{each.name} does not accept the new keys yet. On that member, run: zetcd rotate begin join.secret"
            )


def _require_switched(secret: ClusterSecret, members: Sequence[Member]) -> None:
    context = admin.root_context(secret.newest, [secret.newest])
    for each in members:
        if all(admin.why_unreachable(url, context) for url in admin.client_urls([each])):
            raise SetupError(
                f"{each.name} is not using the new keys yet. On that member, run: zetcd rotate switch"
            )
