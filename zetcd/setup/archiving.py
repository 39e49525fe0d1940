"""Configures this machine's archiver, and confirms that it works under its own user."""

from __future__ import annotations

import re
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from zetcd.backup.maintenance import BASE_TASK
from zetcd.common.environment_file import assignments, unescape
from zetcd.common.presence import exists
from zetcd.common.saved_text import plain_text
from zetcd.config import Config
from zetcd.config.installation import (
    CREDENTIALS_NAME,
    RECIPIENT_VARIABLE,
    TARGET_NAME,
    URL_VARIABLE,
    comment_warnings,
)
from zetcd.config.loading import read_saved
from zetcd.core.archive.hold import HOLD_NAME, NOTHING_ARCHIVED
from zetcd.core.archive.summary import ArchiveSummary
from zetcd.errors import ExitCode
from zetcd.offline.owner import as_owner_of
from zetcd.runtime.files.archive_hold import read_hold, read_summary, update_summary
from zetcd.setup import admin, units
from zetcd.setup.credentials import environment_text
from zetcd.setup.host import FileMode, Host
from zetcd.setup.report import SetupError, print_line
from zetcd.setup.secret import ArchiveAccess, ClusterSecret

#: How long the archiver may keep reporting an error. It retries after 2, 4 and 8 seconds.
_FAILING_SECONDS: Final = 20.0
#: How long the first success may take. It includes the upload of a base backup.
_SUCCESS_SECONDS: Final = 900.0
_PROGRESS_SECONDS: Final = 15.0
_POLL_SECONDS: Final = 0.5
#: The first line of the files that administrators edit. systemd and shells lose a line that follows a byte-order mark.
#: The line is empty, because a comment would break scripts that pass the file to ``env``.
_FIRST_LINE: Final = "\n"


def write_target(host: Host, access: ArchiveAccess) -> None:
    """Write the file from which the archiver learns its URL and public key."""
    target = {URL_VARIABLE: access.url, RECIPIENT_VARIABLE: access.recipient}
    host.write(host.directory / TARGET_NAME, environment_text(target), FileMode.MEMBER)


def write_variables(host: Host, access: ArchiveAccess) -> None:
    """Write the files from which the archiver learns its credentials, URL and public key."""
    write_target(host, access)
    credentials = _editable_text(access.variables)
    host.write(host.directory / CREDENTIALS_NAME, credentials, FileMode.ADMINISTRATOR)


def _editable_text(variables: dict[str, str]) -> str:
    return _FIRST_LINE + environment_text(variables) if variables else ""


def with_edits(host: Host, secret: ClusterSecret) -> ClusterSecret:
    """Return the secret with the credentials that the archiver uses, which an administrator may have edited."""
    path = host.directory / CREDENTIALS_NAME
    text = plain_text(read_saved(path), path).removeprefix(_FIRST_LINE) if exists(path) else ""
    if not text.strip() or text == environment_text(secret.archive.variables):
        return secret
    for warning in comment_warnings(text, path):
        print_line(f"Warning: {warning}.")
    variables = {}
    for each in assignments(text):
        # Without systemd, a shell reads the file.
        is_expanded = re.search(r"(?<!\\)[$`]", each.double_quoted + each.bare)
        if not host.is_system and (" " in each.bare or is_expanded):
            raise SetupError(
                f"{each.name} in {path} uses shell syntax; write its value in single quotes",
                ExitCode.CONFIG,
            )
        variables[each.name] = unescape(each.bare) or each.value
    return replace(secret, archive=replace(secret.archive, variables=variables))


def write_retention(host: Host, retention: str) -> None:
    """Create the file that contains the archiver's retention flags, or make it readable for systemd and shells."""
    path = host.directory / units.RETENTION_NAME
    if not exists(path):
        host.write(path, _editable_text({units.RETENTION_VARIABLE: retention}), FileMode.MEMBER)
    else:
        host.write(path, plain_text(read_saved(path), path), FileMode.MEMBER)


def install_unit(host: Host, recipient: str) -> None:
    """Install the archiver's unit. A unit that names an archive itself is set aside, and its main flags are kept."""
    path = host.unit_file(units.ARCHIVER)
    text = path.read_text(errors="replace") if exists(path) else ""
    is_outdated = bool(text) and TARGET_NAME not in text
    write_retention(
        host, units.inherited_flags(text, recipient) if is_outdated else units.RETENTION
    )
    if is_outdated:
        host.write(path.with_name(f"{path.name}.old"), text, FileMode.EVERYBODY)
        host.write(path, units.archiver_unit(host), FileMode.EVERYBODY)
    host.install_units({units.ARCHIVER: units.archiver_unit(host)})


def archived_index(config: Config) -> int:
    """Return the index of the last entry that this member's archiver has archived, or 0 if there is none."""
    return (read_hold(f"{config.wal_dir}/{HOLD_NAME}") or NOTHING_ARCHIVED).archived


def restart(host: Host, config: Config) -> None:
    """Restart the archiver, and discard what its previous run reported."""
    host.run("systemctl", "stop", units.ARCHIVER)
    if not host.is_dry_run:
        with suppress(FileNotFoundError), as_owner_of(Path(config.wal_dir, HOLD_NAME)):
            update_summary(
                Path(config.wal_dir),
                destination="",
                unrestorable="",
                error="",
                has_exited=False,
                failing=(),
            )
    host.run("systemctl", "start", units.ARCHIVER)


def confirm(host: Host, secret: ClusterSecret, config: Config) -> None:
    """Wait until the archiver has archived everything that the cluster has committed so far. ``--dir`` has none.

    Raises:
        SetupError: the member does not serve, or the archiver has exited, keeps failing or takes too long.
    """
    if not host.is_system or not host.announce_change("wait for the archiver's first success"):
        return
    with admin.connect_as_root(secret) as client:
        committed = client.status().raft_index
    began = reported_at = well_at = time.monotonic()
    while True:
        summary, now = read_summary(Path(config.wal_dir)) or ArchiveSummary(), time.monotonic()
        if summary.unrestorable:
            raise SetupError(
                f"the recovery file cannot restore from the archive at {summary.destination}, because "
                f'{summary.unrestorable}. See "The archive" in: zetcd manual setup'
            )
        is_running = host.is_active(units.ARCHIVER)
        if is_running and not (summary.error or BASE_TASK in summary.failing):
            well_at = now
            if is_restorable(summary, secret.archive.url) and archived_index(config) >= committed:
                return
        if not is_running or now > min(well_at + _FAILING_SECONDS, began + _SUCCESS_SECONDS):
            raise _failure(host, secret.archive)
        if now > reported_at + _PROGRESS_SECONDS:
            reported_at = now
            print_line(f"  the archive has reached entry {archived_index(config)} of {committed}")
        time.sleep(_POLL_SECONDS)


def is_restorable(summary: ArchiveSummary, url: str) -> bool:
    """Return whether the archiver writes to ``url`` and has no base backup pending. A new key requires one."""
    return summary.destination == url and not summary.checkpoint_wanted


def _failure(host: Host, access: ArchiveAccess) -> SetupError:
    log = host.last_lines(units.ARCHIVER)
    return SetupError(
        f"the member is serving, but it has no backup, because its archiver has not succeeded at {access.url}. "
        f"The archiver's log ends with:\n{log}\nRemove the cause, then run this command again. To change the "
        "archive's credentials, export them and run: zetcd rotate archive-credentials"
    )
